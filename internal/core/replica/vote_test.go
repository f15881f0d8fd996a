package replica

import (
	"testing"

	"trine/internal/core"
)

// A candidate that lost its unflushed term in a crash asks for the same term again.
func TestVoteIsGrantedOncePerTerm(t *testing.T) {
	members := []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: true}, {Node: 3, Disk: 3, InSync: true}}
	voter, err := NewRaft(Config{Stream: 5, Self: 2, Gen: 1, Policy: core.Majority(3), Members: members}, nil)
	if err != nil {
		t.Fatal(err)
	}
	grants := func(term core.Epoch) (granted bool) {
		voter.Step(core.Second, &core.Replicate{Stream: 5, Gen: 1, Type: core.RepVote, From: 1, To: 2, Epoch: term})
		for rd := new(Ready); voter.Ready(rd); {
			for _, w := range rd.Writes {
				voter.Persisted(w.ID)
			}
			for _, m := range rd.Sends {
				granted = granted || m.Type == core.RepVoteAnswer && !m.Reject
			}
		}
		return granted
	}
	if first, again, next := grants(6), grants(6), grants(7); !first || again || !next {
		t.Errorf("granted term 6: %v, term 6 again: %v, term 7: %v; want true, false, true", first, again, next)
	}
}
