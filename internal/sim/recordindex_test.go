package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

const (
	backlogMessages = 2048
	backlogValue    = 1000
)

// diskBacklog is a queue whose messages are only on disk, and a consumer that checks the records that it receives.
type diskBacklog struct {
	t *testing.T
	w *World
	*watcher
	records []core.Record // by offset
}

// newDiskBacklog fills a queue on all nodes of a world. prepare sets the options of each record.
func newDiskBacklog(t *testing.T, w *World, set core.QueueSettings, prepare func(i int, r *core.Record)) *diskBacklog {
	w.ampleMemory, w.opt.TailBytes = true, 16<<10
	startAll(t, w)
	set.TTLMs, set.DeliveryLimit = -1, -1
	d := core.Definition{Name: "q", Policy: core.Majority(len(w.Nodes)), Queue: &set}
	for _, n := range w.Nodes {
		d.At = append(d.At, n.ID)
	}
	st := define(t, w, w.Nodes[0], d)
	ledEverywhere(w, "q")
	last := w.Nodes[len(w.Nodes)-1]
	b := &diskBacklog{t: t, w: w, watcher: &watcher{n: last, stream: st.ID, id: 1}}
	for i := range backlogMessages {
		r := core.Record{Stamp: last.now().Wall + core.Stamp(i%32)*100, Value: fmt.Appendf(nil, "%0*d", backlogValue, i),
			Headers: []core.Header{{Key: "n", Value: fmt.Append(nil, i)}}}
		prepare(i, &r)
		if b.records = append(b.records, r); i%32 == 31 {
			last.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Records: b.records[i-31 : i+1]}}})
			w.Run(5 * core.Millisecond)
		}
	}
	w.Run(100 * core.Millisecond)
	return b
}

func mixedPriorities(i int, r *core.Record) { r.Priority, r.HasPriority = uint8(i*13%32), true }

var strictPriorities = core.QueueSettings{QueueOptions: core.QueueOptions{StrictPriorities: true, TrackReturns: true}}

func (b *diskBacklog) attach() {
	b.n.Ask(&request.Attach{Args: &core.Attach{Stream: b.stream, Consumer: b.id, Bytes: 1 << 30}, Holder: b.watcher, Done: func(error) {}})
}

// receive returns the offsets of the next n deliveries, which it requests 64 at a time and settles with an outcome.
func (b *diskBacklog) receive(n int, outcome core.Outcome) (offsets []core.Offset) {
	b.t.Helper()
	for len(offsets) < n {
		credit := min(64, n-len(offsets))
		b.lends = nil
		b.n.Ask(&request.Credit{Args: &core.Credit{Stream: b.stream, Consumer: b.id, Messages: int32(credit)}})
		if !b.w.Until(20*core.Second, func() bool { return len(b.lends) == credit }) {
			b.t.Fatalf("received %d of %d messages", len(offsets)+len(b.lends), n)
		}
		for _, l := range b.lends {
			got, want := &l.Record, &b.records[l.Offset]
			shift := got.Stamp - want.Stamp // to the leader's clock
			if !bytes.Equal(got.Value, want.Value) || !reflect.DeepEqual(got.Headers, want.Headers) ||
				got.Priority != want.Priority || shift < -50 || shift > 50 {
				b.t.Fatalf("offset %d has the wrong record: %+v", l.Offset, got)
			}
			offsets = append(offsets, l.Offset)
			b.settle(core.Verdict{From: l.Offset, To: l.Offset, Outcome: outcome})
		}
	}
	return offsets
}

// byPriority returns all offsets in the order of their delivery.
func (b *diskBacklog) byPriority() (offsets []core.Offset) {
	for o := range b.records {
		offsets = append(offsets, core.Offset(o))
	}
	slices.SortStableFunc(offsets, func(x, y core.Offset) int { return cmp.Compare(b.records[y].Priority, b.records[x].Priority) })
	return offsets
}

func (b *diskBacklog) expectReads(passesMax float64, loadsMax int) {
	b.t.Helper()
	passes, loads := float64(b.n.loadedBytes)/(backlogMessages*backlogValue), b.n.loads
	b.t.Logf("%.1f passes in %d loads", passes, loads)
	if passes < 0.9 || passes > passesMax || loads > loadsMax {
		b.t.Errorf("the backlog was read %.1f times in %d loads, want 1 to %.1f times in at most %d", passes, loads, passesMax, loadsMax)
	}
}

func TestBacklogWithManyPrioritiesIsReadTwiceAtMost(t *testing.T) {
	t.Parallel()
	b := newDiskBacklog(t, NewWorld(1, 1), strictPriorities, mixedPriorities)
	b.attach()
	if got := b.receive(backlogMessages, core.Accept); !slices.Equal(got, b.byPriority()) {
		t.Errorf("wrong order: %v", got)
	}
	b.expectReads(2.2, 50)
}

func TestBacklogInOrderIsReadOnce(t *testing.T) {
	t.Parallel()
	b := newDiskBacklog(t, NewWorld(1, 1), strictPriorities, func(int, *core.Record) {})
	b.attach()
	b.receive(backlogMessages, core.Accept)
	b.expectReads(1.1, 12)
}

func TestShuffledDelaysDoNotReadABatchForEachMessage(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 1)
	var start core.Stamp
	b := newDiskBacklog(t, w, core.QueueSettings{}, func(i int, r *core.Record) {
		start = cmp.Or(start, w.Nodes[0].now().Wall+1000)
		r.NotBefore = start + core.Stamp(i*97%256*4)
	})
	b.attach()
	b.receive(backlogMessages, core.Accept)
	b.expectReads(3, 300)
}

func TestRecordIndexStaysWithinItsLimitAndIsFreed(t *testing.T) {
	t.Parallel()
	const limit = 24 << 10 // about a quarter of what the backlog needs
	w := NewWorld(1, 1)
	w.opt.TailsBytes = 2 * limit
	b := newDiskBacklog(t, w, strictPriorities, mixedPriorities)
	w.Run(6 * core.Second) // the tails become empty
	idle := b.n.sh.Held()
	b.attach()
	got := b.receive(64, core.Accept) // the highest priority, in one pass
	if held := b.n.sh.Held() - idle; held < limit/2 || held > limit*3/2 {
		t.Errorf("the node counts %d bytes for an index that is limited to %d", held, limit)
	}
	if got = append(got, b.receive(backlogMessages/2, core.Accept)...); !slices.Equal(got, b.byPriority()[:len(got)]) {
		t.Errorf("wrong order: %v", got)
	}
	b.expectReads(4, 60)
	if w.Run(80 * core.Second); b.n.sh.Held() > idle {
		t.Errorf("an unused index still has %d bytes", b.n.sh.Held()-idle)
	}
}

func TestIndexedBacklogSurvivesRequeuesMovesFailoverAndPurge(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 3)
	b := newDiskBacklog(t, w, strictPriorities, mixedPriorities)
	want := b.byPriority()
	expect := func(when string, n int, outcome core.Outcome) {
		t.Helper()
		if got := b.receive(n, outcome); !slices.Equal(got, want[:n]) {
			t.Fatalf("%s: got %v, want %v", when, got, want[:n])
		}
		if w.Run(50 * core.Millisecond); outcome == core.Accept {
			want = want[n:]
		}
	}
	b.attach()
	expect("at first", 128, core.Accept)
	expect("before a requeue", 64, core.Requeue)
	expect("after a requeue", 256, core.Accept)
	if err := w.Nodes[0].j.Clean(w.Nodes[0].now().Wall, 0); err != nil {
		t.Fatal(err)
	}
	expect("after the log was cleaned", 256, core.Accept)
	w.Nodes[0].Kill("failover")
	w.Run(5 * core.Second)
	expect("after a failover", 256, core.Accept)

	purged := int64(-1)
	b.n.Ask(&request.Purge{Args: &core.PurgeAsk{Stream: b.stream}, Done: func(n int64, _ error) { purged = n }})
	if w.Run(core.Second); purged != int64(len(want)) {
		t.Fatalf("purged %d messages, want %d", purged, len(want))
	}
	b.records, want = append(b.records, core.Record{Stamp: b.n.now().Wall, Value: []byte("new")}), []core.Offset{backlogMessages}
	b.n.Ask(&request.Append{Appends: []core.Append{{Stream: b.stream, Records: b.records[backlogMessages:]}}})
	expect("after a purge", 1, core.Accept)
}
