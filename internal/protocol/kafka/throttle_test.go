package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"trine/internal/core"
)

// TestReplicationIsThrottledAsBrokersAreTold: what kafka-reassign-partitions --throttle sets, and
// what its --verify takes back.
func TestReplicationIsThrottledAsBrokersAreTold(t *testing.T) {
	told := make(chan core.Copying, 100)
	s := serve(t, Config{Copying: func(c core.Copying) { told <- c }})
	a, id := kadm.NewClient(s.client(t)), int32(s.core.Self().Node)
	for _, c := range []struct {
		name, value string
		want        core.Copying
	}{
		{"follower.replication.throttled.rate", "1000", core.Copying{TakeBytesMax: 1000}},
		{"leader.replication.throttled.rate", "2000", core.Copying{TakeBytesMax: 1000, GiveBytesMax: 2000}},
		{"follower.replication.throttled.rate", "", core.Copying{GiveBytesMax: 2000}},
		{"leader.replication.throttled.rate", "", core.Copying{}},
	} {
		tell(t, a, c.name, c.value, id)
		for got, end := (core.Copying{TakeBytesMax: -1}), time.After(30*time.Second); got != c.want; {
			select {
			case got = <-told:
			case <-end:
				t.Fatalf("%s = %q: %+v, not %+v", c.name, c.value, got, c.want)
			}
		}
	}
}
