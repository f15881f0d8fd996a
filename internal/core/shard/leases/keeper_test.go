package leases_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/stream"
)

var equal = shardtest.Equal

// grants returns the duration of the support with which a node answers a heartbeat of node 3, or 0.
func grants(n *shardtest.Node) core.Time {
	n.Lease.Grant(n.Peers.Get(3), &core.Beat{Sent: 1})
	for _, a := range shardtest.Sent[*core.BeatAnswer](n.Take()) {
		return a.Duration
	}
	return 0
}

func fenceOf(n core.NodeID) core.Entry {
	return core.Entry{Index: 1, Kind: core.EntryCatalog, Data: stream.Enclose(core.SessionOf(1), 1, catalog.Fence(shardtest.Process(n)))}
}

func TestVoterSupportsOnlyProcessesThatAreNotBeingFenced(t *testing.T) {
	disk := func(state core.DiskState, registered core.Revision) func(*shardtest.Node) {
		return func(n *shardtest.Node) { n.Peers.Own().Disk, n.Peers.Get(3).Registered = state, registered }
	}
	for name, tt := range map[string]struct {
		change func(*shardtest.Node)
		want   bool
	}{
		"healthy":          {func(*shardtest.Node) {}, true},
		"exited":           {func(n *shardtest.Node) { n.Peers.Get(3).Exited() }, false},
		"just suspected":   {func(n *shardtest.Node) { n.Lease.HoldOff(3) }, false},
		"fence in the log": {func(n *shardtest.Node) { _ = n.Metadata.Propose(fenceOf(3)) }, false},
		"fenced":           {func(n *shardtest.Node) { n.Apply(catalog.Fence(shardtest.Process(3))) }, false},
		// After a restart, the voter would not know that it had promised anything to that process.
		"slow disk without the registration": {disk(core.DiskSlow, 1), true},
		"full disk with the registration":    {disk(core.DiskFull, 0), true},
		"full disk without the registration": {disk(core.DiskFull, 1), false},
	} {
		n := shardtest.NewNode(t, 3)
		tt.change(n)
		equal(t, name, grants(n) != 0, tt.want)
	}
}

func TestRestartedVoterAssumesThatItStillSupportsItsPeers(t *testing.T) {
	n, p := shardtest.NewNode(t, 3), shardtest.Process(2)
	n.Advance(n.Lease.FailureTimeout(n.Loop.Now.Mono) - 1)
	m := &core.Replicate{Entries: []core.Entry{fenceOf(2)}}
	n.Lease.Admit(m)
	equal(t, "within the timeout", fmt.Sprint(n.Lease.MayFence(p), len(m.Entries)), "false 0")
	n.Advance(1)
	equal(t, "after it", n.Lease.MayFence(p), true)
}

func TestSupportEndsWithThePeersProcess(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(core.Definition{Policy: core.Majority(3)}, 3, 2, 1).Base()
	allows := func(kind core.ReplicateType) bool { return n.Lease.Allows(r, &core.Replicate{Type: kind, From: 20}) }
	grants(n)
	equal(t, "supported", []bool{allows(core.RepVote), allows(core.RepPreVote), allows(core.RepAppend)}, "[false false true]")
	n.Disconnect(3)
	n.Peers.Exit(n.Peers.Get(3))
	equal(t, "exited", allows(core.RepVote), true)
}

func TestFenceOfThisNodeEndsItsLease(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	now := n.Loop.Now.Mono
	n.Lease.Admit(&core.Replicate{Entries: []core.Entry{fenceOf(1)}})
	_ = n.Metadata.Propose(fenceOf(1))
	n.RenewLease()
	equal(t, "valid, expired, current", []bool{n.Lease.Valid(now), n.Lease.Expired(now), n.Lease.Current(now)}, "[false true false]")
}

func TestLeaderIsAuthoritativeOnlyWithAConfirmedLease(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	group := n.Leader(core.Definition{Policy: core.Majority(3)}, 1, 2, 3)
	mirror, single := n.Leader(core.Definition{Policy: core.Mirror(2, core.FlushEach)}, 1, 2), n.Leader(core.Definition{Policy: core.Single(core.FlushEach)}, 1)
	check := func(when, want string) {
		t.Helper()
		k := n.Lease
		equal(t, when, fmt.Sprint(k.Authoritative(group.Base()), k.Authoritative(mirror.Base()), k.Authoritative(single.Base()), group.Log.Calls()), want)
	}
	check("first lease", "true true true []")
	n.LoseLease()
	check("no lease", "false false true []")
	equal(t, "acquired", n.Lease.Renew(n.Peers.Get(2), &core.BeatAnswer{Sent: n.Loop.Now.Mono}), true)
	check("new lease", "false false true [Confirm]")
	for _, err := range []error{core.Fail("test", core.NoLeader, ""), nil} {
		current := false
		n.Lease.SyncOnce(func(done func(error)) { done(err) }, func() { current = true })
		equal(t, "current", current, err == nil)
	}
	check("synchronized", "false true true []")
	n.Advance(n.Heartbeat)
	check("next heartbeat", "false true true [Confirm]")
	group.Log.State.Confirmed = n.Lease.Number()
	check("confirmed", "true true true []")
}

func TestLongerFailureTimeoutIsAdoptedInStages(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Apply(catalog.SetTimeout(5000))
	for stage := range 3 {
		n.Lease.FollowTimeout()
		n.Advance(core.Minute)
		applied := n.Meta.Catalog.Applied()
		n.Metadata.Applied, n.Metadata.Log.State.Persisted, n.Metadata.Log.State.Committed = applied, applied, applied
		n.Lease.AdvanceTimeout(n)
		equal(t, "commands before the peers have applied it", len(n.Commands), 0)
		for _, p := range n.Peers.All {
			n.Lease.Observe(p, &core.Beat{Applied: applied})
		}
		if n.Lease.AdvanceTimeout(n); stage == 0 {
			equal(t, "commands of a follower, and the log", fmt.Sprint(len(n.Commands), n.Logged()), "0 [failure timeout changed]")
		}
		n.Metadata.Elect()
		n.Lease.AdvanceTimeout(n)
		n.Lease.AdvanceTimeout(n)
		equal(t, "at most one command", n.Commit(nil) <= 1, true)
	}
	n.Meta.Node(3).Draining = true
	equal(t, "for a draining node", fmt.Sprint(grants(n), n.Lease.SupportsForLong(3)), fmt.Sprint(core.Second, false))
	n.Meta.Node(3).Draining = false
	equal(t, "for another node", fmt.Sprint(grants(n), n.Lease.SupportsForLong(3)), fmt.Sprint(5*core.Second, true))
	n.Lease.Restarted(3)
	equal(t, "after its restart", n.Lease.SupportsForLong(3), false)
}

func TestChangeIsConfirmedOnceAllPeersHaveAppliedIt(t *testing.T) {
	n, confirmed := shardtest.NewNode(t, 3), false
	applied, second := n.Meta.Catalog.Applied(), n.Peers.Get(2)
	n.Metadata.Applied = applied
	n.Lease.Renew(second, &core.BeatAnswer{Applied: applied})
	n.Lease.QueryPeers()
	n.Lease.QueryPeers()
	n.Lease.WhenPropagated(func(err error) { confirmed = err == nil })
	n.Lease.Flush()
	equal(t, "queries", fmt.Sprint(confirmed, len(n.Take().Sends)), "false 1")
	n.Lease.Observe(second, &core.Beat{Others: []core.AppliedIndex{{Node: 3, Index: applied}}})
	n.Lease.Renew(second, &core.BeatAnswer{Applied: applied, Query: true})
	n.Lease.Flush()
	n.Lease.Flush()
	turn := n.Take()
	equal(t, "confirmed, and reports", fmt.Sprint(confirmed, turn.View.Freshness.Confirmed, len(turn.Sends), turn.Sends[0].To), fmt.Sprint(true, applied, 1, 2))
	b := &core.Beat{}
	second.Report().Unheard = []core.NodeID{3, 9}
	n.Lease.CompleteHeartbeat(second, b)
	equal(t, "passed on", b.Others, []core.AppliedIndex{{Node: 3, Index: applied}})
}

func TestRestartedVoterRequiresItsWholeLogOfOthers(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	_ = n.Metadata.Propose(core.Entry{Kind: core.EntryCatalog})
	for _, want := range []core.Index{1, 0} {
		n.Lease.Grant(n.Peers.Get(3), &core.Beat{Sent: 1})
		equal(t, "index", shardtest.Sent[*core.BeatAnswer](n.Take())[0].Applied, want)
		n.Lease.Joined()
	}
}

func TestNodeStopsWaitingForTheMetadataAfterSomeHeartbeats(t *testing.T) {
	for isolated, want := range map[bool]int{true: 6, false: 30} {
		n := shardtest.NewNode(t, 3)
		tick := func() string {
			n.Lease.Tick()
			n.Lease.Flush()
			f := n.Take().View.Freshness
			return fmt.Sprint(f.Stale, f.Waits)
		}
		n.LoseLease()
		n.Peers.Own().Isolated = isolated
		for range want - 1 {
			equal(t, "stale and waiting", tick(), "false true")
		}
		equal(t, "at the limit", tick(), "true false")
		for range 30 {
			tick()
		}
		n.Peers.Own().Isolated = false
		equal(t, "with contact", tick(), fmt.Sprint(true, isolated))
		n.RenewLease()
		equal(t, "with a lease", tick(), "false true")
	}
}

// A node waits 30 heartbeats for a lease. The count starts again only after an isolation of at least 6 heartbeats.
func TestShortIsolationDoesNotExtendTheWaitForALease(t *testing.T) {
	for isolatedBeats, want := range map[int]int{5: 30, 6: 36} {
		n := shardtest.NewNode(t, 3)
		n.LoseLease()
		lastWaiting := 0
		for beat := 1; beat <= 40; beat++ {
			n.Peers.Own().Isolated = beat <= isolatedBeats
			n.Lease.Tick()
			n.Lease.Flush()
			if n.Take().View.Freshness.Waits {
				lastWaiting = beat
			}
		}
		equal(t, "heartbeat at which the node gives up", lastWaiting+1, want)
	}
}

func TestOnlyPeersThatLagAreQueried(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Lease.Observe(n.Peers.Get(2), &core.Beat{Applied: n.Meta.Catalog.Applied()})
	n.Lease.QueryPeers()
	equal(t, "queried", n.Take().Sends[0].To, 3)
}

func TestChangedFailureTimeoutIsLoggedOnce(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Apply(catalog.SetTimeout(5000))
	n.Lease.FollowTimeout()
	n.Lease.FollowTimeout()
	log := n.Take().Log
	equal(t, "entries, and their values", fmt.Sprint(len(log), log[0].Args), "1 [timeout_ms 5000 lease_ms 1000 wait_ms 5000]")
}

func TestIsolatedNodeIsStaleShortlyBeforeItsHorizon(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Peers.Own().Isolated = true
	for range 6 {
		n.Lease.Tick()
	}
	for _, after := range []core.Time{24*core.Hour - 2*n.Heartbeat, 1} {
		n.Advance(after)
		n.Lease.Flush()
		equal(t, "stale", n.Take().View.Freshness.Stale, after == 1)
	}
}
