package replica

import (
	"testing"

	"trine/internal/core"
)

func TestDormantGroupBuildsItsRaftStateWhenItIsNeeded(t *testing.T) {
	members := []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: true}, {Node: 3, Disk: 3, InSync: true}}
	change := core.Entry{Index: 1, Epoch: 1, Gen: 1, Kind: core.EntryMembers, Data: encodeChange(addLearner, 4)}
	for name, use := range map[string]func(Copy){
		"tick":     func(c Copy) { c.Tick(core.Second) },
		"campaign": func(c Copy) { c.Campaign(core.Second) },
		"message": func(c Copy) {
			c.Step(core.Second, &core.Replicate{Type: core.RepHeartbeat, Gen: 1, From: 2, To: 1, Epoch: 1})
		},
		"membership change": func(c Copy) { c.Applied(1) },
	} {
		c, err := NewRaft(Config{Stream: 7, Gen: 1, Self: 1, Policy: core.Majority(3), Members: members, Dormant: true},
			&core.Recovered{Stream: 7, Tail: []core.Entry{change}, State: core.HardState{Epoch: 1, Commit: 1}})
		if err != nil {
			t.Fatal(err)
		}
		for c.Ready(&Ready{}) {
		}
		if c.(*group).node != nil {
			t.Fatal("a dormant group has Raft state")
		}
		if use(c); c.(*group).node == nil {
			t.Errorf("no Raft state after a %s", name)
		}
	}
}
