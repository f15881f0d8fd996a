package outage

import (
	"fmt"
	"testing"
	"time"
)

func TestConnectionIsAbandonedOnlyIfTheClientNeverClosesIt(t *testing.T) {
	line := func(second int, event, id string) string {
		return fmt.Sprintf("2027-01-09 08:00:%02d.000 INFO  [1] [worker] [remoting] - NETTY CLIENT PIPELINE: %s[addr=127.0.0.1:10911, id=%s]\n",
			second, event, id)
	}
	const inactive, closed = "channelInactive, the channel", "CLOSE channel"
	reset := line(5, closed, "a1") + line(5, inactive, "a1")
	ended := line(6, inactive, "b2") + line(6, closed, "b2")
	abandoned := line(1, inactive, "c3") + line(2, inactive, "d4")
	for name, test := range map[string]struct {
		log  string
		want time.Time
	}{
		"empty":     {"", time.Time{}},
		"closed":    {reset + ended, time.Time{}},
		"abandoned": {abandoned + reset + ended, time.Date(2027, 1, 9, 0, 0, 2, 0, time.UTC)},
	} {
		if got, err := lastAbandonedConnection(test.log); err != nil || !got.Equal(test.want) {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, test.want)
		}
	}
}
