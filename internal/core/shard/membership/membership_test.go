package membership_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/membership"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

func newManager(n *shardtest.Node, initial int) *membership.Manager {
	cfg := membership.Config{Registration: catalog.Registration{Newest: core.ClusterVersion}, Initial: initial, RaiseAfter: 3 * core.Hour,
		PostponeRaiseKey: "wait"}
	return new(membership.New(n.Env, cfg, func() core.NodeID { return n.Peers.NodeOf(n.Metadata.Log.State.Leader) }))
}

// atVersion returns a node without a registration, whose cluster has a version.
func atVersion(t *testing.T, size, version int) *shardtest.Node {
	n := shardtest.NewNode(t, size)
	n.Meta.Catalog, n.Meta.Version = catalog.New(1, n.Meta.Catalog.Voters()), version
	n.Apply(catalog.Raise(core.Raise{To: version}))
	return n
}

// upgraded returns a member of a cluster that still has the version of the previous release.
func upgraded(t *testing.T) *shardtest.Node {
	n := atVersion(t, 1, core.OldestVersion)
	n.Apply(catalog.RegisterRun(n.Self, catalog.Registration{Newest: core.ClusterVersion}))
	return n
}

func TestFencedNodeRegistersAgainOnceItHasContact(t *testing.T) {
	n, joined := shardtest.NewNode(t, 3), 0
	m := newManager(n, 0)
	register := func(when string, want int) {
		t.Helper()
		m.Register(func() { joined++ })
		equal(t, when, len(n.Commands), want)
	}
	n.Metadata.Log.State.Leader = 20
	register("alive", 0)
	n.Apply(catalog.Fence(n.Self))
	n.Peers.Own().Isolated = true
	register("isolated", 0)
	n.Peers.Own().Isolated, n.Metadata.Log.State.Leader = false, 0
	register("without a leader", 0)
	n.Metadata.Log.State.Leader = 20
	register("fenced", 1)
	register("in flight", 1)
	n.Commit(nil)
	equal(t, "joined", fmt.Sprint(joined, n.Meta.Alive(n.Self)), "1 true")
	n.Apply(catalog.Fence(n.Self))
	m.Stop()
	register("stopping", 0)
}

func TestFailedRegistrationIsRetriedOrStopsTheNode(t *testing.T) {
	type outcome struct{ warned, stopped, forgot bool }
	for kind, want := range map[core.Kind]outcome{core.Unknown: {warned: true}, core.Unavailable: {warned: true}, core.NoLeader: {warned: true},
		core.Invalid: {}, core.Conflict: {stopped: true, forgot: true}, core.Denied: {stopped: true}} {
		n := atVersion(t, 1, 1)
		n.Metadata.Elect()
		m := newManager(n, core.ClusterVersion)
		m.Register(nil)
		n.Commit(&core.Error{Kind: kind})
		equal(t, kind.String(), outcome{len(n.Loop.Out.Log) == 1, n.Loop.Out.Stop != nil, n.Loop.Out.Forgot}, want)
		m.Register(nil)
		equal(t, "commands of the next attempt", len(n.Commands), 1)
	}
}

func TestRemovedOrOutdatedDiskStopsTheNode(t *testing.T) {
	for want, info := range map[core.Kind]core.NodeInfo{
		core.OK:       {Peer: shardtest.Process(1)},
		core.Denied:   {Peer: shardtest.Process(1), DiskRun: 1 << 62, Former: []core.DiskID{10}},
		core.Conflict: {Peer: shardtest.Process(1), DiskRun: 1 << 62},
	} {
		n := shardtest.NewNode(t, 1)
		m := newManager(n, 0)
		m.SetDiskRuns(core.DiskRuns{Tried: []core.DiskRun{4}})
		m.CheckDisk(&info)
		equal(t, "error and forgot", fmt.Sprint(core.KindOf(n.Loop.Out.Stop), n.Loop.Out.Forgot), fmt.Sprint(want, want == core.Conflict))
	}
}

// silence makes all voters consider node 2 silent.
func silence(n *shardtest.Node) *peers.Peer {
	p := n.Peers.Get(2)
	n.Advance(2 * core.Second)
	n.Peers.CheckSilence(p)
	p.Told(3, &core.Suspect{Peer: p.ID, Silent: true})
	n.Peers.Detector.CheckFailure(p.Peer, n.Meta.Catalog.Voters())
	return p
}

func TestLeaderSuspendsOnlyASilentProcessThatWasConnected(t *testing.T) {
	for name, change := range map[string]func(*shardtest.Node, *peers.Peer){
		"":                func(*shardtest.Node, *peers.Peer) {},
		"exited":          func(n *shardtest.Node, p *peers.Peer) { p.Exited() },
		"never connected": func(n *shardtest.Node, p *peers.Peer) { p.FirstSeen = 0 },
	} {
		n := shardtest.NewNode(t, 3)
		m, p := newManager(n, 0), silence(n)
		change(n, p)
		m.Fence(p)
		equal(t, "commands of a follower", len(n.Commands), 0)
		n.Metadata.Elect()
		for _, p := range []*peers.Peer{p, p, n.Peers.Get(3)} {
			m.Fence(p)
		}
		n.Commit(&core.Error{Kind: core.Unknown})
		m.Fence(p)
		equal(t, name, fmt.Sprint(n.Commit(nil), n.Meta.Fenced(p.ID), n.Meta.Node(2).Suspended), fmt.Sprint(1, true, name == ""))
		m.Fence(p)
		equal(t, "commands after the fence", len(n.Commands), 0)
	}
}

func TestSuspensionEndsWithTheProcessOrAfterItsLimit(t *testing.T) {
	for _, exits := range []bool{true, false} {
		n := shardtest.NewNode(t, 3)
		m, p := newManager(n, 0), silence(n)
		n.Apply(catalog.Suspend(p.ID))
		m.CheckSuspension(p)
		n.Metadata.Elect()
		n.Advance(core.SuspensionLimit - 1)
		m.CheckSuspension(p)
		if equal(t, "early commands", len(n.Commands), 0); exits {
			p.Exited()
		} else {
			n.Advance(1)
		}
		m.CheckSuspension(p)
		m.CheckSuspension(p)
		equal(t, "commands", n.Commit(&core.Error{Kind: core.Unknown}), 1)
		m.CheckSuspension(p)
		equal(t, "commands and log after a timeout", []int{n.Commit(nil), len(n.Logged())}, "[1 1]")
		m.CheckSuspension(p)
		equal(t, "suspended, commands and log", fmt.Sprint(n.Meta.Node(2).Suspended, len(n.Commands), len(n.Logged())), "false 0 0")
	}
}

func TestVersionIsRaisedAfterAllNodesHaveSupportedItForTheDelay(t *testing.T) {
	n := upgraded(t)
	m := newManager(n, 1)
	check := func(after core.Time, err error, want string) {
		t.Helper()
		n.Advance(after)
		m.CheckVersion()
		m.CheckVersion()
		equal(t, "commands and log entries", fmt.Sprint(n.Commit(err), len(n.Logged())), want)
	}
	check(0, nil, "0 1")
	check(2*core.Hour-1, nil, "0 0")
	check(1, nil, "0 1")
	n.Metadata.Elect()
	check(core.Hour-1, nil, "0 0")
	check(1, &core.Error{Kind: core.Unknown}, "1 0")
	check(0, nil, "1 0")
	n.Meta.Version = n.Meta.Catalog.Version()
	check(0, nil, "0 0")
	equal(t, "version", n.Meta.Version, core.ClusterVersion)
}

func TestDocumentPostponesTheAutomaticRaise(t *testing.T) {
	n := upgraded(t)
	m := newManager(n, 1)
	n.Metadata.Elect()
	versionAfterADay := func(document []byte) int {
		n.Apply(catalog.Put(core.Peer{}, []core.Change{{Key: "wait", Value: document}}))
		for range 24 {
			m.CheckVersion()
			n.Commit(nil)
			n.Advance(core.Hour)
		}
		return n.Meta.Catalog.Version()
	}
	equal(t, "version with the document", versionAfterADay([]byte("{}")), core.OldestVersion)
	equal(t, "version without it", versionAfterADay(nil), core.ClusterVersion)
}

func TestNewClusterIsRaisedAtOnce(t *testing.T) {
	n := atVersion(t, 1, 1)
	m := newManager(n, core.ClusterVersion+1)
	for _, want := range []int{1, 0} {
		m.RaiseNewCluster()
		equal(t, "commands and version", fmt.Sprint(n.Commit(nil), n.Meta.Catalog.Version()), fmt.Sprint(want, core.ClusterVersion))
	}
}

func TestOnlyAMemberRecordsTheRunOfItsDisk(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	m := newManager(n, 0)
	runs := core.DiskRuns{Tried: []core.DiskRun{1 << 40}}
	n.Apply(catalog.RegisterRun(n.Self, catalog.Registration{Newest: core.ClusterVersion, Runs: runs}))
	runs.Tried = append(runs.Tried, 1<<41)
	for _, member := range []bool{false, true} {
		n.Meta.SetMember(member)
		m.SetDiskRuns(core.DiskRuns{})
		equal(t, "commands without a run", len(n.Commands), 0)
		m.SetDiskRuns(runs)
		equal(t, "one command", len(n.Commands) == 1, member)
	}
	m.CheckDisk(&core.NodeInfo{Peer: n.Self, DiskRun: runs.Now()})
	equal(t, "error for the disk's own run", n.Loop.Out.Stop, nil)
}

func TestRollbackOfANodeRestartsTheDelayOfTheVersion(t *testing.T) {
	n := upgraded(t)
	m := newManager(n, 1)
	for range 2 {
		n.Apply(catalog.Put(n.Self, []core.Change{catalog.Supporting(n.Self, core.ClusterVersion, "")}))
		m.CheckVersion()
		n.Advance(2 * core.Hour)
		m.CheckVersion()
		log := n.Take().Log
		equal(t, "log entries, and minutes left", []any{len(log), log[len(log)-1].Args[3]}, "[2 60]")
		n.Apply(catalog.Put(n.Self, []core.Change{catalog.Supporting(n.Self, core.OldestVersion, "")}))
		m.CheckVersion()
	}
}

// outdated returns node 1 of a cluster of two, which an earlier release has left behind.
func outdated(t *testing.T) *shardtest.Node {
	n := atVersion(t, 2, 9)
	for id := range core.NodeID(2) {
		earlier := shardtest.Process(id + 1)
		earlier.Incarnation += 100
		n.Apply(catalog.RegisterRun(earlier, catalog.Registration{Newest: 9}))
	}
	n.Meta.SetMember(false)
	n.Metadata.Elect()
	return n
}

func TestOutdatedClusterIsRaisedBeforeAnyRegistration(t *testing.T) {
	for _, connected := range []bool{true, false} {
		n := outdated(t)
		m := newManager(n, 9)
		if !connected {
			n.Peers.Disconnect(n.Peers.Get(2))
			m.CheckVersion()
			equal(t, "commands while a node may run the earlier release", len(n.Commands), 0)
			n.Advance(3 * core.Second)
		}
		m.Register(nil)
		equal(t, "registrations before the raise", len(n.Commands), 0)
		m.CheckVersion()
		for n.Commit(nil) > 0 {
		}
		equal(t, "version", n.Meta.Catalog.Version(), core.OldestVersion)
		equal(t, "repair delay", n.Meta.Catalog.RepairDelay(), 0)
		m.Register(nil)
		equal(t, "registrations after the raise", len(n.Commands), 1)
	}
}

func TestNodeWithOutdatedMetadataRegistersOnceAPeerReportsTheRaise(t *testing.T) {
	n := outdated(t)
	m := newManager(n, 9)
	for version, want := range []int{core.OldestVersion: 1} {
		m.ObserveVersion(version)
		m.Register(nil)
		equal(t, fmt.Sprint("registrations at version ", version), len(n.Commands), want)
	}
}
