package admin

import (
	"testing"

	"trine/internal/front/fronttest"
)

func TestGroupChangeKeepsAConcurrentOne(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	s := &Service{core: b, groups: NewGroups()}
	change := func(edit func(*Group)) {
		err := s.ChangeGroup(t.Context(), "g", func(g *Group, _ bool) error {
			edit(g)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		stored, _ := b.Cluster().Get(groupPrefix + "g")
		s.groups.Changed(&stored)
	}
	for retries := range 2 { // first a new group, then an existing one
		change(func(g *Group) {
			if g.RetryMax != retries {
				change(func(other *Group) { other.RetryMax = retries })
			}
			g.RetryQueues = retries
		})
		if g, _ := s.Group("g"); g.RetryMax != retries || g.RetryQueues != retries {
			t.Errorf("got %d retries and %d retry queues, want %d of each", g.RetryMax, g.RetryQueues, retries)
		}
	}
}
