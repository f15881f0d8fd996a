package retention_test

import (
	"cmp"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/record"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/retention"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

type fixture struct {
	*shardtest.Node
	m       retention.Manager
	base    *shardtest.Replica
	r       *retention.Replica
	results []string
}

func newFixture(t *testing.T, keep core.Keep) *fixture {
	f, table := &fixture{Node: shardtest.NewNode(t, 3)}, &shardtest.Table[retention.Replica]{}
	f.base = f.Leader(core.Definition{Policy: core.Mirror(2, core.FlushEach), Keep: keep}, 1, 2)
	f.r = table.Add(f.base.ID, &retention.Replica{Replica: f.base.Replica})
	f.m = retention.Manager{Env: f.Env, Replicas: table, Survey: func(_ *core.SurveyAsk, done func(core.Survey, error)) {
		done(core.Survey{LocalStart: f.r.LocalStart()}, nil)
	}}
	f.base.Add("a", "b", "c", "d")
	return f
}

// commit commits the log, and returns the results since the last call.
func (f *fixture) commit() (results []string) {
	f.base.Commit()
	f.r.AnswerCommitWaits()
	results, f.results = f.results, nil
	return results
}

func (f *fixture) trim(t core.Trim) {
	t.Stream = f.r.ID
	f.m.Trim(&t, func(start core.Offset, err error) { f.results = append(f.results, fmt.Sprint(start, core.KindOf(err))) })
}

func (f *fixture) update(u *core.ManifestUpdate, trim core.Offset) {
	f.m.UpdateManifest(&core.TierRequest{Stream: f.r.ID, Update: u, Trim: trim}, func(_ *core.TierFigures, err error) {
		f.results = append(f.results, fmt.Sprint(f.r.FirstOffset(), core.KindOf(err)))
	})
}

func result(start core.Offset, kind core.Kind) []string { return []string{fmt.Sprint(start, kind)} }

func (f *fixture) pause() {
	f.Apply(catalog.Put(f.Self, []core.Change{{Key: "pause", Value: []byte{1}}}))
}

func TestTrimIsAnsweredOnceItIsCommitted(t *testing.T) {
	f := newFixture(t, core.Keep{})
	for _, tt := range []struct {
		trim core.Trim
		want []string
	}{
		{core.Trim{Before: 5}, result(0, core.OutOfRange)}, {core.Trim{Before: -2}, result(0, core.OutOfRange)}, {core.Trim{}, result(0, core.OK)},
		{core.Trim{Before: 2}, result(2, core.OK)}, {core.Trim{Before: 2}, result(2, core.OK)},
		{core.Trim{Before: 3, Copied: true}, result(2, core.NotWritable)}, {core.Trim{Before: -1}, result(4, core.OK)},
	} {
		f.trim(tt.trim)
		equal(t, fmt.Sprint(tt.trim), f.commit(), tt.want)
	}
	equal(t, "entries", f.r.Applied, 3)
	f.pause()
	f.trim(core.Trim{})
	equal(t, "paused", f.commit(), result(4, core.Unavailable))
}

func TestTrimIsRetriedUntilALeaderAppendsIt(t *testing.T) {
	f := newFixture(t, core.Keep{})
	f.base.Log.Refusal = &core.Error{}
	f.trim(core.Trim{Before: 1})
	f.base.Log.Refusal, f.r.Sealing = nil, true
	f.Advance(core.Second)
	equal(t, "while sealing", f.commit(), "[]")
	f.r.Sealing = false
	f.Advance(core.Second)
	f.r.FailCommitWaits()
	equal(t, "after losing the leadership", f.commit(), result(-1, core.Unknown))
}

func TestOnlyALeaderReplicatesTheExpiryOfItsDisk(t *testing.T) {
	f := newFixture(t, core.Keep{})
	for _, start := range []core.Offset{5, 0, 2, 2} {
		f.m.Expired(f.r.ID, start)
	}
	f.r.StepDown()
	f.Marked()
	f.m.Expired(f.r.ID, 2)
	equal(t, "marked without a change", f.Marked(), false)
	f.m.Expired(f.r.ID, 4)
	equal(t, "marked", f.Marked(), true)
	f.m.Expired(99, 1)
	equal(t, "start and entries", fmt.Sprint(f.r.Start, f.r.Log.Tail().Last()), "4 2")
}

func TestManifestUpdateMustFitTheLog(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fixture, *core.ManifestUpdate)
		want   core.Kind
	}{
		"valid":             {func(*fixture, *core.ManifestUpdate) {}, core.OK},
		"another directory": {func(_ *fixture, u *core.ManifestUpdate) { u.Directory = "e" }, core.Conflict},
		"oldest upload":     {func(_ *fixture, u *core.ManifestUpdate) { u.Object.Created -= 3_600_000 }, core.OK},
		"too old":           {func(_ *fixture, u *core.ManifestUpdate) { u.Object.Created -= 3_600_001 }, core.Conflict},
		"unapplied entries": {func(_ *fixture, u *core.ManifestUpdate) { u.LastIndex++ }, core.Conflict},
		"replaced entries":  {func(_ *fixture, u *core.ManifestUpdate) { u.LastEpoch++ }, core.Conflict},
		"compacted":         {func(f *fixture, _ *core.ManifestUpdate) { f.r.Def.Keep.Compact = true }, core.Conflict},
		"trimmed meanwhile": {func(f *fixture, _ *core.ManifestUpdate) { f.r.SetStart(1) }, core.Conflict},
		"fenced":            {func(f *fixture, _ *core.ManifestUpdate) { f.r.Role = core.RoleFenced }, core.NotWritable},
		"paused":            {func(f *fixture, _ *core.ManifestUpdate) { f.pause() }, core.Unavailable},
		"no lease":          {func(f *fixture, _ *core.ManifestUpdate) { f.LoseLease() }, core.Unavailable},
		"during a transfer": {func(f *fixture, _ *core.ManifestUpdate) { f.r.SetTransfer(&local.Transfer{}) }, core.Unavailable},
		"follower":          {func(f *fixture, _ *core.ManifestUpdate) { f.r.StepDown() }, core.NotLeader},
	} {
		f := newFixture(t, core.Keep{})
		equal(t, "tiered before", f.r.Polled(&core.TierPoll{}), false)
		f.update(&core.ManifestUpdate{Op: core.ManifestOpen, Directory: "d"}, 0)
		f.commit()
		equal(t, "tiered", f.r.Polled(&core.TierPoll{}), true)
		u := &core.ManifestUpdate{Op: core.ManifestAdd, Directory: "d", LastIndex: 2, LastEpoch: 1,
			Object: &core.TierObject{ID: 1, Next: 4, Bytes: 9, Created: f.Loop.Now.Wall}}
		tt.change(f, u)
		f.update(u, 0)
		if core.LeaderUnavailable(&core.Error{Kind: tt.want}) {
			f.Advance(5*core.Second - 1)
			equal(t, name+" is retried", f.results, "[]")
			f.Advance(1)
		}
		equal(t, name, f.commit(), result(f.r.Start, tt.want))
		equal(t, name+": objects", f.r.Memory.Manifest().HasObjects(), tt.want == core.OK)
	}
}

func TestObjectsAreDiscardedOnlyIfAllReplicasHaveTheSameRecords(t *testing.T) {
	f := newFixture(t, core.Keep{})
	f.base.Upload(4, 2)
	discard := func(localStart core.Offset) []string {
		f.update(&core.ManifestUpdate{Op: core.ManifestDiscard, Directory: "d"}, 0)
		if r := shardtest.Only[core.SurveyAsk](f.Node); localStart < 0 {
			r.Refuse(core.Unknown)
		} else {
			r.Reply(&core.Survey{LocalStart: localStart})
		}
		return f.commit()
	}
	equal(t, "not allowed", discard(2), result(0, core.Conflict))
	f.r.Def.Keep.Tier.Discard = true
	equal(t, "no response", discard(-1), result(0, core.Unavailable))
	equal(t, "a replica lacks records", discard(3), result(0, core.Unavailable))
	equal(t, "all have them", discard(2), result(2, core.OK))
	f.update(&core.ManifestUpdate{Op: core.ManifestOpen, Directory: "e"}, 5)
	equal(t, "trim beyond the end", f.commit(), result(2, core.Conflict))
	f.update(nil, 4)
	equal(t, "trim", f.commit(), result(4, core.OK))
}

func TestCompactedOffsetIsZeroWhileTheLogMayBeReplaced(t *testing.T) {
	for name, change := range map[string]func(*shardtest.Replica){
		"":            func(*shardtest.Replica) {},
		"corrupt":     func(r *shardtest.Replica) { r.SetCorrupt(true) },
		"catching up": func(r *shardtest.Replica) { r.IsCatchingUp = true },
		"full":        (*shardtest.Replica).FillDisk,
		"checkpoint":  (*shardtest.Replica).DropTail,
		"dropped":     func(r *shardtest.Replica) { r.Drop() },
	} {
		f, got := newFixture(t, core.Keep{Compact: true}), core.Offset(-1)
		f.m.ForgetAborted(f.r)
		f.m.Compacted(f.r, func(o core.Offset) { got = o })
		loads := f.Take().Loads
		change(f.base)
		f.Loop.Loaded(loads[0].ID, []core.Entry{{Base: 3}}, nil)
		equal(t, name, fmt.Sprint(len(loads), got), fmt.Sprint(1, map[bool]int{true: 3}[name == ""]))
		got = -1
		f.m.Compacted(f.r, func(o core.Offset) { got = o })
		for _, l := range f.Take().Loads {
			f.Loop.Loaded(l.ID, []core.Entry{{Base: 3}}, &core.Error{})
		}
		equal(t, name+", or the load has failed", got, 0)
	}
}

// abort commits a number of aborted transactions.
func (f *fixture) abort(transactions int64) {
	for producer := range transactions {
		batch := shardtest.Batch(-1, 0, 1, "m")
		record.SetProducer(batch, producer, 0, 0, true)
		_ = f.r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: batch},
			core.Entry{Kind: core.EntryBatch, Count: 1, Data: record.NewMarker(record.Abort, producer, 0, 0, 1)})
	}
	f.base.Commit()
}

// forgetAborted reports whether the leader appends an entry, if both replicas have compacted their whole log. It makes
// one change before the survey, and one during it.
func (f *fixture) forgetAborted(before, during func(*fixture)) bool {
	last := f.r.Log.Tail().Last()
	before(f)
	f.m.ForgetAborted(f.r)
	f.m.ForgetAborted(f.r)
	loads := f.Take().Loads
	equal(f.T, "at most one load", len(loads) <= 1, true)
	for _, l := range loads {
		f.Loop.Loaded(l.ID, []core.Entry{{Base: f.r.Next}}, nil)
	}
	during(f)
	for _, r := range shardtest.Requests[core.SurveyAsk](f.Node) {
		equal(f.T, "asked", r.To, 2)
		r.Reply(&core.Survey{Cleaned: f.r.Next})
	}
	return f.r.Log.Tail().Last() > last
}

func TestAbortedTransactionsAreForgottenOnceAllReplicasHaveCompactedThem(t *testing.T) {
	same := func(*fixture) {}
	for name, tt := range map[string]struct {
		aborted        int64
		before, during func(*fixture)
	}{
		"":              {8, same, same},
		"too few":       {7, same, same},
		"not compacted": {8, func(f *fixture) { f.r.Def.Keep.Compact = false }, same},
		"follower":      {8, func(f *fixture) { f.r.StepDown() }, func(f *fixture) { f.base.Elect() }},
		"deposed":       {8, same, func(f *fixture) { f.r.StepDown() }},
		"new epoch":     {8, same, func(f *fixture) { f.r.Epoch++ }},
		"new member":    {8, same, func(f *fixture) { f.r.Def.Members[1].Disk++ }},
		"sealing":       {8, same, func(f *fixture) { f.r.Sealing = true }},
		"fenced":        {8, same, func(f *fixture) { f.r.Role = core.RoleFenced }},
	} {
		f := newFixture(t, core.Keep{Compact: true})
		f.abort(tt.aborted)
		equal(t, name, f.forgetAborted(tt.before, tt.during), name == "")
	}
}

func TestTrimGoesToTheLeaderOnAnotherNode(t *testing.T) {
	f := newFixture(t, core.Keep{})
	var start core.Offset
	f.m.Trim(&core.Trim{Stream: f.Define(core.Definition{Policy: core.Single(core.FlushEach)}, 2).ID, Copied: true}, func(o core.Offset, _ error) { start = o })
	shardtest.Only[core.Trim](f.Node).Reply(&core.Trimmed{Start: 3})
	equal(t, "start", start, 3)
	f.r.StepDown()
	equal(t, "listed by a follower", f.r.Polled(&core.TierPoll{Also: func(*core.Stream) bool { return true }}), false)
}

func TestDiscardNamesTheReplicaForWhichItWaitsAndCanBeUndone(t *testing.T) {
	f := newFixture(t, core.Keep{Tier: core.Tiering{Discard: true}})
	f.base.Upload(4, 2)
	detail := "no answer"
	discard := func(id core.StreamID) {
		f.m.UpdateManifest(&core.TierRequest{Stream: id, Update: &core.ManifestUpdate{Op: core.ManifestDiscard, Directory: "d"}},
			func(_ *core.TierFigures, err error) { detail = cmp.Or(core.AsError("", err), &core.Error{}).Detail })
	}
	discard(99)
	equal(t, "deleted stream", detail, "no such stream")
	discard(f.r.ID)
	shardtest.Only[core.SurveyAsk](f.Node).Refuse(core.Unknown)
	equal(t, "no response", detail, "waiting for the replica on node 2")
	discard(f.r.ID)
	shardtest.Only[core.SurveyAsk](f.Node).Reply(&core.Survey{LocalStart: 3})
	equal(t, "rebuilt", detail, "waiting for the replica on node 2 to copy the records below offset 3 from another replica")
	discard(f.r.ID)
	f.LoseLease()
	shardtest.Only[core.SurveyAsk](f.Node).Reply(&core.Survey{LocalStart: 2})
	f.RenewLease()
	f.Advance(core.Second)
	f.r.FailCommitWaits()
	equal(t, "repeated with a lease, and not committed", detail, "leadership was lost before the write was committed")
	f.commit()
	f.update(&core.ManifestUpdate{Op: core.ManifestOpen, Directory: "d"}, 0)
	equal(t, "opened again", []any{f.commit(), f.r.Memory.Manifest().Discarded}, []any{result(2, core.OK), false})
}

func TestManifestWithoutObjectsIsDiscardedAtOnce(t *testing.T) {
	f := newFixture(t, core.Keep{})
	for _, op := range []core.ManifestOp{core.ManifestOpen, core.ManifestDiscard} {
		f.update(&core.ManifestUpdate{Op: op, Directory: "d"}, 0)
		equal(t, "result", f.commit(), result(0, core.OK))
	}
}
