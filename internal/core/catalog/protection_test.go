package catalog

import (
	"testing"

	"trine/internal/core"
)

func TestUpgradeWithoutALeaderProtectsEntriesFromTheNextElection(t *testing.T) {
	e := electionCluster{newTruncationCluster(t, int(ruleEligibleLeaders)-1, core.Definition{Policy: core.InSync(2, 1, core.FlushEach)})}
	for n := core.NodeID(1); n <= 3; n++ {
		mustPut(t, e.c, Supporting(e.peers[n], int(ruleEligibleLeaders), ""))
	}
	e.fail(1, 2)
	e.apply(Raise(core.Raise{To: int(ruleEligibleLeaders)}))
	s := e.stream()
	if got := e.c.ProtectedFrom(s.ID); s.Leader != 0 || got != s.Epoch+1 {
		t.Errorf("got the leader %d and protection from epoch %d, want none and %d", s.Leader, got, s.Epoch+1)
	}
}

func TestEntriesThatOnlyTheLeaderCommittedStayUnprotectedAfterAModeChange(t *testing.T) {
	e := electionCluster{newTruncationCluster(t, int(ruleEligibleLeaders), core.Definition{Policy: core.Primary(2, core.FlushEach)})}
	want := e.stream().Epoch + 1
	mustPut(t, e.c, core.Change{Stream: "s", Alter: &core.Alteration{Policy: new(core.InSync(2, 2, core.FlushEach))}})
	if got := e.c.ProtectedFrom(e.stream().ID); got != want {
		t.Errorf("entries are protected from epoch %d, want %d", got, want)
	}
}
