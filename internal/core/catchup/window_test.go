package catchup

import (
	"testing"

	"trine/internal/core"
)

// settled returns a window of 1 MB whose recent samples all had the same delay.
func settled(base, rtt core.Time) *window {
	w := &window{size: 1e6, base: base, count: 100, probeAt: 2 * t0, periods: [2]core.Time{rtt, rtt}}
	for i := range w.recent {
		w.recent[i] = rtt
	}
	return w
}

func TestWindowFollowsTheQueuingDelay(t *testing.T) {
	for name, c := range map[string]struct {
		base, rtt     core.Time
		calm          int
		live, limited bool
		change        int
	}{
		"no queue":                  {40 * ms, 40 * ms, 0, true, true, 6000},
		"half of the target":        {40 * ms, 45 * ms, 0, true, true, 3000},
		"at the target":             {40 * ms, 50 * ms, 0, true, true, 0},
		"above the target":          {40 * ms, 100 * ms, 0, true, true, -15_000},
		"unused":                    {40 * ms, 40 * ms, 1e6, true, false, 0},
		"unused, above the target":  {40 * ms, 100 * ms, 0, true, false, -15_000},
		"calm for a whole window":   {40 * ms, 42500 * us, 970_000, true, true, 10_000},
		"calm for less":             {40 * ms, 42500 * us, 969_999, true, true, 4500},
		"calm ends":                 {40 * ms, 42500*us + 1, 970_000, true, true, 4499},
		"short link with clients":   {ms, 3 * ms, 0, true, true, -4500},
		"short link without them":   {ms, 3 * ms, 0, false, true, 9000},
		"calm never lowers a gain":  {ms, ms, 1e6, false, true, 15_000},
		"base is lower than before": {80 * ms, 40 * ms, 0, true, true, 6000},
	} {
		w := settled(c.base, c.rtt)
		w.calm = c.calm
		w.update(t0, sample{t0 - c.rtt, c.rtt, 30_000, c.limited}, c.live, 8*mib)
		expect(t, name, w.size-1e6, c.change)
	}
}

func TestTransmissionOfALargeAppendIsNotAQueue(t *testing.T) {
	for name, c := range map[string]struct {
		base, rtt     core.Time
		bytes, change int
	}{
		"transmission only": {40 * ms, 60 * ms, 500_000, 0},
		"also a queue":      {40 * ms, 120 * ms, 500_000, -250_000},
		"below the target":  {40 * ms, 45 * ms, 500_000, 50_000},
		"small append":      {40 * ms, 100 * ms, 125_000, -62_500},
		"short link":        {20 * ms, 50 * ms, 500_000, -250_000},
	} {
		w := settled(c.base, c.rtt)
		w.update(t0, sample{t0 - c.rtt, c.rtt, c.bytes, true}, true, 8*mib)
		expect(t, name, w.size-1e6, c.change)
	}
}

func TestWindowStaysWithinItsBounds(t *testing.T) {
	w := settled(40*ms, 40*ms)
	w.update(t0, sample{t0, 40 * ms, 30_000, true}, true, 500_000)
	expect(t, "upper bound", w.size, 500_000)
	w = settled(ms, core.Second)
	w.update(t0, sample{t0, core.Second, 2e6, true}, true, 8*mib)
	expect(t, "lower bound", w.size, windowMin)
	for size, want := range map[int]int{windowMin: pieceMin, mib: 64 * kib, 8 * mib: pieceMax} {
		expect(t, "piece", (&window{size: size}).pieceSize(), want)
	}
}

func TestJitterRaisesTheTargetInsteadOfShrinkingTheWindow(t *testing.T) {
	w := settled(ms, ms)
	for range filterSamples - 1 {
		w.update(t0, sample{t0, 17 * ms, 8000, false}, true, 8*mib)
	}
	expect(t, "size", w.size, 1e6)
	if target := w.target(true); target < 4*ms || target > 5*ms {
		t.Errorf("the target is %d us", target/us)
	}
}

func TestTargetLeavesRoomForTwoPiecesOnALongLink(t *testing.T) {
	for _, c := range []struct {
		base core.Time
		size int
		want core.Time
	}{
		{120 * ms, 4 * pieceMin, 70 * ms},
		{120 * ms, 8 * pieceMin, 40 * ms},
		{120 * ms, mib, 30 * ms},
		{periodMin, 4 * pieceMin, 10 * ms},
	} {
		w := &window{base: c.base, size: c.size, jitter: 10 * ms}
		expect(t, "target", w.target(true), c.want)
	}
}

func TestChangesBetweenPeriodsRaiseTheTarget(t *testing.T) {
	for _, periods := range [][2]core.Time{{ms, 81 * ms}, {81 * ms, ms}} {
		w := settled(ms, ms)
		w.periods = periods
		w.record(t0, ms)
		expect(t, "target", w.target(true), 10*ms)
	}
}

func TestWindowShrinksOnlyIfADelayLastsForAWholePeriod(t *testing.T) {
	for base, period := range map[core.Time]core.Time{ms: periodMin, 60 * ms: 60 * ms} {
		w := settled(base, 200*ms)
		w.update(t0, sample{t0, base, 8000, false}, true, 8*mib)
		for _, at := range []core.Time{period - 1, period, 2*period - 1} {
			for range 100 {
				w.update(t0+at, sample{t0, 200 * ms, 8000, false}, true, 8*mib)
			}
			w.swing = 0
			w.update(t0+at, sample{t0, 200 * ms, 8000, true}, true, 8*mib)
			expect(t, "size", w.size, 1e6)
		}
		if w.update(t0+2*period, sample{t0, 200 * ms, 8000, false}, true, 8*mib); w.size >= 1e6 {
			t.Error("a lasting delay did not shrink the window")
		}
	}
}

func TestFirstAcknowledgmentsEstimateTheBandwidth(t *testing.T) {
	for spacing, want := range map[core.Time]int{
		ms:       400_000, // half of 8 MB/s for 100 ms
		0:        800_000, // estimateMax
		100 * ms: windowInitial,
	} {
		w := newWindow()
		for i := range core.Time(estimateSamples) {
			expect(t, "size before the estimate", w.size, windowInitial)
			w.update(t0+i*spacing, sample{t0, 100 * ms, 8000, false}, true, 8*mib)
		}
		expect(t, "size", w.size, want)
		w.size = windowMin
		w.update(t0+core.Second, sample{t0, 100 * ms, 8000, false}, true, 8*mib)
		expect(t, "size after the estimate", w.size, windowMin)
	}
}

func TestEstimateCannotFloodASlowLink(t *testing.T) {
	w := newWindow()
	for range estimateSamples { // one retransmission has delayed them all
		w.update(t0, sample{t0, 700 * ms, 8000, false}, true, 8*mib)
	}
	expect(t, "size", w.size, estimatedWindowMax)
}

func TestTrendOfTheDelayCounts(t *testing.T) {
	for name, c := range map[string]struct{ before, now, want core.Time }{
		"rising":                {41 * ms, 43 * ms, 7 * ms},
		"rising to the target":  {41 * ms, 46 * ms, 10 * ms},
		"rising above it":       {60 * ms, 70 * ms, 20 * ms},
		"falling":               {44 * ms, 43 * ms, 3 * ms},
		"falling above it":      {72 * ms, 70 * ms, 26 * ms},
		"falling to the target": {62 * ms, 58 * ms, 10 * ms},
		"falling below it":      {57 * ms, 49 * ms, 9 * ms},
	} {
		w := settled(40*ms, c.now)
		w.periods[0] = c.before
		expect(t, name, w.queued(c.now, 10*ms), c.want)
	}
}

func TestWindowAllowsPiecesUntilItIsFull(t *testing.T) {
	w := &window{size: pieceMin, count: 1, probeAt: t0}
	expect(t, "full", []bool{w.allows(t0-1, 9, pieceMin-1), w.allows(t0-1, 1, pieceMin)}, []bool{true, false})
	expect(t, "large appends", []bool{w.allows(t0-1, 1, 2*pieceMin), w.allows(t0-1, 1, 2*pieceMin+1), w.allows(t0-1, 2, mib)},
		[]bool{false, true, false})
	expect(t, "during a probe", []bool{w.allows(t0, 9, pieceMin/2-1), w.allows(t0, 1, pieceMin/2)}, []bool{true, false})
}

func TestProbeWaitsUntilTheWindowHasShrunk(t *testing.T) {
	for _, c := range []struct {
		size       int
		rtt, delay core.Time
	}{{1e6, 60 * ms, 120 * ms}, {1e6, 50 * ms, 1}, {windowMin, 200 * ms, 1}} {
		w := settled(40*ms, c.rtt)
		w.size, w.probeAt = c.size, t0+1
		w.update(t0, sample{t0, c.rtt, 8000, true}, true, 8*mib)
		expect(t, "delay", w.probeAt-t0, c.delay)
	}
}

func TestProbeMeasuresTheBaseDelayAgain(t *testing.T) {
	type ack struct{ at, rtt core.Time }
	for name, c := range map[string]struct {
		acks []ack // only the last one ends the probe
		base core.Time
	}{
		"confirmed":     {[]ack{{0, 17*ms + 1}, {0, 17 * ms}}, 16 * ms},
		"few samples":   {[]ack{{0, 96 * ms}, {999 * ms, 99 * ms}, {999 * ms, 93 * ms}, {999 * ms, 99 * ms}}, 96 * ms},
		"many samples":  {[]ack{{0, 96 * ms}, {0, 96 * ms}, {0, 96 * ms}, {192*ms - 1, 96 * ms}, {192 * ms, 96 * ms}}, 96 * ms},
		"still falling": {[]ack{{0, 96 * ms}, {0, 96 * ms}, {0, 96 * ms}, {192 * ms, 90 * ms}, {200 * ms, 90 * ms}, {200 * ms, 90 * ms}, {200 * ms, 90 * ms}, {372 * ms, 90 * ms}}, 90 * ms},
	} {
		w := settled(16*ms, 200*ms)
		w.probeAt, w.calm = t0, 5
		w.update(t0, sample{t0 - 1, 16 * ms, 8000, true}, true, 8*mib) // sent before the probe
		for _, a := range c.acks {
			expect(t, name+": probing", w.probeAt, t0)
			w.update(t0+a.at, sample{t0, a.rtt, 8000, true}, true, 8*mib)
		}
		next := t0 + c.acks[len(c.acks)-1].at + max(3*core.Second, 40*c.base)
		expect(t, name, []core.Time{w.base, w.probeAt}, []core.Time{c.base, next})
		expect(t, name+": size, calm bytes and samples", []int{w.size, w.calm, w.probeCount}, []int{1e6, 0, 0})
	}
	fresh := newWindow()
	expect(t, "a new window probes", fresh.probing(t0), false)
	fresh.update(t0, sample{t0, ms, 8000, true}, true, 8*mib)
	expect(t, "first probe", []bool{fresh.probing(t0 + probeEvery - 1), fresh.probing(t0 + probeEvery)}, []bool{false, true})
}

func TestPiecesAreSpreadOverARoundTrip(t *testing.T) {
	w := settled(80*ms, 80*ms)
	w.sent(t0, 250_000)
	expect(t, "after a pause", w.sendAt-t0, 20*ms-10*ms)
	w.sent(t0, 250_000)
	expect(t, "after the next piece", w.sendAt-t0, 30*ms)
	w.sent(t0, 100e6)
	expect(t, "after a very large append", w.sendAt-t0, 70*ms)
	w = settled(ms, ms)
	w.sent(t0, 250_000)
	expect(t, "on a short link", w.sendAt-t0, 250*us-ms)
}
