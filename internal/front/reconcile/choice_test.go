package reconcile

import (
	"testing"

	"trine/internal/core"
)

var single, majority = core.Single(core.FlushEach), core.Majority(3)

// classicTarget returns the target of a queue without a policy, for a default number of replicas.
func classicTarget(replicas int) Target {
	if replicas == 1 {
		return Target{Mode: ModeOf(single), Policy: single}
	}
	t := Target{Mode: ModeOf(majority), Policy: majority}
	t.Unreplicated.Mode, t.Unreplicated.Policy = ModeOf(single), single
	return t
}

// classicQueue returns a queue that was created with a default, and for which an operator may have chosen a policy.
func classicQueue(replicas int, chosen core.Policy) *core.Stream {
	t := classicTarget(replicas)
	s := &core.Stream{Definition: core.Definition{Policy: t.Policy, Labels: t.Mode.Labels(nil)}}
	if chosen != (core.Policy{}) {
		s.Policy, s.Labels = chosen, t.Choose(s.Labels)
	}
	return s
}

func TestDefaultChangesOnlyStreamsThatFollowIt(t *testing.T) {
	none := core.Policy{}
	moves := map[string]func(*core.Stream){
		"same cluster": func(*core.Stream) {},
		"restored":     func(s *core.Stream) { s.Labels = Restored(&s.Definition) },
		"taken over":   func(s *core.Stream) { s.Takeover = &core.Takeover{Revision: 7} },
	}
	for _, c := range []struct {
		from, to       int
		chosen         core.Policy
		here, imported core.Policy
	}{
		{1, 3, none, majority, majority},
		{3, 1, none, single, majority},
		{1, 3, single, single, single},
		{3, 3, single, single, single},
		{1, 3, mirror(2), mirror(2), mirror(2)},
		{3, 1, majority, majority, majority},
	} {
		for name, move := range moves {
			s, want := classicQueue(c.from, c.chosen), c.imported
			if name == "same cluster" {
				want = c.here
			}
			move(s)
			converge(t, clusterA, s, classicTarget(c.to))
			if s.Policy != want {
				t.Errorf("%s, default %d to %d, chosen %+v: got %+v, want %+v", name, c.from, c.to, c.chosen, s.Policy, want)
			}
			if c.chosen == none && !HasConfiguredPolicy(s) {
				t.Errorf("%s, default %d to %d: the labels %s claim an operator's choice", name, c.from, c.to, s.Labels)
			}
			converge(t, clusterA, s, classicTarget(3))
			converge(t, clusterA, s, classicTarget(1))
			if c.chosen != none && s.Policy != c.chosen || c.chosen == none && s.Policy != single {
				t.Errorf("%s, chosen %+v: after two more changes of the default, the policy is %+v", name, c.chosen, s.Policy)
			}
		}
	}
}

func TestChoiceEndsWithAPolicyOrOnRequest(t *testing.T) {
	s := classicQueue(3, single)
	converge(t, clusterA, s, Target{Mode: ModeOf(mirror(2)), Policy: mirror(2)})
	if s.Policy != mirror(2) {
		t.Errorf("a policy has left %+v", s.Policy)
	}
	converge(t, clusterA, s, classicTarget(3))
	if s.Policy != majority {
		t.Errorf("the removal of the policy has left %+v", s.Policy)
	}

	s = classicQueue(3, single)
	s.Labels = Follow(s, s.Labels)
	converge(t, clusterA, s, classicTarget(3))
	if s.Policy != majority {
		t.Errorf("a stream that follows the default again has %+v", s.Policy)
	}
}

func TestUpgradeChangesNoReplicas(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		for _, policy := range []core.Policy{single, mirror(2), majority} {
			s := classicQueue(replicas, core.Policy{})
			s.Policy = policy // by an operator or a restore, which release 0.12.0 did not record
			converge(t, clusterA, s, classicTarget(replicas))
			if s.Policy != policy {
				t.Errorf("default %d: %+v became %+v", replicas, policy, s.Policy)
			}
		}
	}
}
