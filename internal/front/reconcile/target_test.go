package reconcile

import (
	"cmp"
	"testing"

	"trine/internal/core"
)

// converge applies the correction for a target, and checks that one is enough.
func converge(t *testing.T, c Cluster, s *core.Stream, target Target) {
	t.Helper()
	if a := target.alteration(c, s); a != nil {
		s.Policy, s.Keep = *cmp.Or(a.Policy, &s.Policy), *cmp.Or(a.Keep, &s.Keep)
		if a.Labels != nil {
			s.Labels = a.Labels
		}
	}
	if a := target.alteration(c, s); a != nil {
		t.Errorf("a corrected stream needs another correction: %+v", a)
	}
}

func TestStreamOfAnEarlierReleaseGetsOnlyASaferMode(t *testing.T) {
	const lazy, each = core.FlushLazy, core.FlushEach
	unclean := mirror(2)
	unclean.Election = core.ElectAny
	for _, tt := range []struct {
		actual, configured core.Policy
		applied            bool
	}{
		{core.Single(lazy), core.Single(each), true},
		{core.Single(each), mirror(3), true},
		{core.InSync(2, 2, lazy), core.Majority(3), true},
		{mirror(2), core.InSync(2, 2, each), true},
		{unclean, mirror(2), true},
		{mirror(2), unclean, false},
		{core.Single(each), core.Mirror(3, lazy), false},
		{mirror(3), mirror(2), false},
		{core.Majority(3), mirror(3), false},
		{core.InSync(2, 2, each), mirror(3), false},
		{mirror(2), core.InSync(3, 3, each), false},
		{mirror(2), mirror(2).WithMinZones(2), false},
	} {
		s := &core.Stream{Definition: core.Definition{Policy: tt.actual}, Members: make([]core.Member, 2)}
		converge(t, clusterA, s, Target{Mode: ModeOf(tt.configured), Policy: tt.configured})
		if applied := s.Policy == tt.configured; applied != tt.applied {
			t.Errorf("%+v replaces %+v: %t, want %t", tt.configured, tt.actual, applied, tt.applied)
		}
	}
}

func TestModeWaitsForAChangeInProgress(t *testing.T) {
	s := &core.Stream{Definition: *definition(0).Define, Changing: true}
	s.Labels = ModeOf(core.Majority(3)).Applied(s)
	target := Target{Mode: ModeOf(mirror(2)), Policy: mirror(2)}
	converge(t, clusterA, s, target)
	s.Changing, s.Policy = false, core.Majority(3)
	converge(t, clusterA, s, target)
	if s.Policy != mirror(2) {
		t.Errorf("the policy is %+v", s.Policy)
	}
}

func TestRestoredStreamKeepsItsModeAndInheritedRetention(t *testing.T) {
	s := &core.Stream{Definition: core.Definition{Policy: mirror(2), Keep: core.Keep{MsMax: 100}, Labels: Restored(&core.Definition{})}}
	for i, step := range []struct {
		configured core.Keep
		disputed   bool
		want       core.Keep
	}{
		{core.Keep{MsMax: 10, BytesMax: 5, Compact: true}, false, core.Keep{MsMax: 100}},
		{core.Keep{MsMax: 20}, true, core.Keep{MsMax: 100}},
		{core.Keep{MsMax: 10, BytesMax: 5, Compact: true, SegmentMs: 1}, false, core.Keep{MsMax: 100, SegmentMs: 1}},
		{core.Keep{MsMax: 20, BytesMax: 6}, false, core.Keep{MsMax: 100}},
		{core.Keep{MsMax: 20, BytesMax: 4}, false, core.Keep{MsMax: 100, BytesMax: 4}},
		{core.Keep{MsMax: 20, Compact: true}, false, core.Keep{MsMax: 100, Compact: true}},
		{core.Keep{MsMax: 15}, false, core.Keep{MsMax: 15}},
	} {
		converge(t, clusterA, s, Target{Mode: ModeOf(mirror(3)), Policy: mirror(3), Keep: &step.configured, Inherited: true, Disputed: step.disputed})
		if s.Keep != step.want || s.Policy != mirror(2) {
			t.Errorf("step %d: retention %+v and policy %+v, want %+v and two replicas", i, s.Keep, s.Policy, step.want)
		}
	}
}
