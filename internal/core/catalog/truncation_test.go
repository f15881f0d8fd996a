package catalog

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// truncationCluster has three nodes and one stream "s", which node 1 leads.
type truncationCluster struct {
	t     *testing.T
	c     *Catalog
	peers map[core.NodeID]core.Peer
}

func newTruncationCluster(t *testing.T, version int, d core.Definition) *truncationCluster {
	tc := &truncationCluster{t, New(1, []core.Member{{Node: 3, Disk: 48, InSync: true}}), map[core.NodeID]core.Peer{}}
	for n := core.NodeID(1); n <= 3; n++ {
		tc.start(n, core.DiskID(n*16), Registration{})
	}
	tc.c.version = version
	d.Name, d.At = "s", []core.NodeID{1, 2, 3}[:d.Policy.Copies]
	mustPut(t, tc.c, core.Change{Define: &d})
	return tc
}

func (tc *truncationCluster) apply(command []byte) {
	tc.t.Helper()
	if res, err := DecodeResult(tc.c.Apply(tc.c.Applied()+1, command)); err != nil || res.Kind != core.OK {
		tc.t.Fatalf("command failed: %+v, %v", res, err)
	}
}

func (tc *truncationCluster) stop(n core.NodeID) { tc.apply(Fence(tc.peers[n])) }

func (tc *truncationCluster) start(n core.NodeID, disk core.DiskID, r Registration) {
	tc.peers[n] = core.Peer{Node: n, Disk: disk, Incarnation: core.Incarnation(tc.c.Applied() + 1)}
	tc.apply(Register(tc.peers[n], r))
}

func (tc *truncationCluster) losePower() { tc.stop(1); tc.start(1, 16, Registration{}) }

// leaveRaft makes node 1 the only replica, with or without the agreement of its group.
func (tc *truncationCluster) leaveRaft(forced bool) {
	s := tc.c.ByName("s")
	changes := GoesAlone(s, 16)
	if !forced {
		changes = changes[:1]
	}
	mustPut(tc.t, tc.c, changes...)
	tc.apply(Changed(KindChange{Stream: s.ID, Gen: s.Gen, Floor: 5, Members: []core.Member{{Node: 1, Disk: 16, InSync: true}}}))
}

func TestOnlyElectionsThatCanLoseRecordsAreTruncations(t *testing.T) {
	single, unclean := core.Single(core.FlushLazy), core.Mirror(2, core.FlushEach)
	unclean.Election = core.ElectAny
	replaceDisk := func(tc *truncationCluster) { tc.stop(1); tc.start(1, 17, Registration{}) }
	for name, c := range map[string]struct {
		def       core.Definition
		fault     func(*truncationCluster)
		truncated bool
	}{
		"process crash":      {core.Definition{Policy: single}, func(tc *truncationCluster) { tc.stop(1); tc.start(1, 16, Registration{SameBoot: true}) }, false},
		"unflushed writes":   {core.Definition{Policy: single}, (*truncationCluster).losePower, true},
		"flushed writes":     {core.Definition{Policy: core.Single(core.FlushEach)}, (*truncationCluster).losePower, false},
		"queue":              {core.Definition{Policy: single, Queue: &core.QueueSettings{}}, (*truncationCluster).losePower, false},
		"copy of a link":     {core.Definition{Policy: single, Role: core.RoleFollowing}, (*truncationCluster).losePower, false},
		"only disk":          {core.Definition{Policy: single}, func(tc *truncationCluster) { replaceDisk(tc); tc.apply(Decide("s", 17)) }, true},
		"clean failover":     {core.Definition{Policy: unclean}, func(tc *truncationCluster) { tc.stop(1) }, false},
		"synchronous slave":  {core.Definition{Policy: core.Pair(2, 1, core.FlushEach)}, replaceDisk, false},
		"asynchronous slave": {core.Definition{Policy: core.Primary(2, core.FlushEach)}, replaceDisk, true},
		"forced failover": {core.Definition{Policy: core.Primary(2, core.FlushEach)},
			func(tc *truncationCluster) { tc.stop(1); tc.apply(Decide("s", 32)) }, true},
		"mode change":                {core.Definition{Policy: core.Majority(2)}, func(tc *truncationCluster) { tc.leaveRaft(false) }, false},
		"forced election under Raft": {core.Definition{Policy: core.Majority(2)}, func(tc *truncationCluster) { tc.leaveRaft(true) }, true},
		"unclean election": {core.Definition{Policy: unclean},
			func(tc *truncationCluster) { tc.stop(2); tc.stop(1); tc.start(2, 32, Registration{Clean: true}) }, true},
	} {
		for _, version := range []int{int(ruleTruncations) - 1, int(ruleTruncations)} {
			tc := newTruncationCluster(t, version, c.def)
			c.fault(tc)
			s := again(t, tc.c).ByName("s")
			if want := c.truncated && version == int(ruleTruncations); s.Leader == 0 || s.TruncatedSince(1) != want ||
				s.TruncatedSince(s.Epoch) {
				t.Errorf("%s in version %d: leader %d in epoch %d has the truncations %v", name, version, s.Leader, s.Epoch, s.Truncations)
			}
		}
	}
}

func TestFirstAndLatestTruncationsAreKeptUntilTheStreamFollowsALink(t *testing.T) {
	tc := newTruncationCluster(t, int(ruleTruncations), core.Definition{Policy: core.Single(core.FlushLazy)})
	var all []core.Truncation
	for range core.TruncationsMax + 2 {
		tc.losePower()
		all = append(all, tc.c.ByName("s").History())
	}
	if got, want := tc.c.ByName("s").Truncations, slices.Delete(all, 1, 3); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	mustPut(t, tc.c, roleChange("s", core.RoleChange{Role: core.RoleFollowing}))
	if got := tc.c.ByName("s").Truncations; got != nil {
		t.Errorf("a following stream has the truncations %v", got)
	}
}
