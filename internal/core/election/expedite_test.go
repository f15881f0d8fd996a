package election

import (
	"slices"
	"testing"
)

func schedulerWith(groups int) *Scheduler[int] {
	s := &Scheduler[int]{}
	for group := range groups {
		s.Add(group, 0, false)
	}
	return s
}

func TestOnlyALimitedNumberOfGroupsBypassTheQueue(t *testing.T) {
	const last = 2 * campaignsMax
	s, h := schedulerWith(last+1), &host{voters: []Voter{self, peer, unable}}
	s.Run(0, h)
	for group := last; s.CanExpedite(); group-- {
		s.Expedite(group, 0)
	}
	s.Run(0, h)
	if got := h.started[campaignsMax:]; len(got) != expeditedMax || !slices.Contains(got, last) {
		t.Errorf("the groups %v campaigned, want the last %d", got, expeditedMax)
	}
	s.Remove(last, 0)
	if !s.CanExpedite() {
		t.Error("a group that has a leader still counts toward the limit")
	}
}

func TestExpeditedGroupWaitsOnlyForItsRank(t *testing.T) {
	const group = 900
	s, h := schedulerWith(1000), &host{voters: []Voter{peer, self, unable}}
	s.Run(0, h)
	s.Expedite(group, 0)
	next, _ := s.Run(0, h)
	if next != rankDelay || len(h.started) > 0 {
		t.Fatalf("after %d campaigns the next is due at %v, want none and %v", len(h.started), next, rankDelay)
	}
	s.Remove(0, next)       // the earlier voter is making progress
	s.Expedite(group, next) // must not restart the wait
	s.Run(next, h)
	if !slices.Equal(h.started, []int{group}) {
		t.Errorf("the groups %v campaigned, want only %d", h.started, group)
	}
}

func TestGroupsAreExpeditedOnlyInALongQueue(t *testing.T) {
	for groups, want := range map[int]bool{overloadedMax: false, overloadedMax + 1: true} {
		if got := schedulerWith(groups).CanExpedite(); got != want {
			t.Errorf("with %d groups, CanExpedite returned %v, want %v", groups, got, want)
		}
	}
}
