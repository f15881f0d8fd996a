package groupconfig

import (
	"testing"

	"trine/internal/front"
	"trine/internal/front/fronttest"
)

func TestGroupChangeKeepsAConcurrentOne(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	s := NewStore()
	change := func(edit func(*Group)) {
		err := front.AwaitUpdate(t.Context(), b.Cluster(), func(tx *front.Tx) error {
			g := s.Read(tx, "g")
			edit(g)
			put, err := s.Put(g)
			tx.Apply(put)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		stored, _ := b.Cluster().Get(groupPrefix + "g")
		s.Changed(&stored)
	}
	for retries := range 2 { // first a new group, then an existing one
		change(func(g *Group) {
			if g.RetryMax != retries {
				change(func(other *Group) { other.RetryMax = retries })
			}
			g.RetryQueues = retries
		})
		if g := s.Of("g"); g.RetryMax != retries || g.RetryQueues != retries {
			t.Errorf("got %d retries and %d retry queues, want %d of each", g.RetryMax, g.RetryQueues, retries)
		}
	}
}
