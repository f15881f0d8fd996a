package metadata_test

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/stream"
)

var (
	equal  = shardtest.Equal
	raft   = core.Definition{Policy: core.Majority(3)}
	mirror = core.Definition{Policy: core.Mirror(2, core.FlushEach)}
)

func TestCommandTakesEffectOnceEvenAfterARestore(t *testing.T) {
	n, changes := shardtest.NewNode(t, 1), 0
	s, command := n.Meta, stream.Enclose(core.SessionOf(5), 1, catalog.Put(n.Self, []core.Change{{Key: "k", Value: []byte{1}}}))
	for i := range core.Index(2) {
		session, result := s.Apply(&core.Entry{Index: 10 + i, Data: command}, 1, func() { changes++ })
		equal(t, "session, index and changes", fmt.Sprint(session, result.Index, changes), fmt.Sprint(core.SessionOf(5), 10, 1))
		equal(t, "restored", fmt.Sprint(s.TakeRestored(), s.TakeRestored(), s.Restore(s.Encode())), "true false <nil>")
	}
	_, result := s.Apply(&core.Entry{Index: 12}, 1, nil)
	equal(t, "invalid command and checkpoint", fmt.Sprint(result, s.Restore([]byte{0xff}) != nil), "<nil> true")
	equal(t, "log", n.Logged(), "[skipping metadata command with an unrecognized format]")
	encoded := s.Encode()
	equal(t, "truncated checkpoint, and restored", []bool{s.Restore(encoded[:len(encoded)-1]) != nil, s.TakeRestored(), s.TakeRestored()}, "[true true false]")
}

func TestNewestAnnouncementNamesTheRaftLeader(t *testing.T) {
	n, changes := shardtest.NewNode(t, 3), 0
	id := n.Define(raft, 2, 1, 3).ID
	n.OnLeaderChanged = func(*core.Stream) { changes++ }
	equal(t, "initial leader", n.Meta.LeaderOf(id), 2)
	for _, tt := range []struct {
		lead core.Lead
		want string // the leader, and the number of changes
	}{
		{core.Lead{Gen: 1, Epoch: 1, Leader: 2}, "2 0"}, {core.Lead{Gen: 1, Epoch: 3, Leader: 3}, "3 1"},
		{core.Lead{Gen: 1, Epoch: 2, Leader: 1}, "3 1"}, {core.Lead{Gen: 1, Epoch: 4, Leader: 3}, "3 2"},
		{core.Lead{Gen: 1, Epoch: 4}, "0 3"}, {core.Lead{Gen: 1, Epoch: 4, Leader: 3}, "0 3"},
		{core.Lead{Gen: 2, Epoch: 1, Leader: 3}, "0 4"}, {core.Lead{Gen: 1, Epoch: 9, Leader: 1}, "0 4"},
	} {
		tt.lead.Stream = id
		n.Meta.Learn(tt.lead)
		equal(t, fmt.Sprint("after ", tt.lead), fmt.Sprint(n.Meta.LeaderOf(id), changes), tt.want)
	}
	equal(t, "led by nodes 3 and 2", []int{len(n.Meta.LedBy([]core.NodeID{3})), len(n.Meta.LedBy([]core.NodeID{2}))}, "[1 0]")
}

func TestRaftLeaderAnnouncesOnlyWhatOthersDoNotKnow(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Leader(raft, 1, 2, 3)
	for _, other := range []*shardtest.Replica{r, n.Leader(mirror, 1, 2), n.Metadata} {
		n.Meta.Announce(other.Base())
	}
	r.StepDown()
	n.Meta.Announce(r.Base())
	equal(t, "announcements", n.Meta.TakeAnnouncements(), []core.Lead{{Stream: r.ID, Gen: 1, Epoch: 1}})
	equal(t, "again", len(n.Meta.TakeAnnouncements()), 0)
	equal(t, "error", n.Meta.NotLeader("op", r.ID).Kind, core.NoLeader)
}

func TestViewShowsRenamesAndRemovals(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	def, other := n.Define(mirror, 2, 1), n.Define(mirror, 1, 2)
	equal(t, "leaders in errors", []core.NodeID{n.Meta.NotLeader("op", def.ID).Leader, n.Meta.NotLeader("op", other.ID).Leader}, "[2 0]")
	renamed := *def
	renamed.Name = "renamed"
	n.Meta.Publish(&renamed)
	n.Meta.Remove(other)
	n.Meta.PruneView()
	view := n.Take().View
	if !slices.Equal(view.Streams, []*core.Stream{&renamed}) || !slices.Equal(view.Gone, []*core.Stream{def, other}) {
		t.Errorf("got the view %+v", view)
	}
	equal(t, "removed", fmt.Sprint(n.Meta.NotLeader("op", other.ID).Kind, n.Meta.LeaderOf(other.ID)), fmt.Sprint(core.NotExist, 0))
}

func TestProcessIsAliveUntilItIsFenced(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	p, next := shardtest.Process(2), core.Peer{Node: 2, Disk: 20, Incarnation: 99}
	state := func(p core.Peer) []bool {
		return []bool{n.Meta.Alive(p), n.Meta.FencePending(p), n.Meta.Fenced(p), n.Meta.DiskAlive(p.Disk)}
	}
	_ = n.Metadata.Propose(core.Entry{Kind: core.EntryCatalog, Data: stream.Enclose(n.Meta.Session, 1, catalog.Fence(p))})
	equal(t, "fence in the log", [][]bool{state(p), state(next)}, "[[true true false true] [false false false true]]")
	n.Metadata.Commit()
	n.Apply(catalog.Fence(p))
	equal(t, "fence applied", [][]bool{state(p), state(next), state(core.Peer{Node: 9})},
		"[[false false true false] [false false false false] [false false false false]]")
	equal(t, "disks", []core.DiskID{n.Meta.DiskOf(1), n.Meta.DiskOf(3), n.Meta.DiskOf(9)}, "[10 30 0]")
}

func TestAssignmentListsAllVotersAndNoUnregisteredLeader(t *testing.T) {
	n := shardtest.NewNode(t, 3, "a", "b", "c")
	r, remote := n.Follower(mirror, 1, 2), n.Define(mirror, 2, 3)
	equal(t, "placed here", []bool{n.Meta.PlacedHere(r.Def), n.Meta.PlacedHere(remote), n.Meta.PlacedHere(nil)}, "[true false false]")
	r.Def.Witness, r.Def.Takeover, r.Def.Policy.MinZones = core.Member{Node: 3, Disk: 30}, &core.Takeover{RoleChange: core.RoleChange{EpochMin: 7}}, 1
	a := n.Meta.Assignment(r.Def)
	equal(t, "assignment", fmt.Sprint(a.Leader, len(a.Members), a.EpochMin, a.Learners, a.Zone(2)), "10 3 7 []b")
	equal(t, "members and voters", []int{len(n.Meta.Members(r.Base())), len(n.Meta.Voters(r.Base())), len(n.Meta.Voters(n.Meta.Replica))}, "[2 3 3]")
	n.Meta.Node(1).Alive, remote.Witness.Disk = false, 10
	equal(t, "leaders", []core.DiskID{n.Meta.Assignment(r.Def).Leader, n.Meta.Assignment(remote).Leader}, "[0 20]")
	equal(t, "placed here as a witness", n.Meta.PlacedHere(remote), true)
	equal(t, "learners", n.Meta.Assignment(&core.Stream{ID: core.CatalogStream, Members: r.Def.Members}).Learners, "[30]")
}

func TestPauseLastsWhileItsDocumentExists(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r := n.Follower(mirror, 1, 2).Base()
	n.Meta.SetMember(false)
	equal(t, "without the document", []bool{n.Meta.Paused(r), n.Meta.Resume(false)}, "[false false]")
	n.Meta.SetMember(true)
	n.Apply(catalog.Put(n.Self, []core.Change{{Key: "pause", Value: []byte{1}}}))
	equal(t, "with it", []bool{n.Meta.Paused(r), n.Meta.Paused(n.Meta.Replica), n.Meta.Resume(false)}, "[true false false]")
	equal(t, "forced", []bool{n.Meta.Resume(true), n.Meta.Paused(r), n.Meta.Resume(true)}, "[true false false]")
	equal(t, "resumed as a member", shardtest.NewNode(t, 1).Meta.Resume(false), true)
}

func TestNodeStopsAtAVersionThatItDoesNotSupport(t *testing.T) {
	for supported, stops := range map[int]bool{core.ClusterVersion: false, core.ClusterVersion - 1: true} {
		n := shardtest.NewNode(t, 1)
		n.Meta.Version = 1
		n.Meta.PublishVersion(supported)
		n.Meta.PublishVersion(supported)
		turn := n.Take()
		equal(t, "stopped, marked and logged", fmt.Sprint(turn.Stop != nil, turn.Mark == 0, len(turn.Log)), fmt.Sprint(stops, stops, 1))
	}
}

func TestCallersLearnOfAppliedIndexesAndNewLeaders(t *testing.T) {
	n, calls := shardtest.NewNode(t, 1), 0
	n.Meta.WhenApplied(0, func() { calls++ })
	n.Meta.WhenApplied(1, func() { calls += 10 })
	equal(t, "before", calls, 1)
	n.Metadata.Add("m")
	n.Meta.NotifyApplied()
	equal(t, "after", calls, 11)
	var changed []bool
	for _, st := range []replica.Status{{}, {Leader: 10}, {Leader: 10, Epoch: 1}, {Leader: 10, Epoch: 1}} {
		changed = append(changed, n.Meta.CheckLeader(&st))
	}
	equal(t, "changes of the leader", changed, "[false true true false]")
}

func TestRestoreRemovesTheStreamsThatTheCheckpointLacks(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	encoded, def := n.Meta.Encode(), n.Define(mirror, 1, 2)
	equal(t, "error", n.Meta.Restore(encoded), nil)
	var changes catalog.Changes
	n.Meta.Catalog.Changes(&changes)
	equal(t, "removed", len(changes.Gone) == 1 && changes.Gone[0].ID == def.ID, true)
}

func TestInitialLeaderIsAssumedOnlyForAStreamThatThisProcessSawCreated(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	def := n.Define(core.Definition{Name: "removed", Policy: raft.Policy}, 2, 1, 3)
	equal(t, "just created once it is published", n.Meta.JustCreated(def), false)
	n.Meta.Remove(def)
	equal(t, "leaders after the removal", n.Meta.LedBy([]core.NodeID{2}), "[]")
	n.Meta.Learn(core.Lead{Stream: def.ID + 1<<16, Gen: 1, Epoch: 5, Leader: 3})
	equal(t, "announced before it was created", n.Define(raft, 2, 1, 3).Leader, 3)
	n.Meta.Self.Incarnation++
	def = n.Define(raft, 2, 3, 1)
	equal(t, "created before this process has registered", []any{def.Leader, def.Epoch}, "[0 0]")
	n.Meta.Publish(&core.Stream{Definition: def.Definition, ID: def.ID, Gen: 2, Leader: 2, Epoch: 5})
	equal(t, "after a mode change", n.Meta.LeaderOf(def.ID), 0)
	n.Meta.Learn(core.Lead{Stream: core.CatalogStream, Gen: 1, Epoch: 1, Leader: 3})
	equal(t, "the metadata as a stream", n.Meta.Stream(core.CatalogStream), nil)
}

func TestRemovedNodeIsNoLearnerAndZonesAreOnlyForStreamsThatNeedThem(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Meta.Node(2).Removed, n.Meta.Node(3).Disk = true, 0
	a := n.Meta.Assignment(&core.Stream{ID: core.CatalogStream})
	equal(t, "learners, and zones", []any{a.Learners, a.Zone != nil}, "[[10] false]")
	equal(t, "leader outside the members", n.Meta.Assignment(&core.Stream{ID: 9, Leader: 2}).Leader, 0)
}

func TestOutcomeIsTheErrorOfTheProposalOrOfItsResult(t *testing.T) {
	n, got := shardtest.NewNode(t, 1), []core.Kind{}
	done := metadata.Outcome("move", func(err error) { got = append(got, core.KindOf(err)) })
	done(n.Apply(catalog.Move("missing", []core.NodeID{1})), nil)
	done(n.Apply(catalog.Grow()), nil)
	done(n.Apply(catalog.Grow()), &core.Error{Kind: core.Unknown})
	equal(t, "results", got, []core.Kind{core.NotExist, core.OK, core.Unknown})
}
