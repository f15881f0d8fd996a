package cloud

import (
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

// testLimits allow 1,000 bytes and one operation per millisecond.
var testLimits = Limits{BytesPerSecond: 1e6, IOPS: 1000, WriteLatency: 3 * ms, ReadLatency: 2 * ms, Burst: 10 * ms}

func TestThrottleComputesCompletionTimes(t *testing.T) {
	type operations struct {
		at          time.Duration
		count, size int
		write       bool
	}
	for _, test := range []struct {
		name string
		load []operations
		want time.Duration // from the arrival of the last operation to its completion
	}{
		{"a write on an idle volume takes its latency", []operations{{0, 1, 100, true}}, 3 * ms},
		{"a read on an idle volume takes its latency", []operations{{0, 1, 100, false}}, 2 * ms},
		{"a burst does not wait", []operations{{0, 10, 1000, true}}, 3 * ms},
		{"small operations are limited by IOPS", []operations{{0, 110, 1, true}}, 103 * ms},
		{"large operations are limited by throughput", []operations{{0, 11, 10_000, true}}, 103 * ms},
		{"the two limits do not add up", []operations{{0, 110, 1000, true}}, 103 * ms},
		{"a read waits for earlier writes", []operations{{0, 10, 10_000, true}, {0, 1, 10_000, false}}, 102 * ms},
		{"the queue drains over time", []operations{{0, 10, 10_000, true}, {60 * ms, 1, 10_000, true}}, 43 * ms},
		{"a long pause saves up only one burst", []operations{{0, 1, 1, true}, {time.Hour, 3, 10_000, true}}, 23 * ms},
	} {
		t.Run(test.name, func(t *testing.T) {
			volume := throttle{Limits: testLimits}
			var got time.Duration
			for _, o := range test.load {
				now := time.Minute + o.at
				for range o.count {
					got = volume.admit(now, o.size, o.write) - now
				}
			}
			if (got - test.want).Abs() > time.Microsecond {
				t.Errorf("the last operation took %v, want %v", got, test.want)
			}
		})
	}
}

func TestScheduleReleasesDueItemsInOrderAndReportsLateness(t *testing.T) {
	var s schedule[string]
	s.add(5*ms, "write")
	s.add(9*ms, "later")
	s.add(3*ms, "read")
	s.add(5*ms, "second write")
	var got []string
	collect := func(item string) { got = append(got, item) }
	if lateness := s.release(2*ms, collect); lateness != 0 || len(got) > 0 {
		t.Fatalf("released %q with a lateness of %v before anything was due", got, lateness)
	}
	if lateness := s.release(5*ms, collect); lateness != 2*ms {
		t.Errorf("lateness is %v, want 2ms", lateness)
	}
	if want := []string{"read", "write", "second write"}; !slices.Equal(got, want) {
		t.Errorf("released %q, want %q", got, want)
	}
	if timeout := s.timeout(5 * ms); timeout != 4*ms {
		t.Errorf("timeout is %v, want 4ms", timeout)
	}
	if timeout := s.timeout(10 * ms); timeout != 0 {
		t.Errorf("timeout with an overdue item is %v, want 0", timeout)
	}
}
