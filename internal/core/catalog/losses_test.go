package catalog

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
)

func (tc *truncationCluster) observe(disk core.DiskID, e LossEvidence) {
	e.Stream = tc.c.ByName("s").ID
	tc.apply(ReportLosses(LossReport{Disk: disk, Evidence: []LossEvidence{e}}))
	tc.c = again(tc.t, tc.c)
}

func TestEachLossIsRecordedOnce(t *testing.T) {
	type cluster = *truncationCluster
	type causes = []core.LossCause
	single, mirror, primary := core.Single(core.FlushLazy), core.Mirror(2, core.FlushEach), core.Primary(2, core.FlushEach)
	unclean := mirror
	unclean.Election = core.ElectAny
	stop := func(tc cluster) { tc.stop(1) }
	replaceDisk := func(tc cluster) { tc.stop(1); tc.start(1, 17, Registration{}) }
	outOfSync := func(tc cluster) { tc.stop(2); tc.start(2, 33, Registration{}) }
	elect := func(d core.DiskID) func(cluster) { return func(tc cluster) { tc.apply(Decide("s", d)) } }
	observe := func(e LossEvidence) func(cluster) { return func(tc cluster) { tc.observe(16, e) } }
	acksAlone := observe(LossEvidence{Cause: core.LossAsyncFailover, Epoch: 1})
	truncate := observe(LossEvidence{Cause: core.LossTruncation, Epoch: 1})
	truncateOwn := observe(LossEvidence{Cause: core.LossTruncation, Epoch: 1, Acknowledged: true})
	corrupt := func(start core.Offset) func(cluster) {
		return observe(LossEvidence{Cause: core.LossCorruption, Start: start, End: start + 10})
	}
	transfer := func(tc cluster) { tc.apply(Yield([]Yielding{{Stream: tc.c.ByName("s").ID, Gen: 1, Epoch: 1, To: 32}})) }
	shutDown := func(tc cluster) { tc.apply(HandOver(tc.peers[1])) }
	steps := func(all ...func(cluster)) []func(cluster) { return all }
	for name, tt := range map[string]struct {
		policy core.Policy
		steps  []func(cluster)
		want   causes
	}{
		"power failure":             {single, steps(cluster.losePower), causes{core.LossOnlyReplica}},
		"only disk":                 {single, steps(replaceDisk, elect(17)), causes{core.LossDiskReplaced, core.LossNoReplica}},
		"corruption":                {single, steps(corrupt(0), corrupt(9)), causes{core.LossCorruption}},
		"corruption of newer data":  {single, steps(corrupt(0), corrupt(10)), causes{core.LossCorruption, core.LossCorruption}},
		"failover":                  {mirror, steps(stop), nil},
		"failover with leader acks": {mirror, steps(acksAlone, stop), causes{core.LossAsyncFailover}},
		"shutdown with leader acks": {mirror, steps(acksAlone, shutDown, stop), nil},
		"transfer with leader acks": {mirror, steps(acksAlone, transfer, acksAlone, stop), nil},
		"incomplete transfer":       {mirror, steps(transfer, truncateOwn, truncateOwn), causes{core.LossTruncation}},
		"unclean election":          {unclean, steps(acksAlone, outOfSync, stop), causes{core.LossUncleanElection}},
		"asynchronous follower":     {primary, steps(replaceDisk), causes{core.LossAsyncFailover}},
		"unacknowledged records":    {primary, steps(transfer, truncate), nil},
		"forced election":           {primary, steps(stop, elect(32), truncate, truncate), causes{core.LossForcedElection, core.LossTruncation}},
		"forced under Raft":         {core.Majority(2), steps(func(tc cluster) { tc.leaveRaft(true) }), causes{core.LossForcedElection}},
	} {
		t.Run(name, func(t *testing.T) {
			tc := newTruncationCluster(t, int(ruleLosses), core.Definition{Policy: tt.policy})
			for _, step := range tt.steps {
				step(tc)
				tc.apply(ReportLosses(LossReport{Announce: 1}))
			}
			restored := again(t, tc.c)
			var got causes
			var counts core.LossCounts
			for _, i := range restored.LossHistory().Incidents {
				got = append(got, i.Cause)
				counts.Add(i.Cause)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("got the incidents %q, want %q", got, tt.want)
			}
			if own, total := restored.ByName("s").Losses, restored.LossHistory().Total; own != counts || total != counts {
				t.Errorf("the stream counts %+v and the cluster %+v, want %+v", own, total, counts)
			}
		})
	}
}

func TestPromotionIsAPossibleLossAndATruncation(t *testing.T) {
	for _, version := range []int{int(ruleLosses) - 1, int(ruleLosses)} {
		for _, promoted := range []bool{false, true} {
			tc := newTruncationCluster(t, version, core.Definition{Policy: core.Single(core.FlushLazy), Role: core.RoleFollowing})
			tc.losePower() // loses nothing, because the link copies the records again
			mustPut(t, tc.c, roleChange("s", core.RoleChange{Role: core.RoleOwn, EpochMin: 100, Redeliver: promoted}))
			var want core.LossCounts
			recorded := promoted && version == int(ruleLosses)
			if recorded {
				want.Possible = 1
			}
			if s := tc.c.ByName("s"); s.Losses != want || s.TruncatedSince(99) != recorded || s.TruncatedSince(100) {
				t.Errorf("version %d, promoted %v: got the losses %+v and the truncations %v", version, promoted, s.Losses, s.Truncations)
			}
		}
	}
}

func TestLossHistoryIsBounded(t *testing.T) {
	const topics, partitions, failures = 2 * lossExamplesMax, 3, incidentsMax + 2
	tc := newTruncationCluster(t, int(ruleLosses), core.Definition{Policy: core.Single(core.FlushEach)})
	for i := range topics * partitions {
		name := fmt.Sprintf("topic%d/%d", i/partitions, i%partitions)
		mustPut(t, tc.c, core.Change{Define: &core.Definition{Name: name, Policy: core.Single(core.FlushLazy), At: []core.NodeID{1}}})
	}
	tc.observe(16, LossEvidence{Cause: core.LossCorruption})
	for i := range core.Stamp(failures) {
		tc.losePower()
		tc.apply(ReportLosses(LossReport{Announce: i + 1}))
	}
	h := tc.c.LossHistory()
	if want := (core.LossCounts{Certain: 1, Possible: failures * topics * partitions}); h.Total != want || len(h.Incidents) != incidentsMax+1 {
		t.Fatalf("got %+v in %d incidents, want %+v in %d", h.Total, len(h.Incidents), want, incidentsMax+1)
	}
	if first := h.Incidents[0]; first.Cause != core.LossCorruption || first.At != 1 {
		t.Errorf("the certain loss was replaced by %+v", first)
	}
	last, example := h.Incidents[incidentsMax], core.LossExample{Stream: "topic1/0", Streams: partitions}
	if last.At != failures || last.Node != 1 || last.Streams != topics*partitions || len(last.Examples) != lossExamplesMax || last.Examples[1] != example {
		t.Errorf("unexpected last incident %+v", last)
	}
}
