package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// linkedStream is a stream in a cluster of three, which a test treats as a link would.
type linkedStream struct {
	t      *testing.T
	w      *World
	stream *core.Stream // as it was defined
}

// inEveryMode runs a test on a new stream in each kind of replication. def needs neither name nor policy.
func inEveryMode(t *testing.T, def core.Definition, test func(*testing.T, *linkedStream)) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushEach), core.Single(core.FlushEach)} {
		t.Run(p.Mode(), func(t *testing.T) {
			def.Policy = p
			test(t, newLinkedStream(t, start(t, 1, 3), def))
		})
	}
}

func newLinkedStream(t *testing.T, w *World, def core.Definition) *linkedStream {
	def.Name, def.At = "s", []core.NodeID{1, 2, 3}[:def.Policy.Copies]
	l := &linkedStream{t, w, define(t, w, w.Nodes[0], def)}
	ledEverywhere(w, "s")
	return l
}

// node returns a running node, which is not the preferred leader unless it has to be.
func (l *linkedStream) node() *Node {
	for i := len(l.w.Nodes) - 1; ; i-- {
		if l.w.Nodes[i].runs() {
			return l.w.Nodes[i]
		}
	}
}

// call runs the cluster until a request has its result.
func (l *linkedStream) call(request func(done func(error)) request.Request) error {
	l.t.Helper()
	err := errWaits
	l.node().Ask(request(func(e error) { err = e }))
	if !l.w.Until(20*core.Second, func() bool { return err != errWaits }) {
		l.t.Fatal("the request has no result")
	}
	return err
}

func (l *linkedStream) expect(what string, err error, want core.Kind) {
	l.t.Helper()
	if core.KindOf(err) != want {
		l.t.Fatalf("%s: got %v, want %v", what, err, want)
	}
}

func (l *linkedStream) put(changes ...core.Change) {
	l.t.Helper()
	l.expect("put", l.call(func(done func(error)) request.Request {
		return &request.Put{Changes: changes, Done: func(_ core.Revision, err error) { done(err) }}
	}), core.OK)
}

func (l *linkedStream) beginRole(r core.RoleChange) {
	l.t.Helper()
	l.put(core.Change{Stream: "s", Alter: &core.Alteration{Role: &r}})
}

// setRole changes the role, and returns the progress once the change is committed.
func (l *linkedStream) setRole(r core.RoleChange) core.Progress {
	l.t.Helper()
	l.beginRole(r)
	return l.progress()
}

func (l *linkedStream) report(n *Node, ask core.ProgressAsk) core.ProgressReport {
	l.t.Helper()
	var report *core.ProgressReport
	n.Ask(&request.Progress{Args: &ask, Done: func(r core.ProgressReport) { report = &r }})
	if !l.w.Until(2*core.Second, func() bool { return report != nil }) {
		l.t.Fatalf("node %d does not report its progress", n.ID)
	}
	return *report
}

// progress waits until a leader reports the catalog's role.
func (l *linkedStream) progress() core.Progress {
	l.t.Helper()
	for range 500 {
		for _, n := range l.w.Nodes {
			if !n.runs() {
				continue
			}
			for _, p := range l.report(n, core.ProgressAsk{}).Streams {
				if p.Stream == l.stream.ID && p.Leads && p.RoleRevision == l.node().Streams["s"].RoleRevision {
					return p
				}
			}
		}
		l.w.Run(20 * core.Millisecond)
	}
	l.t.Fatal("no leader reports the role")
	return core.Progress{}
}

// append sends appends together, and returns their results.
func (l *linkedStream) append(appends ...core.Append) *outcome {
	l.t.Helper()
	o := new(outcome)
	for i := range appends {
		appends[i].Stream, appends[i].To = l.stream.ID, o
	}
	l.node().Ask(&request.Append{Appends: appends})
	if !l.w.Until(20*core.Second, func() bool { return len(o.errs) == len(appends) }) {
		l.t.Fatalf("%d of %d appends have a result", len(o.errs), len(appends))
	}
	return o
}

// publish appends one message for a client.
func (l *linkedStream) publish(want core.Kind) core.Offset {
	l.t.Helper()
	o := l.append(core.Append{Records: []core.Record{{Stamp: -1, Value: []byte("own")}}})
	l.expect("publish", o.errs[0], want)
	return o.got[0].Base
}

// copy appends batches for the link, and returns the first error.
func (l *linkedStream) copy(epoch core.Epoch, batches ...[]byte) error {
	l.t.Helper()
	copied := &core.Copied{RoleRevision: l.node().Streams["s"].RoleRevision, SourceEpoch: epoch}
	var appends []core.Append
	for _, b := range batches {
		appends = append(appends, core.Append{Batch: b, Copied: copied})
	}
	for _, err := range l.append(appends...).errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func (l *linkedStream) trim(before core.Offset, copied bool) error {
	return l.call(func(done func(error)) request.Request {
		return &request.Trim{Args: &core.Trim{Stream: l.stream.ID, Before: before, Copied: copied},
			Done: func(_ core.Offset, err error) { done(err) }}
	})
}

// restart kills and starts all nodes, after they have had time to write checkpoints.
func (l *linkedStream) restart() {
	l.w.Run(7 * core.Second)
	for _, n := range l.w.Nodes {
		n.Kill("test")
	}
	startAll(l.t, l.w)
	l.w.Run(2 * core.Second) // for leaders and leases
}

// sourceBatch returns a batch as another cluster stores it. Each message's value is its offset.
func sourceBatch(base core.Offset, messages int) []byte {
	var b record.Builder
	b.Reset(0, 0, 1000)
	for i := range messages {
		b.Add(&core.Record{Stamp: -1, Value: fmt.Append(nil, base+core.Offset(i))})
	}
	batch := b.Finish()
	record.SetBase(batch, base, 1)
	return batch
}

func producedBy(batch []byte, producer int64, sequence int32, transactional bool) []byte {
	record.SetProducer(batch, producer, 0, sequence, transactional)
	return batch
}

func TestCopiedBatchesKeepTheirOffsets(t *testing.T) {
	inEveryMode(t, core.Definition{Role: core.RoleFollowing}, func(t *testing.T, l *linkedStream) {
		const far = 1_000_000_000_000
		l.publish(core.NotWritable)
		l.expect("copy", l.copy(5, sourceBatch(0, 3), sourceBatch(3, 2)), core.OK)
		l.expect("duplicate", l.copy(5, sourceBatch(0, 3)), core.OK)
		l.expect("overlap", l.copy(5, sourceBatch(4, 2)), core.OutOfOrder)
		l.expect("gap", l.copy(5, sourceBatch(6, 1)), core.OutOfOrder)
		stale := l.append(core.Append{Batch: sourceBatch(5, 1), Copied: &core.Copied{RoleRevision: 1}})
		l.expect("stale role revision", stale.errs[0], core.NotWritable)
		l.w.Run(longRest) // a Raft group has to be elected again
		l.expect("padded copy", l.copy(8, append(record.Pad(nil, 5, far, 1000), sourceBatch(far, 2))...), core.OK)
		l.restart()
		if p := l.progress(); p.Committed != far+2 || p.SourceEpoch != 8 || p.Role != core.RoleFollowing || p.TakenOverAt != -1 {
			t.Errorf("progress after a restart: %+v", p)
		}
		if n := records(t, l.w, l.node(), l.stream.ID); n != 7 {
			t.Errorf("%d records, want 7", n)
		}
		l.expect("client's trim", l.trim(3, false), core.NotWritable)
		l.expect("link's trim", l.trim(3, true), core.OK)
	})
}

func TestTakeoverRaisesTheEpochAndSkipsOffsets(t *testing.T) {
	inEveryMode(t, core.Definition{Role: core.RoleFollowing}, func(t *testing.T, l *linkedStream) {
		const skip = 5_000_000_000
		session := int64(core.SessionOf(l.node().self.Incarnation))
		l.expect("copy", l.copy(7, producedBy(sourceBatch(0, 2), session, 0, false), producedBy(sourceBatch(2, 2), 9, 0, false)), core.OK)
		l.beginRole(core.RoleChange{EpochMin: 2000, Skip: skip})
		if base := l.publish(core.OK); base != 4+skip { // a duplicate of the session's copied batch would be at 0
			t.Errorf("the first message is at offset %d", base)
		}
		l.restart()
		if p := l.progress(); p.Epoch < 2000 || p.TakenOverAt != 4 || p.TakenOverEpoch != 7 || p.SourceEpoch != 0 || p.Committed != 5+skip {
			t.Errorf("progress: %+v", p)
		}
		for _, epoch := range []core.Epoch{1, 7, 1999} {
			var found core.Found
			l.expect("find", l.call(func(done func(error)) request.Request {
				return &request.Find{Args: &core.Find{Stream: l.stream.ID, Kind: core.FindEpochEnd, Epoch: epoch},
					Done: func(f core.Found, err error) { found = f; done(err) }}
			}), core.OK)
			if found.Epoch != epoch || found.Offset != 4 {
				t.Errorf("epoch %d ends at %+v", epoch, found)
			}
		}
		if o := l.append(core.Append{Batch: producedBy(sourceBatch(0, 2), 9, 0, false)}); o.errs[0] != nil || o.got[0].Base != 2 {
			t.Errorf("a producer's retry was not recognized: %+v", o)
		}
		l.expect("late copy", l.copy(7, sourceBatch(5+skip, 1)), core.NotWritable)
		l.expect("late trim", l.trim(1, true), core.NotWritable)
	})
}

// The leader dies at different moments of a takeover. Offsets must be skipped exactly once.
func TestTakeoverSurvivesTheLeadersCrash(t *testing.T) {
	inEveryMode(t, core.Definition{Role: core.RoleFollowing}, func(t *testing.T, l *linkedStream) {
		const skip = 1 << 33
		end := core.Offset(0)
		for round := range core.Time(12) {
			l.expect("copy", l.copy(1, sourceBatch(end, 1)), core.OK)
			leader, epoch := l.w.Nodes[l.node().Streams["s"].Leader-1], 1000*core.Epoch(round+1)
			l.beginRole(core.RoleChange{EpochMin: epoch, Skip: skip})
			l.w.Run(round * round * 50 * core.Microsecond)
			leader.PowerCut()
			if err := leader.Start(); err != nil {
				t.Fatal(err)
			}
			l.w.Run(3 * core.Second)
			if p := l.progress(); p.TakenOverAt != end+1 || p.Epoch < epoch {
				t.Fatalf("round %d: %+v", round, p)
			}
			if end += 1 + skip; l.publish(core.OK) != end {
				t.Fatalf("round %d: the first message is not at offset %d", round, end)
			}
			end = l.setRole(core.RoleChange{Role: core.RoleFollowing}).Committed
		}
	})
}

func TestTakeoverOfManyIdleStreamsIsQuick(t *testing.T) {
	t.Parallel()
	l := &linkedStream{t: t, w: start(t, 1, 3)}
	var defines, takeovers []core.Change
	for i := range 300 {
		def := &core.Definition{Name: fmt.Sprint(i), Policy: core.Majority(3), Role: core.RoleFollowing}
		defines = append(defines, core.Change{Define: def})
		takeovers = append(takeovers, core.Change{Stream: def.Name, Alter: &core.Alteration{Role: &core.RoleChange{EpochMin: 1500}}})
	}
	l.put(defines...)
	l.w.Run(longRest)
	l.put(takeovers...)
	l.w.Run(300 * core.Millisecond)
	own := 0
	for _, n := range l.w.Nodes {
		for _, p := range l.report(n, core.ProgressAsk{}).Streams {
			if p.Leads && p.Role == core.RoleOwn && p.Epoch >= 1500 {
				own++
			}
		}
	}
	if own != len(defines) {
		t.Errorf("%d of %d streams were taken over after 300 ms", own, len(defines))
	}
}

// Clients on all nodes publish while the stream is fenced and unfenced. The log must have exactly the confirmed messages.
func TestFenceStopsWritesAndKeepsSessionsUsable(t *testing.T) {
	inEveryMode(t, core.Definition{}, func(t *testing.T, l *linkedStream) {
		var o outcome
		sent, publishing := 0, true
		var publish func()
		publish = func() {
			if publishing {
				sent++
				l.w.Nodes[sent%3].Ask(&request.Append{Appends: []core.Append{{Stream: l.stream.ID, To: &o, Records: []core.Record{{Stamp: -1}}}}})
				l.w.After(300*core.Microsecond, publish)
			}
		}
		publish()
		l.w.Run(20 * core.Millisecond)
		before := l.progress()
		for _, via := range []core.Role{core.RoleFenced, core.RoleFollowing} {
			fenced := l.setRole(core.RoleChange{Role: core.RoleFenced})
			l.w.Run(50 * core.Millisecond)
			if p := l.setRole(core.RoleChange{Role: via}); p.Committed != fenced.Committed || p.Epoch != before.Epoch {
				t.Fatalf("%+v after the fence, but %+v at it and epoch %d before", p, fenced, before.Epoch)
			}
			l.setRole(core.RoleChange{})
			l.w.Run(50 * core.Millisecond)
			if l.progress().Committed == fenced.Committed {
				t.Fatal("nothing is appended after the fence was lifted")
			}
		}
		publishing = false
		l.w.Run(core.Second)
		results := map[core.Kind]int{}
		for _, err := range o.errs {
			results[core.KindOf(err)]++
		}
		if stored := records(t, l.w, l.node(), l.stream.ID); results[core.OK] != stored || stored+results[core.NotWritable] != sent {
			t.Errorf("%d sent and %d stored, with the results %v", sent, stored, results)
		}
	})
}

func TestFencedStreamConfirmsARepeatedBatch(t *testing.T) {
	inEveryMode(t, core.Definition{}, func(t *testing.T, l *linkedStream) {
		produce := func(sequence int32) error {
			return l.append(core.Append{Batch: producedBy(sourceBatch(0, 1), 9, sequence, false)}).errs[0]
		}
		l.expect("produce", produce(0), core.OK)
		l.setRole(core.RoleChange{Role: core.RoleFenced})
		l.expect("repetition", produce(0), core.OK)
		l.expect("new batch", produce(1), core.NotWritable)
		l.expect("batch behind a refused one", produce(2), core.NotWritable)
		marker := l.append(core.Append{Batch: record.NewMarker(record.Abort, 9, 0, 0, 1000)})
		l.expect("marker", marker.errs[0], core.NotWritable)
	})
}

func TestRoleSurvivesModeChanges(t *testing.T) {
	inEveryMode(t, core.Definition{Role: core.RoleFollowing}, func(t *testing.T, l *linkedStream) {
		l.expect("copy", l.copy(3, sourceBatch(0, 2)), core.OK)
		other := core.Majority(3)
		if l.stream.Policy.Raft() {
			other = core.Mirror(3, core.FlushEach)
		}
		l.put(core.Change{Stream: "s", Alter: &core.Alteration{Policy: &other, Role: &core.RoleChange{EpochMin: 900, Skip: 10}}})
		l.beginRole(core.RoleChange{Role: core.RoleFenced})
		l.w.Run(5 * core.Second)
		if p := l.progress(); p.Role != core.RoleFenced || p.Epoch < 900 || p.TakenOverAt != 2 || p.TakenOverEpoch != 3 || p.Committed != 12 {
			t.Errorf("progress: %+v", p)
		}
		l.publish(core.NotWritable)
	})
}

func TestTrimEndsATransactionWhoseMarkerWasNotCopied(t *testing.T) {
	inEveryMode(t, core.Definition{Role: core.RoleFollowing}, func(t *testing.T, l *linkedStream) {
		batches := append(record.Pad([][]byte{producedBy(sourceBatch(0, 2), 7, 0, true)}, 2, 10, 1000),
			sourceBatch(10, 1), producedBy(sourceBatch(11, 1), 8, 0, true))
		l.expect("copy", l.copy(1, batches...), core.OK)
		l.expect("trim", l.trim(10, true), core.OK)
		if p := l.progress(); p.Stable != 11 {
			t.Errorf("the stable offset is %d, want 11", p.Stable)
		}
	})
}

func TestProgressReportsOnlyChanges(t *testing.T) {
	inEveryMode(t, core.Definition{}, func(t *testing.T, l *linkedStream) {
		leader := l.w.Nodes[0]
		define(t, l.w, leader, core.Definition{Name: "idle", Policy: core.Single(core.FlushEach), At: []core.NodeID{1}})
		l.progress()
		l.w.Run(core.Second) // the beginning of the node's lease counts as a change
		report := l.report(leader, core.ProgressAsk{})
		next := func() []core.Progress {
			report = l.report(leader, core.ProgressAsk{Since: report.Cursor})
			return report.Streams
		}
		l.w.Run(longRest)
		if len(report.Streams) != 2 || len(next()) != 0 {
			t.Fatalf("unchanged streams are reported: %+v", report)
		}
		l.publish(core.OK)
		if changed := next(); len(changed) != 1 || changed[0].Committed != 1 {
			t.Fatalf("after a write: %+v", changed)
		}
		if !l.stream.NeedsLease() {
			return
		}
		l.w.Run(3 * core.Second)
		l.w.Isolate(1)
		l.w.Run(1500 * core.Millisecond)
		if changed := next(); len(changed) == 0 || changed[0].Stream != l.stream.ID || changed[0].Leads {
			t.Errorf("without a lease: %+v", changed)
		}
	})
}

func TestProgressReportsALeadershipThatReturns(t *testing.T) {
	t.Parallel()
	l := newLinkedStream(t, start(t, 1, 3), core.Definition{Policy: core.Mirror(3, core.FlushEach)})
	l.progress()
	report := l.report(l.w.Nodes[0], core.ProgressAsk{})
	for _, order := range [][]core.NodeID{{2, 1, 3}, {1, 2, 3}} {
		l.expect("move", l.call(func(done func(error)) request.Request { return &request.Move{Name: "s", To: order, Done: done} }), core.OK)
		l.w.Run(3 * core.Second)
		report = l.report(l.w.Nodes[0], core.ProgressAsk{Since: report.Cursor})
		if len(report.Streams) != 1 || report.Streams[0].Leads != (order[0] == 1) {
			t.Fatalf("node %d leads, and node 1 reports %+v", order[0], report.Streams)
		}
	}
}
