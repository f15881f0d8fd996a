package catchup

import (
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
)

// testLink is a bottleneck with a queue, through which a window sends as much as it allows.
type testLink struct {
	roundTrip core.Time
	bandwidth core.Time // bytes per second
	other     core.Time // bytes per second of other traffic
	stalls    core.Time // if not 0, the nodes run and stall in turns, for this long on average

	window  window
	now     core.Time
	idleAt  core.Time // when the queue will be empty
	flights []sample  // rtt is when the acknowledgment arrives
	bytes   int
}

// run returns the rate of the window's own traffic, and the 99th percentile of the queuing delay.
func (l *testLink) run(duration core.Time) (rate, queued core.Time) {
	const step = 100 * us
	random := rand.New(rand.NewPCG(1, 2))
	var delays []core.Time
	var stalled [3]bool
	acked := 0
	for end := l.now + duration; l.now < end; l.now += step {
		l.idleAt = max(l.idleAt, l.now) + step*l.other/l.bandwidth
		if l.now%ms == 0 {
			delays = append(delays, l.idleAt-l.now)
		}
		for i := range stalled {
			stalled[i] = stalled[i] != (l.stalls > 0 && random.Int64N(int64(l.stalls/step)) == 0)
		}
		if slices.Contains(stalled[:2], true) {
			continue
		}
		for ; len(l.flights) > 0 && l.flights[0].rtt <= l.now && !stalled[2]; l.flights = l.flights[1:] {
			f := l.flights[0]
			l.window.update(l.now, sample{f.sentAt, l.now - f.sentAt, f.bytes, 2*l.bytes >= l.window.size}, true, 16*mib)
			l.bytes, acked = l.bytes-f.bytes, acked+f.bytes
		}
		for l.window.allows(l.now, len(l.flights), l.bytes) && l.window.sendAt <= l.now {
			size := l.window.pieceSize()
			l.idleAt += core.Time(size) * core.Second / l.bandwidth
			l.flights, l.bytes = append(l.flights, sample{sentAt: l.now, rtt: l.idleAt + l.roundTrip, bytes: size}), l.bytes+size
			l.window.sent(l.now, size)
		}
	}
	slices.Sort(delays)
	return core.Time(acked) * core.Second / duration, delays[len(delays)*99/100]
}

func TestWindowTakesTheFreeBandwidthAndGivesItBack(t *testing.T) {
	for _, roundTrip := range []core.Time{2 * ms, 10 * ms, 60 * ms, 150 * ms} {
		l := testLink{roundTrip: roundTrip, bandwidth: 25e6, window: newWindow(), now: t0}
		for _, other := range []core.Time{5e6, 20e6, 0} {
			l.other = other
			l.run(max(30*roundTrip, core.Second))
			rate, queued := l.run(7 * core.Second)
			t.Logf("round trip %d ms, other traffic %d: rate %d, queued %d us", roundTrip/ms, other, rate, queued/us)
			// A window is used in whole pieces, which matters if little bandwidth is free on a short link.
			free := l.bandwidth - other
			if limit := max(roundTrip, 2*pieceMin*core.Second/free); rate < free*8/10 || queued > limit {
				t.Errorf("want 80 %% of the free bandwidth, and a queue of at most %d us", limit/us)
			}
		}
	}
}

func TestWindowDoesNotStarveOnOverloadedNodes(t *testing.T) {
	for _, stalls := range []core.Time{10 * ms, 100 * ms} {
		for _, roundTrip := range []core.Time{ms, 60 * ms} {
			l := testLink{roundTrip: roundTrip, bandwidth: 100e6, stalls: stalls, window: newWindow(), now: t0}
			rate, _ := l.run(15 * core.Second)
			t.Logf("round trip %d ms, stalls of %d ms: rate %d", roundTrip/ms, stalls/ms, rate)
			if rate < 10e6 {
				t.Error("want at least 10 MB/s")
			}
		}
	}
}
