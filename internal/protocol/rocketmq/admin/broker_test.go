package admin

import (
	"testing"

	"trine/internal/core"
)

func TestSlavesAreAsFarAsTheirCopies(t *testing.T) {
	slaves := map[core.NodeID]*copyState{1: {InSync: true}, 2: {InSync: true}, 3: {InSync: true}}
	st := &core.Stream{Leader: 1, Members: []core.Member{{Node: 1, Disk: 11, InSync: true},
		{Node: 2, Disk: 12, InSync: true}, {Node: 3, Disk: 13, InSync: true}}}
	working := &core.Survey{Held: 7, Copies: []core.CopyState{{Disk: 11, Last: 9, InSync: true},
		{Disk: 12, Last: 9, InSync: true}, {Disk: 13, Last: 4}}}
	resting := &core.Survey{Held: 5}
	if a, b := follow(st, working, slaves), follow(st, resting, slaves); a != 9 || b != 5 {
		t.Errorf("the master is at %d and %d", a, b)
	}
	if m := slaves[1]; m.copies != 0 {
		t.Errorf("the master is its own slave: %+v", *m)
	}
	if s := slaves[2]; s.Ack != 14 || s.Diff != 0 || !s.InSync {
		t.Errorf("who has all: %+v", *s)
	}
	if s := slaves[3]; s.Ack != 9 || s.Diff != 5 || s.InSync {
		t.Errorf("who lacks some: %+v", *s)
	}
}
