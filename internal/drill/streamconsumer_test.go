package drill

import (
	"slices"
	"testing"

	"trine/internal/drill/streamclient"
)

func TestLostStoredOffsetBreaksTheGuarantee(t *testing.T) {
	for _, c := range []struct {
		name    string
		queries []int64
		want    int
	}{
		{"increasing", []int64{streamclient.NoOffset, 10, 10, 30}, 0},
		{"last update lost", []int64{10, 30, 10}, 20},
		{"all updates lost", []int64{30, streamclient.NoOffset}, 31},
		{"late update from a failed node", []int64{10, 30, 20}, 0},
	} {
		l := &streamLoad{consumer: newStreamConsumer("s", NewLedger("run"))}
		l.consumer.abandoned[20] = true
		for _, offset := range c.queries {
			l.consumer.observe(offset)
		}
		var v Verdict
		l.check(&v)
		broken := modeNamed("stream-dedup").broken("kill", &v)
		if v.Returned != c.want || slices.Contains(broken, "returned") != (c.want > 0) {
			t.Errorf("%s: %d messages redelivered (violations: %v), want %d", c.name, v.Returned, broken, c.want)
		}
	}
}
