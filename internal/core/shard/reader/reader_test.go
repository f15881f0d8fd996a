package reader_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/reader"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/step"
)

var (
	equal      = shardtest.Equal
	mirror     = core.Mirror(3, core.FlushEach)
	errCorrupt = &core.Error{Kind: core.Unavailable}
)

// fixture is a node with one replica that has two batches of two records. It implements reader.Repairer.
type fixture struct {
	*shardtest.Node
	d, other reader.Reader // other owns the streams that add creates later
	table    shardtest.Table[reader.Replica]
	base     *shardtest.Replica
	r        *reader.Replica
	stored   []core.Entry
	got      []core.ReadAnswer
	repairs  bool
}

func (f *fixture) ReadFailed(r *local.Replica, _ error) bool { r.SetCorrupt(true); return f.repairs }
func (f *fixture) LacksLocalRecords(*local.Replica) bool     { return true }

func newFixture(t *testing.T, p core.Policy, at ...core.NodeID) *fixture {
	f := &fixture{Node: shardtest.NewNode(t, 3)}
	owner := func(id core.StreamID) *reader.Reader {
		return map[bool]*reader.Reader{true: &f.d, false: &f.other}[id == f.r.ID]
	}
	f.d, f.other = reader.New(f.Env, &f.table, f, owner), reader.New(f.Env, &f.table, f, owner)
	f.base, f.r = f.add(p, at...)
	for range 2 {
		f.stored = append(f.stored, f.base.Add("a", "b"))
		f.Advance(core.Millisecond)
	}
	return f
}

func (f *fixture) add(p core.Policy, at ...core.NodeID) (*shardtest.Replica, *reader.Replica) {
	r := f.Follower(core.Definition{Policy: p}, at...)
	if at[0] == 1 {
		r.Elect()
	}
	return r, f.table.Add(r.ID, &reader.Replica{Replica: r.Replica})
}

// read starts a read, by default of the first stream, and returns its result so far.
func (f *fixture) read(r core.Read, parts ...core.ReadPart) string {
	for _, p := range parts {
		p.Stream, p.BytesMax = cmp.Or(p.Stream, f.r.ID), cmp.Or(p.BytesMax, 1<<20)
		r.Parts = append(r.Parts, p)
	}
	f.got = nil
	f.d.Read(&r, func(results []core.ReadAnswer) { f.got = append(f.got, results...) })
	return f.result()
}

// result returns the number of batches or the error of each part. It is empty while the read is waiting.
func (f *fixture) result() string {
	var all []string
	for _, a := range f.got {
		switch {
		case a.Remote != nil:
			all = append(all, "remote")
		case a.Err != nil:
			all = append(all, core.KindOf(a.Err).String())
		case a.Diverging != nil:
			all = append(all, "diverging")
		default:
			all = append(all, fmt.Sprint(len(a.Batches)))
		}
	}
	return strings.Join(all, ",")
}

func (f *fixture) loaded(found []core.Entry, err error) string {
	f.Loop.Loaded(f.Take().Loads[0].ID, found, err)
	return f.result()
}

type part = core.ReadPart

func TestReadReturnsCommittedBatchesWithinItsLimits(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	size := len(f.stored[0].Data)
	_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(-1, 0, 1, "c")})
	for want, parts := range map[any][]part{
		2: {{}, {From: 1}, {IfEpoch: 1}, {LastEpoch: 1}}, 1: {{From: 2}, {BytesMax: 1}, {BytesMax: 2*size - 1}}, 0: {{From: 4}, {From: 5}},
		core.OutOfRange: {{From: 6}, {From: -1}}, core.Unavailable: {{IfEpoch: 2}}, "diverging": {{LastEpoch: 2}, {LastEpoch: 1, From: 6}}, core.NotExist: {{Stream: 99}},
	} {
		for _, p := range parts {
			equal(t, fmt.Sprintf("%+v", p), f.read(core.Read{}, p), want)
		}
	}
	equal(t, "limit of the whole read", f.read(core.Read{BytesMax: size, Identify: true}, part{}, part{}), "1,0")
	equal(t, "entries and offsets", fmt.Sprint(f.got[0].Entries, f.got[0].Committed, f.got[0].Leader), "[{1 1}] 4 1")
	f.r.Epoch = 3
	equal(t, "older epoch", f.read(core.Read{}, part{IfEpoch: 2}), core.Fenced)
	f.LoseLease()
	equal(t, "beyond the end without a lease", f.read(core.Read{}, part{From: 6}), core.NotLeader)
}

func TestLongPollEndsWithEnoughBytesItsTimeoutOrTheLeadership(t *testing.T) {
	for name, tt := range map[string]struct {
		then func(*fixture)
		want any
	}{
		"too little":   {func(f *fixture) { f.base.Add("a", "b"); f.d.Wake(f.r); f.Advance(core.Second - 1) }, ""},
		"enough":       {func(f *fixture) { f.base.Add("a", "b"); f.d.Wake(f.r); f.base.Add("a", "b"); f.d.Wake(f.r) }, 2},
		"timeout":      {func(f *fixture) { f.base.Add("a", "b"); f.Advance(core.Second) }, 1},
		"stepped down": {func(f *fixture) { f.d.Wake(f.r); f.r.StepDown(); f.d.Wake(f.r); f.Advance(core.Second) }, core.NotLeader},
		"dropped":      {func(f *fixture) { f.r.StepDown(); f.d.Dropped(f.r) }, core.NotLeader},
	} {
		f := newFixture(t, mirror, 1, 2, 3)
		f.read(core.Read{BytesMin: 2 * len(f.stored[0].Data), Wait: core.Second}, part{From: 4})
		tt.then(f)
		equal(t, name, f.result(), tt.want)
	}
}

func TestFollowerForwardsReadsThatItMustNotAnswer(t *testing.T) {
	demote := func(h core.Health) func(*fixture) {
		return func(f *fixture) { f.Report(1, h); f.Peers.CheckOwnVerdict() }
	}
	for name, tt := range map[string]struct {
		anyReplica bool
		change     func(*fixture)
		want       core.NodeID // 0: it answers
	}{
		"leader only": {false, func(*fixture) {}, 2},
		"any replica": {true, demote(core.Health{Penalty: 1}), 0},
		"demoted":     {true, demote(core.Health{Penalty: 1, Demoted: true}), 2},
		"all demoted": {true, func(f *fixture) {
			demote(core.Health{Penalty: 1, Demoted: true})(f)
			f.Disconnect(3)
			f.Report(2, core.Health{Demoted: true})
		}, 0},
		"cut off from leader":  {true, func(f *fixture) { f.Disconnect(2); demote(core.Health{Penalty: 1, Unreachable: []core.NodeID{2}})(f) }, 3},
		"lacks uploaded start": {true, func(f *fixture) { f.r.Def.Keep.Tier.Upload = true; f.r.SetStart(2) }, 2},
		"partial":              {true, func(f *fixture) { f.base.Upload(4, 0); f.r.SetStart(2); f.r.Def.Partial = []core.DiskID{10} }, 2},
		"released":             {true, func(f *fixture) { f.base.Upload(4, 2); f.r.SetStart(2); f.r.Def.Partial = []core.DiskID{10} }, 0},
	} {
		f := newFixture(t, mirror, 2, 1, 3)
		tt.change(f)
		if f.read(core.Read{Copy: tt.anyReplica}, part{}); tt.want != 0 {
			r := shardtest.Only[core.Read](f.Node)
			equal(t, name, fmt.Sprint(r.To, r.Body.Here), fmt.Sprint(tt.want, true))
			r.Reply(&core.ReadDone{Parts: make([]core.ReadAnswer, 1)})
		}
		equal(t, name+": answered", len(f.got), 1)
	}
}

func TestForwardedReadIsRetriedUntilItsDeadline(t *testing.T) {
	f := newFixture(t, core.Pair(2, 1, core.FlushEach), 2, 1)
	f.read(core.Read{Wait: core.Second}, part{})
	shardtest.Only[core.Read](f.Node).Reply(&core.ReadDone{Parts: []core.ReadAnswer{{Err: &core.Error{Kind: core.NotLeader}}}})
	f.Advance(rpc.RetryDelay)
	r := shardtest.Only[core.Read](f.Node)
	equal(t, "remaining wait", r.Body.Wait, core.Second-rpc.RetryDelay)
	f.Disconnect(2)
	r.Refuse(core.Unknown)
	f.Advance(rpc.Timeout - rpc.RetryDelay - 1)
	equal(t, "before the deadline", f.result(), "")
	f.Advance(1)
	equal(t, "after it", f.result(), core.NotLeader)
	equal(t, "failing fast while the master may return", f.read(core.Read{FailFast: true}, part{}), "")
	f.r.Def.Leader = 0
	equal(t, "failing fast without a master", f.read(core.Read{FailFast: true}, part{}), core.NoLeader)
	_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(-1, 0, 1, "c")})
	equal(t, "the follower serves all that it has", f.read(core.Read{Copy: true}, part{}), 3)
}

func TestForwardedReadOutlastsASilenceOnlyIfNoOtherNodeCanAnswer(t *testing.T) {
	for name, tt := range map[string]struct {
		read core.Read
		then func(*fixture)
		kept bool
	}{
		"same leader":  {core.Read{}, func(*fixture) {}, true},
		"new leader":   {core.Read{}, func(f *fixture) { f.r.Def.Leader = 3 }, false},
		"deadline":     {core.Read{}, func(f *fixture) { f.Advance(rpc.Timeout) }, false},
		"failing fast": {core.Read{FailFast: true}, func(*fixture) {}, false},
	} {
		f := newFixture(t, mirror, 2, 1, 3)
		f.read(tt.read, part{})
		first := shardtest.Only[core.Read](f.Node)
		f.Disconnect(2)
		f.RPC.Abort(2, false)
		f.Advance(core.Second)
		tt.then(f)
		f.Advance(rpc.RetryDelay)
		first.Reply(&core.ReadDone{Parts: []core.ReadAnswer{{Batches: [][]byte{f.stored[0].Data}}}})
		equal(t, name+": the late response is used", f.result() == "1", tt.kept)
	}
}

func TestDemotedNodeReleasesItsReaders(t *testing.T) {
	f := newFixture(t, mirror, 2, 1, 3)
	f.read(core.Read{Copy: true, BytesMin: 1, Wait: core.Minute}, part{From: 4})
	f.d.Release()
	equal(t, "healthy", f.result(), "")
	f.Report(1, core.Health{Penalty: 1, Demoted: true})
	f.Peers.CheckOwnVerdict()
	f.d.Release()
	equal(t, "demoted", f.result(), 0)
	f.base.DropTail()
	f.d.Serve(step.Caller{Node: 3, Process: 3}, &core.Read{Copy: true, Parts: []part{{Stream: f.r.ID, BytesMax: 1}}})
	f.d.RedirectLoads()
	equal(t, "responses while the disk works", len(f.Take().Sends), 0)
	f.Peers.Own().Disk = core.DiskStalled
	f.d.RedirectLoads()
	equal(t, "stalled", core.KindOf(shardtest.Sent[*core.Response](f.Take())[0].Body.(*core.ReadDone).Parts[0].Err), core.NotLeader)
}

func TestOlderRecordsAreLoadedFromTheDisk(t *testing.T) {
	f := newFixture(t, core.Single(core.FlushEach), 1)
	f.base.DropTail()
	f.base.Add("c")
	f.read(core.Read{}, part{From: 2})
	equal(t, "found", f.loaded(f.stored, nil), 1)
	f.read(core.Read{}, part{})
	equal(t, "compacted away", f.loaded(nil, nil), 1)
	f.read(core.Read{Stable: true}, part{})
	f.r.Forgotten++
	equal(t, "aborted transactions were forgotten", f.loaded(f.stored, nil), "")
	f.Advance(core.Second)
	equal(t, "second attempt", f.loaded(f.stored, nil), 2)
	f.read(core.Read{}, part{}, part{From: 4})
	equal(t, "large first batch", f.loaded(nil, &core.Error{Kind: core.TooLarge}), "")
	equal(t, "without a limit", fmt.Sprint(f.Loop.Out.Loads[0].FirstMax), 0)
	equal(t, "loaded alone", f.loaded(f.stored[:1], nil), "1,1")
	f.repairs = true
	f.read(core.Read{}, part{})
	equal(t, "corrupt", f.loaded(nil, errCorrupt), "")
	f.Advance(3 * core.Second)
	equal(t, "skips the damage", f.Loop.Out.Loads[0].Past, true)
	equal(t, "corrupt for too long", f.loaded(nil, errCorrupt), core.Unavailable)
	f.base.Upload(4, 2)
	equal(t, "released", f.read(core.Read{}, part{From: 1}), "remote")
	f.read(core.Read{}, part{From: 2})
	equal(t, "corrupt, but uploaded", f.loaded(nil, errCorrupt), "remote")
}

func TestReadAcrossShardsEndsWhenAllTogetherHaveEnough(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	second, r := f.add(mirror, 1, 2, 3)
	size := len(f.stored[0].Data)
	equal(t, "waiting", f.read(core.Read{BytesMin: 3 * size, Wait: core.Second}, part{From: 4}, part{Stream: r.ID}), "")
	for _, want := range []string{"", "", "0,3"} {
		second.Add("a", "b")
		f.other.Wake(r)
		equal(t, "after a batch", f.result(), want)
	}
	f.read(core.Read{BytesMin: size + 1, Wait: core.Second}, part{From: 2}, part{Stream: r.ID, From: 6})
	f.Advance(core.Second - 1)
	equal(t, "before the timeout", f.result(), "")
	f.Advance(1)
	equal(t, "timeout", f.result(), "1,0")
	equal(t, "error", f.read(core.Read{BytesMin: 1 << 19, Wait: core.Second}, part{}, part{Stream: 99}), "2,"+core.NotExist.String())
	equal(t, "limit within the second part", f.read(core.Read{BytesMax: 4 * size}, part{}, part{Stream: r.ID}), "2,2")
	equal(t, "each part has at least one batch", f.read(core.Read{BytesMax: 2 * size}, part{}, part{Stream: r.ID}), "1,1")
	equal(t, "limit within the first batch", f.read(core.Read{BytesMax: 1}, part{}, part{Stream: r.ID}), "1,0")
	equal(t, "limit at the end of the first batch", f.read(core.Read{BytesMax: size}, part{}, part{Stream: r.ID}), "1,0")
}

func TestFindLooksUpOffsetsOnTheLeader(t *testing.T) {
	f, got := newFixture(t, mirror, 1, 2, 3), ""
	find := func(x core.Find) string {
		x.Stream, got = f.r.ID, ""
		f.d.Find(&x, func(found core.Found, err error) {
			got = fmt.Sprint(found.Offset, found.Remote != nil, core.KindOf(err))
		})
		return got
	}
	const first = 100_000 // the timestamp of the first batch
	for x, want := range map[core.Find]core.Offset{
		{Kind: core.FindStart}: 0, {Kind: core.FindEnd}: 4, {Kind: core.FindStable}: 4, {Kind: core.FindUploadedEnd}: -1, {Kind: core.FindEpochEnd, Epoch: 1}: 4,
		{Kind: core.FindLastest}: 2, {Kind: core.FindStamp, Stamp: first + 1}: 2, {Kind: core.FindStamp, Stamp: first + 2}: -1,
	} {
		equal(t, fmt.Sprintf("%+v", x), find(x), fmt.Sprint(want, false, core.OK))
	}
	equal(t, "newer epoch", find(core.Find{IfEpoch: 2}), fmt.Sprint(-1, false, core.Unavailable))
	f.base.DropTail()
	find(core.Find{Kind: core.FindLastest})
	f.loaded(f.stored[:1], nil)
	f.loaded(f.stored[1:], nil)
	equal(t, "latest on the disk", got, "2 false ok")
	find(core.Find{Kind: core.FindStamp, Stamp: first})
	f.loaded(nil, errCorrupt)
	equal(t, "corrupt", got, fmt.Sprint(0, false, core.Unavailable))
	f.base.Upload(4, 2)
	find(core.Find{Kind: core.FindStamp, Stamp: first})
	f.loaded(f.stored[1:], nil)
	equal(t, "on the disk and in an object", got, "2 true ok")
	equal(t, "tiered", []string{find(core.Find{Kind: core.FindLocalStart}), find(core.Find{Kind: core.FindUploadedEnd})}, "[2 false ok 4 false ok]")
	f.LoseLease()
	equal(t, "without a lease", []string{find(core.Find{Kind: core.FindStart}), find(core.Find{Kind: core.FindEnd})}, "[0 false ok ]")
}

func TestFollowerServesItsWholeLogOnlyWhileItsMasterIsDown(t *testing.T) {
	add := func(f *fixture, kind core.EntryKind, count int32) {
		_ = f.r.Propose(core.Entry{Kind: kind, Count: count, Data: transactional()})
	}
	for name, tt := range map[string]struct {
		change func(*fixture)
		want   string
	}{
		"master is down":     {func(*fixture) {}, "5 5"},
		"in a transaction":   {func(f *fixture) { add(f, core.EntryBatch, 1) }, "6 5"},
		"after a checkpoint": {func(f *fixture) { f.base.DropTail() }, "5 5"},
		"control entry that resembles a transaction": {func(f *fixture) {
			add(f, core.EntryQueue, 0)
			_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(7, 1, 1, "d")})
		}, "6 6"},
		"in a committed transaction": {func(f *fixture) { add(f, core.EntryBatch, 1); f.base.Commit(); add(f, core.EntryBatch, 1) }, "6 5"},
		"master is up":               {func(f *fixture) { f.r.Def.Leader = 2 }, "4 4"},
		"mode change":                {func(f *fixture) { f.r.Def.Changing = true }, "4 4"},
		"Raft":                       {func(f *fixture) { f.r.Raft = true }, "4 4"},
		"automatic failover":         {func(f *fixture) { f.r.Def.Policy.Election = core.ElectInSync }, "4 4"},
	} {
		f := newFixture(t, core.Pair(2, 1, core.FlushEach), 2, 1)
		_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(7, 0, 1, "c")})
		f.r.Def.Leader = 0
		tt.change(f)
		f.read(core.Read{Copy: true}, part{From: 4})
		equal(t, name, fmt.Sprint(f.got[0].Committed, f.got[0].Stable), tt.want)
	}
}

func TestOnlyALeaderWithoutItsLeaseDoubtsTheEndOfItsLog(t *testing.T) {
	f, follower := newFixture(t, mirror, 1, 2, 3), newFixture(t, mirror, 2, 1, 3)
	f.LoseLease()
	follower.LoseLease()
	equal(t, "at the end", f.read(core.Read{}, part{From: 4}), "0")
	equal(t, "on a follower", follower.read(core.Read{Copy: true}, part{From: 5}), core.OutOfRange)
	equal(t, "at the end of an epoch", f.read(core.Read{}, part{From: 4, LastEpoch: 1}), "0")
}

func TestReadWithoutALeaderPrefersAHealthyReplica(t *testing.T) {
	for demoted, want := range map[core.NodeID]core.NodeID{2: 3, 3: 2} {
		f := newFixture(t, mirror, 1, 2, 3)
		def := f.Define(core.Definition{Policy: core.Mirror(2, core.FlushEach)}, 2, 3)
		def.Leader = 0
		f.Report(demoted, core.Health{Demoted: true})
		equal(t, "only from a leader", fmt.Sprint(f.read(core.Read{FailFast: true}, part{Stream: def.ID}), len(f.Take().Sends)), "0")
		f.read(core.Read{Copy: true}, part{Stream: def.ID})
		equal(t, "asked", shardtest.Only[core.Read](f.Node).To, want)
		f.Disconnect(want)
		f.read(core.Read{Copy: true}, part{Stream: def.ID})
		equal(t, "asked as a last resort", shardtest.Only[core.Read](f.Node).To, demoted)
	}
}

func TestDegradedNodeReleasesOnlyTheReadsOfItsFollowers(t *testing.T) {
	for leader, want := range map[core.NodeID]string{1: "", 2: "0"} {
		f := newFixture(t, core.Mirror(2, core.FlushEach), leader, 3-leader)
		f.read(core.Read{Copy: true, BytesMin: 1, Wait: core.Second}, part{From: 4})
		f.Peers.Verdict.Demoted = true
		f.d.Release()
		equal(t, "without a penalty", f.result(), "")
		f.Peers.Verdict.Penalty = 1
		f.d.Release()
		f.d.Release()
		f.Advance(core.Second - 1)
		equal(t, "with a penalty", f.result(), want)
		f.Advance(1)
		equal(t, "answered once", f.result(), "0")
	}
}

func TestWaitingReadIsAnsweredWhenItsLeaderStepsDown(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	f.read(core.Read{BytesMin: 1, Wait: core.Second}, part{From: 4})
	f.d.Wake(f.r)
	f.r.StepDown()
	f.d.Wake(f.r)
	equal(t, "answered", f.result() != "", true)
}

func TestLimitsOfAReadAreInclusive(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	size := len(f.stored[0].Data)
	equal(t, "minimum", f.read(core.Read{BytesMin: size, Wait: core.Second}, part{From: 2}), "1")
	equal(t, "minimum that the next batch would exceed", f.read(core.Read{BytesMin: size + 1, Wait: core.Second}, part{BytesMax: size + 1}), "1")
	f.base.DropTail()
	for limit, want := range map[int]string{2 * size: "2", 2*size - 1: "1"} {
		f.read(core.Read{}, part{BytesMax: limit})
		equal(t, "limit on the first batch", f.Loop.Out.Loads[0].FirstMax, readmem.SmallBytes)
		equal(t, "maximum", f.loaded(f.stored, nil), want)
	}
	f.read(core.Read{}, part{})
	f.loaded(nil, &core.Error{Kind: core.TooLarge})
	equal(t, "too large without a limit", f.loaded(nil, &core.Error{Kind: core.TooLarge}), core.Unavailable)
}

func TestReadSkipsControlEntriesAfterRecordsThatTheDiskNoLongerHas(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	f.base.DropTail()
	_ = f.r.Propose(core.Entry{Kind: core.EntryQueue, Data: make([]byte, 100)}, core.Entry{Kind: core.EntryQueue, Data: make([]byte, 100)})
	f.base.Add("c")
	f.base.Add("d")
	f.read(core.Read{Identify: true}, part{BytesMax: 1})
	equal(t, "skips damage", f.Loop.Out.Loads[0].Past, false)
	f.loaded(nil, nil)
	equal(t, "entries", f.got[0].Entries, "[{5 1}]")
}

func TestFollowerThatMayLackAnObjectAsksItsLeader(t *testing.T) {
	f := newFixture(t, mirror, 2, 1, 3)
	f.r.Def.Keep.Tier.Upload = true
	f.r.SetStart(2)
	for from, want := range map[core.Offset]string{-1: core.OutOfRange.String(), 0: "", 2: "1"} {
		equal(t, fmt.Sprint("from ", from), f.read(core.Read{Copy: true}, part{From: from}), want)
	}
}

func TestShardsLoadOnlyTheirShareOfARead(t *testing.T) {
	f := newFixture(t, mirror, 1, 2, 3)
	second, r := f.add(mirror, 1, 2, 3)
	second.Add("a")
	f.base.DropTail()
	second.DropTail()
	f.read(core.Read{BytesMax: 2000}, part{BytesMax: 1000}, part{BytesMax: 1000}, part{BytesMax: 1000}, part{Stream: r.ID, BytesMax: 1000})
	var limits []int
	for _, l := range f.Take().Loads {
		limits = append(limits, l.BytesMax)
	}
	equal(t, "limits", limits, "[1000 500 1000]")
}

func TestReadAcrossShardsEndsWhenOneHasUsedHalfOfItsShare(t *testing.T) {
	for slack, want := range []string{"", "1,0,0"} {
		f := newFixture(t, mirror, 1, 2, 3)
		_, r := f.add(mirror, 1, 2, 3)
		share := 2*len(f.stored[0].Data) - slack
		got := f.read(core.Read{BytesMin: share + 20, BytesMax: share * 3 / 2, Wait: core.Second},
			part{From: 2, BytesMax: share}, part{From: 4, BytesMax: share}, part{Stream: r.ID, BytesMax: share})
		equal(t, "result", got, want)
	}
}
