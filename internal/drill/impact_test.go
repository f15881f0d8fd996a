package drill

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// steadyLoad returns a message every 100 ms for 12 s, acknowledged when ackAt says (0: never), and
// delivered at the same moment.
func steadyLoad(ackAt func(sent time.Duration) time.Duration) (sends []Send, deliveries []time.Duration) {
	for sent := 100 * time.Millisecond; sent < 12*time.Second; sent += 100 * time.Millisecond {
		s := Send{sent: sent, At: ackAt(sent)}
		if s.At > 0 {
			s.Outcome, deliveries = Acked, append(deliveries, s.At)
		}
		sends = append(sends, s)
	}
	slices.Sort(deliveries)
	return sends, deliveries
}

var tenSecondFault = Window{Fault: time.Second, Heal: 11 * time.Second, End: 12 * time.Second}

func TestImpactSeparatesFailoverFromOutageAndSlowness(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	holdBetween := func(from, to time.Duration) func(time.Duration) time.Duration {
		return func(sent time.Duration) time.Duration {
			if sent >= from && sent < to {
				return to
			}
			return sent
		}
	}
	for name, c := range map[string]struct {
		ackAt func(time.Duration) time.Duration
		want  Impact
	}{
		"unaffected": {holdBetween(0, 0), Impact{PublisherGap: 100 * ms, ConsumerGap: 100 * ms, Publishing: true, Consuming: true}},
		"failover": {holdBetween(s, 3*s),
			Impact{PublisherGap: 2 * s, ConsumerGap: 2 * s, Delayed: 2 * s, Interruptions: 1, Publishing: true, Consuming: true}},
		"waits for the repair": {holdBetween(s, 11*s+500*ms),
			Impact{PublisherGap: 10 * s, ConsumerGap: 10 * s, Delayed: 10 * s, Interruptions: 1, PublisherGapOpen: true, ConsumerGapOpen: true}},
		"never acknowledged": {func(time.Duration) time.Duration { return 0 },
			Impact{PublisherGap: 10 * s, ConsumerGap: 10 * s, Delayed: 10 * s, Interruptions: 1, PublisherGapOpen: true, ConsumerGapOpen: true}},
		"slow": {func(sent time.Duration) time.Duration { return sent + 300*ms },
			Impact{PublisherGap: 100 * ms, ConsumerGap: 100 * ms, Delayed: 10 * s, Latency: 300 * ms, Publishing: true, Consuming: true}},
		"two interruptions": {func(sent time.Duration) time.Duration { return holdBetween(5*s, 6*s)(holdBetween(s, 2*s)(sent)) },
			Impact{PublisherGap: 1100 * ms, ConsumerGap: 1100 * ms, Delayed: 2 * s, Interruptions: 2, Publishing: true, Consuming: true}},
	} {
		sends, deliveries := steadyLoad(c.ackAt)
		if got := measureImpact(sends, deliveries, tenSecondFault); *got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, *got, c.want)
		}
	}
}

func TestBrokenPromisesDuringPartialFaultsAreReported(t *testing.T) {
	sends, deliveries := steadyLoad(func(sent time.Duration) time.Duration { return sent })
	healthy, named := measureImpact(sends, deliveries, tenSecondFault), Observation{Named: time.Second}
	for _, c := range []struct {
		mode, fault string
		impact      *Impact
		observed    Observation
		want        string
	}{
		{"amqp-quorum", "disk-stall", healthy, named, ""},
		{"amqp-quorum", "disk-stall", healthy, Observation{}, "trine status did not report the cause of the fault"},
		{"amqp-quorum", "cut-pair", measureImpact(sends, nil, tenSecondFault), named, "consumers stopped"},
		{"kafka-insync", "zone-loss", measureImpact(nil, deliveries, tenSecondFault), named, "publishers stopped"},
		{"kafka-acks0", "zone-loss", measureImpact(sends, nil, tenSecondFault), named, ""},
		{"kafka-acks0", "disk-stall", measureImpact(sends, nil, tenSecondFault), named, "consumers stopped"},
		{"amqp-classic", "disk-stall", measureImpact(nil, nil, tenSecondFault), named, ""},
		{"amqp-quorum", "disk-slow-all", healthy, Observation{}, ""},
		{"amqp-quorum", "disk-slow-all", healthy, Observation{Moves: 1}, "leadership was transferred although all disks were equally slow"},
	} {
		in := Injection{Window: tenSecondFault, Impact: c.impact, Observation: &c.observed}
		if got := strings.Join(modeNamed(c.mode).brokenDuring(c.fault, &in), ", "); got != c.want {
			t.Errorf("%s under %s: got %q, want %q", c.mode, c.fault, got, c.want)
		}
	}
}
