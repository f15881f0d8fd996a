package elections_test

import (
	"testing"

	"trine/internal/core/election"
	"trine/internal/core/shard/elections"
)

func TestReplicaIsProcessedAfterEachElectionEvent(t *testing.T) {
	f := newFixture(t, false)
	_, log := f.add(2, 3, 1)
	f.Marked()
	f.m.LeaderFailed(20)
	equal(t, "lost leader", []any{f.Marked(), log.Calls()}, "[true []]")
	equal(t, "campaign", []bool{f.campaignsAfter(log) > 0, f.Marked()}, "[true true]")
	f.m.Reconnected(30)
	equal(t, "new connection", []any{f.Marked(), log.Calls()}, "[true [Reconnected 30]]")
}

func TestDormantReplicaCampaignsOnceItIsActivated(t *testing.T) {
	f := newFixture(t, false)
	busy, busyLog := f.add(1, 2, 3)
	first, _ := f.add(1, 2, 3)
	second, log := f.add(1, 2, 3)
	busyLog.State.Leader, log.State.Leader = 0, 0
	for !f.m.StartsDormant(busy) {
		f.m.Opened(&elections.Replica{Replica: busy.Replica})
	}
	busyLog.State.Leader, first.Dormant = 20, true
	f.m.Opened(second)
	first.Activate()
	equal(t, "dormant", []bool{first.Dormant, second.Dormant}, "[false true]")
	f.m.Tick()
	equal(t, "campaigns after", f.campaignsAfter(log) >= 0, true)
}

func TestSearchContinuesIfTheLeaderIsLostBeforeTheControlStep(t *testing.T) {
	for _, lost := range []bool{false, true} {
		f := newFixture(t, false)
		r, log := f.add(1, 2, 3)
		f.m.Schedule(r, election.OpenWait)
		log.State.Leader, r.Loop.Exclusive = 20, false
		f.m.Observe(r)
		if lost {
			log.State.Leader = 0
		}
		r.Loop.Exclusive = true
		r.Loop.RunDeferred()
		log.State.Leader = 0 // a replica that is still scheduled now campaigns
		equal(t, "campaigned", f.campaignsAfter(log) >= 0, lost)
	}
}
