package health

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// silenceAfter delivers a heartbeat with a delay, and returns in whole seconds how long it takes until the peer is silent.
func (l *testLink) silenceAfter(delay core.Time) int {
	began := l.now
	l.Heartbeat(l.now, l.peer, &core.Health{Reported: true, Delay: delay})
	for l.CheckSilence(l.now, l.peer); !l.peer.Silent(); l.CheckSilence(l.now, l.peer) {
		l.now += beat
	}
	return int((l.now - began) / core.Second)
}

func TestVerdictsBackOffOnlyForAnOverloadedPeer(t *testing.T) {
	const busy = overloadDelay
	for name, c := range map[string]struct {
		delays  []core.Time
		between func(*testLink)
		want    []int
	}{
		"repeated pauses": {[]core.Time{0, 0, busy - 1, busy}, nil, []int{1, 1, 1, 1}},
		"overload":        {[]core.Time{busy, busy, busy, busy, busy, 0}, nil, []int{1, 2, 4, 8, 8, 1}},
		"reconnects":      {[]core.Time{busy, busy}, (*testLink).connect, []int{1, 2}},
		"restarts":        {[]core.Time{busy, busy}, func(l *testLink) { l.peer.Connected(l.now, 2) }, []int{1, 1}},
		"long ago": {[]core.Time{busy, busy}, func(l *testLink) {
			l.connect()
			l.now += backoffMemory
		}, []int{1, 1}},
	} {
		l := newTestLink(core.Second)
		var got []int
		for _, delay := range c.delays {
			got = append(got, l.silenceAfter(delay))
			if c.between != nil {
				c.between(l)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: silent after %v seconds, want %v", name, got, c.want)
		}
	}
}

func TestOverloadOfAnyNodeSlowsPeriodicWorkUntilItEnds(t *testing.T) {
	l := newTestLink(core.Second)
	expect := func(when string, after core.Time, work int, timeout core.Time) {
		t.Helper()
		for end := l.now + after; l.now < end; l.now += beat {
			l.judgeLoad(l.now)
		}
		if gotWork, gotTimeout := l.Throttle(1000), l.GroupTimeout(core.Second); gotWork != work || gotTimeout != timeout {
			t.Errorf("%s: got %d pieces of work and the timeout %v, want %d and %v", when, gotWork, gotTimeout, work, timeout)
		}
	}
	l.MeasuredDelay(overloadDelay - 1)
	expect("short delay", beat, 1000, core.Second)
	l.MeasuredDelay(2 * overloadDelay)
	expect("long delay", beat, 250, 10*core.Second)
	expect("soon afterward", core.Second, 1000, 10*core.Second)
	expect("later", overloadHold, 1000, core.Second)
	l.FellBehind()
	expect("late ticks", beat, 1000, 10*core.Second)
	l.Heartbeat(l.now, l.peer, &core.Health{Reported: true, Delay: core.Minute})
	expect("overloaded peer", overloadHold, 10, 10*core.Second)
	l.report.Unreachable = []core.NodeID{3}
	expect("broken link", beat, 10, core.Second)
	l.peer.Disconnected()
	expect("peer is gone", beat, 1000, core.Second)
}
