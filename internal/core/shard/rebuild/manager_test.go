package rebuild_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/rebuild"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/stream"
)

var (
	equal      = shardtest.Equal
	errCorrupt = core.Fail("read", core.Unavailable, "checksum mismatch")
	mirror     = core.Mirror(3, core.FlushEach)
	raft       = core.Majority(3)
)

// fixture is a node with one replica that has one entry. It implements rebuild.Host.
type fixture struct {
	*shardtest.Node
	m     rebuild.Manager
	table shardtest.Table[rebuild.Replica]
	base  *shardtest.Replica
	r     *rebuild.Replica
	usage core.DiskUsage
	calls []string
	scans int // requests for the usage of all streams
}

func (f *fixture) Process(*local.Replica) { f.calls = append(f.calls, "process") }
func (f *fixture) Wake(_ *local.Replica, corrupt bool) {
	f.calls = append(f.calls, fmt.Sprint("wake ", corrupt))
}
func (f *fixture) ClientsWrote(core.Time) bool { return false }

func newFixture(t *testing.T, p core.Policy, at ...core.NodeID) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 4)}
	f.m = rebuild.New(f.Env, f, &f.table, 1<<20, func(id core.StreamID) core.DiskUsage {
		if id == 0 {
			f.scans++
		}
		return f.usage
	})
	f.Peers.Own().Stats.Free = -1
	if f.base = f.Follower(core.Definition{Policy: p}, at...); at[0] == 1 {
		f.base.Elect()
	}
	f.r = f.table.Add(f.base.ID, &rebuild.Replica{Replica: f.base.Replica})
	f.base.Rebuild = f.r
	f.base.Add("a", "b")
	return f
}

// fetches returns the nodes and the first indexes of the requests for entries.
func (f *fixture) fetches() (list []string, last *core.Fill) {
	f.Advance(0)
	for _, s := range f.Take().Sends {
		if m, ok := s.Msg.(*core.Fill); ok {
			list, last = append(list, fmt.Sprint(s.To, ":", m.From)), m
		}
	}
	return list, last
}

// supply answers a request with entries, and completes their writes.
func (f *fixture) supply(from core.NodeID, request *core.Fill, entries ...core.Entry) {
	f.m.Receive(from, &core.Filled{Stream: f.r.ID, ID: request.ID, Piece: 1, Entries: entries, Next: entries[len(entries)-1].Index + 1, Done: true})
	f.Advance(core.Second / 2)
	f.flush()
}

// flush completes the pending writes, and returns them.
func (f *fixture) flush() []core.Write {
	writes := f.Take().Writes
	for _, w := range writes {
		if done, ok := f.Writer.Flushed(w.ID); ok && done.Replaces {
			f.m.Replaced(f.r, &done)
		}
	}
	return writes
}

// checkpoint delivers a checkpoint from node 2 that is one entry ahead of the replica.
func (f *fixture) checkpoint(change func(*core.Replicate)) {
	m := &core.Replicate{Type: core.RepCheckpoint, Epoch: f.base.Log.State.Epoch,
		Checkpoint: &core.Checkpoint{Index: f.r.Applied + 1, Next: f.r.Next, Memory: f.r.Memory.Encode()}}
	if change != nil {
		change(m)
	}
	f.m.CatchUp(f.Loop, f.r, 2, m)
}

func TestCheckpointStartsACatchUpOnlyIfEntriesAreMissing(t *testing.T) {
	for name, tt := range map[string]struct {
		policy core.Policy
		change func(*core.Replicate)
		want   string
	}{
		"entries are missing": {mirror, nil, "true []"},
		"none is missing":     {mirror, func(m *core.Replicate) { m.Checkpoint.Index-- }, "false [Step]"},
		"empty log":           {mirror, func(m *core.Replicate) { m.Checkpoint.Index, m.Reject = 0, true }, "false [Step]"},
		"former leader":       {mirror, func(m *core.Replicate) { m.Epoch-- }, "false [Step]"},
		"leader that the metadata does not show yet": {mirror, func(m *core.Replicate) { m.Epoch++ }, "false []"},
		"new Raft leader": {raft, func(m *core.Replicate) { m.Epoch++ }, "true []"},
		"invalid":         {mirror, func(m *core.Replicate) { m.Checkpoint.Memory = []byte{0xff} }, "false []"},
		"the leader rejects the log": {mirror, func(m *core.Replicate) {
			m.Checkpoint.Index, m.Checkpoint.Memory, m.Reject = 1, stream.NewMemory().Encode(), true
		}, "true []"},
	} {
		f := newFixture(t, tt.policy, 2, 1, 3)
		f.checkpoint(tt.change)
		equal(t, name, fmt.Sprint(f.r.CatchingUp(), f.base.Log.Calls()), tt.want)
	}
}

func TestRepeatedCheckpointRenewsTheRequestOnlyIfItIsOutdated(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fixture)
		want   string // the requests, and the number of log entries
	}{
		"short silence":                {func(f *fixture) { f.Loop.Now.Mono += 10 * core.Second }, "[] 0"},
		"long silence":                 {func(f *fixture) { f.Loop.Now.Mono += 10*core.Second + 1 }, "[2:2] 0"},
		"new epoch":                    {func(f *fixture) { f.base.Log.State.Epoch++ }, "[2:2] 0"},
		"the kept entries are corrupt": {func(f *fixture) { f.r.SetCorrupt(true) }, "[2:1] 1"},
		"the transfer has failed":      {func(f *fixture) { f.m.Disconnected(2) }, "[2:2] 0"},
	} {
		f := newFixture(t, raft, 2, 1, 3)
		f.checkpoint(nil)
		f.Take()
		tt.change(f)
		f.checkpoint(nil)
		logged := len(f.Loop.Out.Log)
		requests, _ := f.fetches()
		equal(t, name, fmt.Sprint(requests, logged), tt.want)
	}
}

func TestReplicaKeepsItsEntriesOnlyIfTheTransferReachesTheCheckpoint(t *testing.T) {
	for index, want := range map[core.Index]core.Index{2: 1, 3: 0} {
		f := newFixture(t, raft, 2, 1, 3)
		f.checkpoint(nil)
		_, request := f.fetches()
		equal(t, "progress", f.m.Progress(), []core.Rebuild{{Stream: f.r.ID, Reached: 2}})
		f.supply(2, request, core.Entry{Index: 2, Epoch: 1, Base: 2, Kind: core.EntryCleaned})
		equal(t, "fetched", fmt.Sprint(f.base.Log.Calls(), f.calls, f.r.CatchingUp(), f.r.Interrupted()), "[Step] [process] false true")
		cp := &core.Checkpoint{Index: index}
		equal(t, "kept, and again", []core.Index{f.m.Installing(f.r, cp), f.m.Installing(f.r, cp)}, []core.Index{want, 0})
		equal(t, "progress afterward", len(f.m.Progress()), 0)
	}
}

func TestCorruptReplicaIsASourceOnlyAsALastResort(t *testing.T) {
	const limit = 30 * core.Second
	for name, tt := range map[string]struct {
		leader     core.NodeID
		corruptFor core.Time // negative: intact
		catchingUp bool
		want       core.Kind
	}{
		"leader": {1, -1, false, core.OK}, "follower": {2, -1, false, core.OK}, "follower that is catching up": {2, -1, true, core.NotLeader},
		"corrupt follower": {2, limit, false, core.Unavailable}, "corrupt leader": {1, limit - 1, false, core.Unavailable},
		"leader that was not repaired in time": {1, limit, false, core.OK},
	} {
		f := newFixture(t, mirror, tt.leader, 3-tt.leader, 3)
		f.r.SetCorrupt(tt.corruptFor >= 0)
		if f.Advance(tt.corruptFor); tt.catchingUp {
			f.checkpoint(nil)
		}
		_ = f.r.Propose(core.Entry{Kind: core.EntryCleaned})
		f.m.Receive(3, &core.Fill{Stream: f.r.ID, ID: 1, From: 1, Through: f.r.Applied, Window: 1 << 20})
		got := shardtest.Sent[*core.Filled](f.Take())[0]
		equal(t, name, fmt.Sprint(got.Kind, len(got.Entries) == 1), fmt.Sprint(tt.want, tt.want == core.OK))
	}
}

func TestSourceReadsFromDiskWhatHasLeftTheTail(t *testing.T) {
	for name, tt := range map[string]struct {
		found   []core.Entry
		err     error
		trimmed bool // a later entry moves to the disk during the read
		want    string
	}{
		"found":           {[]core.Entry{{Index: 1}}, nil, false, fmt.Sprint(core.OK, 1, 2, false)},
		"found too much":  {[]core.Entry{{Index: 2}, {Index: 3}}, nil, false, fmt.Sprint(core.OK, 1, 3, true)},
		"deleted":         {nil, nil, false, fmt.Sprint(core.OK, 0, 3, true)},
		"moved meanwhile": {nil, nil, true, "loads again"},
		"too large":       {nil, &core.Error{Kind: core.TooLarge}, false, fmt.Sprint(core.TooLarge, 0, 0, false)},
		"corrupt":         {nil, errCorrupt, false, fmt.Sprint(core.Unavailable, 0, 0, false)},
	} {
		f := newFixture(t, mirror, 1, 2, 3)
		f.base.Add("c")
		f.base.DropTail()
		f.m.Receive(2, &core.Fill{Stream: f.r.ID, ID: 1, From: 1, Through: f.r.Applied, Window: 1 << 20})
		if f.base.Add("d"); tt.trimmed {
			f.base.DropTail()
		}
		f.Loop.Loaded(f.Take().Loads[0].ID, tt.found, tt.err)
		got := "loads again"
		turn := f.Take()
		if pieces := shardtest.Sent[*core.Filled](turn); len(pieces) > 0 || len(turn.Loads) == 0 {
			m := pieces[0]
			got = fmt.Sprint(m.Kind, len(m.Entries), m.Next, m.Done)
		}
		equal(t, name, fmt.Sprint(got, f.r.Corrupt), fmt.Sprint(tt.want, tt.err == error(errCorrupt)))
	}
}

func TestOnlyTheBacklogOfALaggingFollowerIsPaced(t *testing.T) {
	f := newFixture(t, raft, 1, 2, 3)
	f.base.Log.Followers[1].Lag, f.base.Log.Followers[2].Lag = core.Second-1, core.Second
	data := make([]byte, 16<<10)
	immediate := func(to core.DiskID, committed core.Index) bool {
		f.m.Send(f.r, &core.Replicate{Stream: f.r.ID, Type: core.RepAppend, To: to, Commit: committed, Entries: []core.Entry{{Index: 1, Data: data}, {Index: 2, Data: data}}})
		return len(f.Take().Sends) == 1
	}
	equal(t, "current follower, and uncommitted entries", []bool{immediate(20, 2), immediate(30, 0)}, "[true true]")
	equal(t, "backlog", immediate(30, 1), false)
	f.m.Send(f.r, &core.Replicate{Stream: f.r.ID, Type: core.RepHeartbeat, To: 30})
	equal(t, "the heartbeat", len(f.Take().Sends), 1)
	f.Advance(0)
	equal(t, "the divided append", len(shardtest.Sent[*core.Replicate](f.Take())), 2)
	equal(t, "after the queue has drained", immediate(30, 0), true)
	f = newFixture(t, raft, 1, 2, 3)
	f.base.Log.Followers[1].InSync, f.base.Log.State.Repairing = false, 20
	immediate(20, 2)
	f.Advance(0)
	equal(t, "messages that restore lost entries", len(shardtest.Sent[*core.Replicate](f.Take())), 1)
	equal(t, "backlog, and what follows it", []bool{immediate(20, 2), immediate(20, 0)}, "[false false]")
	f.base.Log.Followers[2].InSync = false
	equal(t, "backlog of another follower, and what follows the first", []bool{immediate(30, 2), immediate(20, 0)}, "[false false]")
	f = newFixture(t, raft, 1, 2, 3)
	f.base.Log.Followers[1].InSync = false
	f.Disconnect(2)
	immediate(20, 2)
	f.Peers.Connect(f.Peers.Get(2), shardtest.Process(2))
	f.Advance(0)
	equal(t, "backlog for an earlier connection", len(f.Take().Sends), 0)
}

func TestPacedRaftProbeIsCutToOnePiece(t *testing.T) {
	for name, tt := range map[string]struct {
		probed    int // index of the follower
		repairing core.DiskID
		size      int // of each of the three entries
		want      string
	}{
		"probe":                   {1, 0, 3 << 10, "[2]"},
		"large entries":           {1, 0, 9 << 10, "[1]"},
		"probe of the other node": {2, 0, 3 << 10, "[2 1]"},
		"lost entries":            {1, 20, 3 << 10, "[3]"},
	} {
		f := newFixture(t, raft, 1, 2, 3)
		log, data := f.base.Log, make([]byte, tt.size)
		log.Followers[1].InSync, log.Followers[tt.probed].Probing, log.State.Repairing = false, true, tt.repairing
		f.m.Send(f.r, &core.Replicate{Stream: f.r.ID, Type: core.RepAppend, To: 20, Commit: 3,
			Entries: []core.Entry{{Index: 1, Data: data}, {Index: 2, Data: data}, {Index: 3, Data: data}}})
		f.Advance(0)
		var entries []int
		for _, m := range shardtest.Sent[*core.Replicate](f.Take()) {
			entries = append(entries, len(m.Entries))
		}
		equal(t, name, entries, tt.want)
	}
}

// The first failure is always retried, because a sole replica then skips the damage. Later ones need a repair.
func TestReadOfCorruptDataIsRetriedOnlyIfThatCanHelp(t *testing.T) {
	for replicas, again := range map[int]bool{1: false, 2: true} {
		f := newFixture(t, core.Mirror(replicas, core.FlushEach), []core.NodeID{1, 2}[:replicas]...)
		r := f.r.Base()
		equal(t, "retries", []bool{f.m.ReadFailed(r, &core.Error{Kind: core.NotExist}), f.m.ReadFailed(r, errCorrupt), f.m.ReadFailed(r, errCorrupt)}, []bool{false, true, again})
		equal(t, "calls, busy and repairing", fmt.Sprint(f.calls, f.m.Tick(f.r), f.r.Replacing()), fmt.Sprint([]string{"wake true"}, again, again))
	}
}

func TestRepairWaitsUntilNothingElseChangesTheReplica(t *testing.T) {
	follower := func(level, inSync bool) func(*fixture) {
		return func(f *fixture) { f.r.StepDown(); f.base.Log.State.Level, f.r.Def.Members[0].InSync = level, inSync }
	}
	for name, change := range map[string]func(*fixture){
		"":                      func(*fixture) {},
		" as a follower":        follower(true, false),
		"follower in sync":      follower(true, true),
		"lagging follower":      follower(false, false),
		"intact":                func(f *fixture) { f.r.SetCorrupt(false) },
		"not registered":        func(f *fixture) { f.Meta.SetMember(false) },
		"catch-up":              func(f *fixture) { f.checkpoint(nil) },
		"checkpoint":            func(f *fixture) { f.r.BeginCheckpoint() },
		"full disk":             func(f *fixture) { f.base.FillDisk() },
		"transfer":              func(f *fixture) { f.r.SetTransfer(&local.Transfer{}) },
		"sealing":               func(f *fixture) { f.r.Sealing = true },
		"sealed":                func(f *fixture) { f.r.Sealed = true },
		"mode change":           func(f *fixture) { f.r.Def.Changing = true },
		"unapplied inheritance": func(f *fixture) { f.r.Inherited = 2 },
	} {
		f := newFixture(t, mirror, 1, 2, 3)
		f.r.SetCorrupt(true)
		change(f)
		f.m.Tick(f.r)
		equal(t, name, f.r.NeedsControlStep(), name == "" || name[0] == ' ')
	}
}

func TestRepairTriesTheLeaderFirstAndPartialReplicasLast(t *testing.T) {
	f := newFixture(t, core.Majority(4), 2, 3, 4, 1)
	f.base.DropTail()
	f.r.SetCorrupt(true)
	f.base.Log.State.Leader, f.r.Def.Partial = 40, []core.DiskID{30}
	var got []string
	for i := range 4 {
		if i == 3 {
			f.Disconnect(2)
		}
		f.m.Tick(f.r)
		requests, _ := f.fetches()
		got = append(got, requests...)
		f.Loop.Now.Mono += core.Hour
	}
	equal(t, "sources", got, "[4:1 2:1 3:1 3:1]")
}

func TestRepairInstallsItsCheckpointAfterAllOtherWrites(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	first := *f.r.Log.Tail().Entry(1)
	f.r.SetCorrupt(true)
	f.m.Tick(f.r)
	f.base.DropTail() // so the repair from the tail begins again
	f.m.Advance(f.r)
	f.m.Tick(f.r)
	_, request := f.fetches()
	f.supply(2, request, first)
	f.base.Add("c")
	f.base.Log.State.Committed++
	f.m.Advance(f.r)
	equal(t, "writes with an unapplied entry", len(f.flush()), 0)
	_ = f.r.Propose(core.Entry{Kind: core.EntryCleaned})
	f.base.Log.State.Committed--
	f.m.Advance(f.r)
	f.m.Advance(f.r)
	w := f.flush()
	equal(t, "the applied tail", fmt.Sprint(len(w), w[0].Fill, w[0].Anew, len(w[0].Entries), f.r.Checkpointing), "1 true false 1 true")
	f.m.Advance(f.r)
	w = f.flush()
	equal(t, "the checkpoint", fmt.Sprint(w[0].Install.Index, w[0].Entries[0].Index, f.r.Corrupt, f.r.Replacing()), "2 3 false false")
}

func TestMetadataIsRepairedWithACheckpointAlone(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	r := &rebuild.Replica{Replica: f.Metadata.Replica}
	f.Metadata.Add("m")
	f.Metadata.DropTail()
	f.Metadata.Add("m")
	r.SetCorrupt(true)
	f.m.Tick(r)
	f.m.Advance(r)
	w := f.Take().Writes
	equal(t, "writes", fmt.Sprint(len(w), w[0].Install.Index), "1 2")
}

func TestCanceledRepairAllowsCheckpointsAgain(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	f.r.SetCorrupt(true)
	f.m.Tick(f.r)
	f.m.Advance(f.r)
	equal(t, "starts a new log", f.Take().Writes[0].Anew, true)
	f.m.Cancel(f.r)
	f.m.Advance(f.r)
	equal(t, "checkpointing, repairing and writes", fmt.Sprint(f.r.Checkpointing, f.r.Replacing(), len(f.Take().Writes)), "false false 0")
}

// partial returns a follower that lacks the uploaded first entry, which it also returns, and has asked its peers.
func partial(t *testing.T) (*fixture, core.Entry, []shardtest.Request[core.SurveyAsk]) {
	f := newFixture(t, mirror, 2, 3, 1)
	first := *f.r.Log.Tail().Entry(1)
	f.base.DropTail()
	f.base.Upload(2, 0)
	f.r.SetStart(2)
	equal(t, "lacking and busy", fmt.Sprint(f.m.LacksLocalRecords(f.r.Base()), f.m.Tick(f.r), f.m.Tick(f.r), f.r.SurveyedStart()), "true true true 2")
	return f, first, shardtest.Requests[core.SurveyAsk](f.Node)
}

func TestBackfillFetchesFromThePeerWithTheMostRecords(t *testing.T) {
	f, first, surveys := partial(t)
	surveys[0].Reply(&core.Survey{LocalStart: 1})
	surveys[1].Reply(&core.Survey{})
	f.m.ProposeMarks()
	f.m.ProposeMarks()
	requests, request := f.fetches()
	equal(t, "marks and requests", fmt.Sprint(f.Commit(nil), requests, f.r.NeedsControlStep()), "1 [3:1] false")
	f.supply(3, request, first)
	for range 2 {
		f.m.Advance(f.r)
		f.flush()
	}
	f.r.Def.Partial = []core.DiskID{10}
	equal(t, "start and busy", fmt.Sprint(f.r.Start, f.m.Tick(f.r)), "0 true")
	f.m.ProposeMarks()
	equal(t, "mark removed", f.Commands[0].Data, catalog.MarkPartial(catalog.PartialChanges{By: f.Self, Complete: []core.StreamID{f.r.ID}}))
}

func TestReplicaIsCompleteIfNoCompletePeerHasMore(t *testing.T) {
	for _, answersPartial := range []bool{true, false} {
		f, _, surveys := partial(t)
		if answersPartial {
			f.r.Def.Partial = []core.DiskID{20}
		}
		surveys[0].Reply(&core.Survey{LocalStart: 2})
		surveys[1].Refuse(core.Unknown)
		equal(t, "still lacks records", f.m.Tick(f.r), answersPartial)
		equal(t, "early surveys", len(f.Take().Sends), 0)
	}
}

func TestBackfillGivesWayIfTheDiskIsTooFull(t *testing.T) {
	f, _, surveys := partial(t)
	f.Peers.Own().Stats.Free = 1 << 40
	surveys[0].Reply(&core.Survey{})
	surveys[1].Reply(&core.Survey{})
	f.fetches()
	f.Peers.Own().Stats.Free = 1
	f.m.Tick(f.r)
	turn := f.Take()
	equal(t, "canceled", fmt.Sprint(f.r.Replacing(), turn.Writes[0].Anew, len(turn.Log), f.m.Progress()[0].Lacking > 0), "false true 1 true")
}
