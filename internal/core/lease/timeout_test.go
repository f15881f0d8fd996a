package lease

import (
	"testing"

	"trine/internal/core"
)

func setting(target, lease, wait core.Time) core.FailureTimeout {
	return core.FailureTimeout{Target: target * second, Lease: lease * second, Wait: wait * second}
}

func TestPromiseIsStoredAndCurrent(t *testing.T) {
	timeout := NewTimeout(0, second)
	for _, step := range []struct {
		name     string
		setting  core.FailureTimeout
		revision core.Revision
		flushed  core.Index
		current  bool
		want     core.Time
	}{
		{"default", setting(1, 1, 1), 0, 0, true, 1},
		{"wait raised", setting(5, 1, 5), 10, 10, true, 1},
		{"lease raised in memory", setting(5, 5, 5), 11, 10, true, 1},
		{"lease raised on disk", setting(5, 5, 5), 11, 11, true, 5},
		{"own lease not current", setting(5, 5, 5), 11, 11, false, 1},
		{"raised again in memory", setting(9, 9, 9), 13, 11, true, 5},
		{"lowered in memory", setting(2, 2, 9), 14, 11, true, 2},
		{"raised again after that", setting(5, 5, 5), 17, 15, true, 2},
	} {
		timeout.Update(step.setting, step.revision)
		got := timeout.Promise(step.flushed, step.current)
		if got != step.want*second || got > timeout.Wait(second) {
			t.Errorf("%s: promise %v with wait %v, want %d s", step.name, got, timeout.Wait(second), step.want)
		}
	}
}

func TestRestartedNodeWaitsForItsEarlierPromises(t *testing.T) {
	timeout := NewTimeout(10*second, 5*second)
	timeout.Update(setting(1, 1, 1), 3)
	if early, late := timeout.Wait(15*second-1), timeout.Wait(15*second); early != 5*second || late != second {
		t.Errorf("the wait is %v and then %v, want 5 s and then 1 s", early, late)
	}
}

func TestChangeAdvancesOnlyWhenSafe(t *testing.T) {
	const never = -1
	for _, tt := range []struct {
		name    string
		setting core.FailureTimeout
		applied core.Index // on node 2; the change has revision 10
		alive   bool
		want    core.Time
	}{
		{"raise", setting(5, 1, 5), 10, true, 0},
		{"raise, peer lags", setting(5, 1, 5), 9, true, never},
		{"raise, peer fenced", setting(5, 1, 5), 9, false, 0},
		{"lower", setting(1, 1, 5), 10, true, 5050 * ms},
		{"lower, peer lags", setting(1, 1, 5), 9, true, never},
		{"lower, peer fenced", setting(1, 1, 5), 9, false, 5050 * ms},
		{"complete", setting(5, 5, 5), 10, true, never},
	} {
		timeout := NewTimeout(0, second)
		timeout.Update(setting(1, 1, 5), 9) // the time spent on an earlier change must not count
		timeout.MayAdvance(0, nil, nil)
		timeout.Update(tt.setting, 10)
		applied := func(n core.NodeID) core.Index { return map[core.NodeID]core.Index{1: 10, 2: tt.applied}[n] }
		nodes := []core.NodeInfo{{Peer: run(1), Alive: true}, {Peer: run(2), Alive: tt.alive}}
		got := core.Time(never)
		for d := core.Time(0); d < 10*second && got == never; d += 10 * ms {
			if revision, ok := timeout.MayAdvance(4*second+d, nodes, applied); ok && revision == 10 {
				got = d
			}
		}
		if got != tt.want {
			t.Errorf("%s: advances after %v, want %v", tt.name, got, tt.want)
		}
	}
}
