package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestSeedsKeepStatusTruthful(t *testing.T) {
	t.Parallel()
	const count = 8
	fired, played := eachSeed(t, count, RunConfiguration)
	t.Logf("%d seeds, %d blocked clients, %d drains", played, fired[blockedClients], fired["drain"])
	if played >= count && (fired[blockedClients] < played || fired["drain"] == 0) {
		t.Error("the check demands too little")
	}
}

func TestStatusChecksCatchPlantedBugsInBothDirections(t *testing.T) {
	t.Parallel()
	const tries = 30
	for _, tt := range []struct {
		plant, fault string
		want         Class
	}{
		{PhantomFullDisk, "", FalseAlarm},
		{PhantomSlowDisk, faultKilled, Unexplained},
		{HiddenDisks, faultStalled, Unexplained},
	} {
		caught := false
		for seed := uint64(1); seed <= tries && !caught; seed++ {
			if shape := drawTopology(seed); len(shape.racks) > 3 || shape.tiered { // the others take longer
				continue
			}
			found := RunConfiguration(seed, Variant{Plant: tt.plant, Fault: tt.fault}).Broken
			caught = slices.ContainsFunc(found, func(f Finding) bool { return f.Class == tt.want })
		}
		if !caught {
			t.Errorf("%s: not caught as %q in %d seeds", tt.plant, tt.want, tries)
		}
	}
}

func TestStatusLeavesTheTraceUnchanged(t *testing.T) {
	t.Parallel()
	play := func(seed uint64, ask bool) *Report {
		return run(seed, nil, "", func(r *runner) {
			var poll func()
			poll = func() {
				for _, n := range r.w.Nodes {
					if ask && n.runs() {
						n.status()
					}
				}
				r.w.After(20*core.Millisecond, poll)
			}
			poll()
			r.storm(1500 * core.Millisecond)
		})
	}
	for _, seed := range []uint64{7, shardedSeeds + 7} {
		if with, without := play(seed, true), play(seed, false); with.Hash != without.Hash || with.Steps == 0 {
			t.Errorf("seed %d: trace %x in %d steps with status, %x in %d without: %v", seed, with.Hash, with.Steps, without.Hash, without.Steps, with.Broken)
		}
	}
}

func TestStatusIsOKAfterAReplacedVoterHasReturned(t *testing.T) {
	t.Parallel()
	rep := topology{racks: "----", witness: true}.start(1, Variant{}, func(r *runner) {
		// All four founders vote at first. The one that fails now is the one that loses its vote.
		voter := slices.IndexFunc(r.w.Nodes[0].Infos, func(n core.NodeInfo) bool { return n.Voter && !n.Leads && !n.Witness })
		f := &lastingFault{kind: faultKilled, node: r.w.Nodes[voter]}
		r.inject(f)
		if r.w.Run(5 * core.Second); r.w.Nodes[3].info(f.node.ID).Voter {
			t.Errorf("node %d is still a voter", f.node.ID)
		}
		r.repair(f)
		r.w.Run(core.Second)
		r.awaitStatusOK(blockedLimit, "after its return")
	})
	if len(rep.Broken) > 0 {
		t.Error(rep.Broken[0])
	}
}

func TestDrainKeepsTheMinimumOfInSyncReplicas(t *testing.T) {
	t.Parallel()
	rep := threeNodes.start(1, Variant{}, func(r *runner) {
		if r.define(r.subject("log", core.InSync(4, 3, core.FlushEach), false)) {
			r.drainAndCheck(r.w.Nodes[2])
		}
	})
	if len(rep.Broken) > 0 {
		t.Error(rep.Broken[0])
	}
}
