package sharegroup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

// node is the leader of two partitions, with a log and a store whose delays and failures a test chooses. It uses the
// clock and the store of a world.
type node struct {
	*Shares
	t       *testing.T
	w       *world
	group   Group
	convert func(*core.Read, []core.ReadAnswer) (bool, func())
	logs    [2]scriptedLog
	latency struct{ read, find, store core.Time }
	findErr error
	fault   map[store.Op]store.Fault // replaces the store's answer

	output []string // what members have received since the last check
	calls  []string // of the log and the store since the last check
	reads  []core.Read
	lent   int // reads whose memory has not been freed
	events int
}

type scriptedLog struct {
	stream  core.Stream
	batches [][]byte
	core.ReadAnswer
	waiting []func() // reads for new records
}

// newNode returns a node on which the group "g" reads from the start, with locks of 30 s.
func newNode(t *testing.T) *node {
	n := &node{t: t, w: newWorld(1, ""), group: defaultGroup, fault: map[store.Op]store.Fault{}}
	n.Shares = n.w.nodes[0]
	n.cfg.Log, n.cfg.Group = func() Log { return n }, func(string) Group { return n.group }
	n.cfg.Store, n.cfg.Later = n.store, n.later
	for i := range n.logs {
		n.logs[i].stream = core.Stream{ID: core.StreamID(i), Epoch: 5, Leader: 1}
		n.w.tell(&store.Question{Op: store.Begin, Key: store.Key{Group: "g", Partition: int32(i)}, State: store.State{Start: store.NoStart}})
	}
	return n
}

func (n *node) later(at core.Time, do func()) {
	if n.events++; n.events > 2000 {
		n.t.Fatal("the node never becomes idle")
	}
	n.w.at(at, do)
}

func (n *node) store(q *store.Question, done func(store.Answer)) {
	n.calls = append(n.calls, map[store.Op]string{store.Read: "peek", store.Open: "open", store.Write: "write"}[q.Op])
	n.later(n.w.now+n.latency.store, func() {
		if fault := n.fault[q.Op]; fault != store.OK {
			done(store.Answer{Fault: fault})
		} else {
			done(n.w.tell(q))
		}
	})
}

// Find returns offset 2 for the timestamp 400 and as the end of epoch 3, and nothing for other timestamps.
func (n *node) Find(f core.Find, done func(core.Found, error)) {
	n.calls = append(n.calls, "find")
	n.later(n.w.now+n.latency.find, func() {
		found := core.Found{Offset: -1}
		switch l := &n.logs[f.Stream]; {
		case f.Kind == core.FindStart:
			found.Offset = l.Start
		case f.Kind == core.FindEnd:
			found.Offset = l.Committed
		case f.Kind == core.FindStamp && f.Stamp == 400, f.Kind == core.FindEpochEnd && f.Epoch == 3:
			found.Offset = 2
		}
		done(found, n.findErr)
	})
}

func (n *node) Read(r core.Read, done func([]core.ReadAnswer)) {
	verb := map[bool]string{false: "read", true: "watch"}[r.Wait > 0]
	n.calls, n.reads = append(n.calls, fmt.Sprint(verb, " ", r.Parts[0].From)), append(n.reads, r)
	answered := false
	answer := func() {
		if !answered {
			answered = true
			var all []core.ReadAnswer
			for _, p := range r.Parts {
				all = append(all, n.answer(&r, p))
			}
			done(all)
		}
	}
	if l := &n.logs[r.Parts[0].Stream]; r.Wait > 0 && l.Err == nil && r.Parts[0].From == l.end(r.Stable) {
		l.waiting = append(l.waiting, answer)
		n.later(n.w.now+r.Wait, answer)
		return
	}
	n.later(n.w.now+n.latency.read, answer)
}

func (l *scriptedLog) end(stable bool) core.Offset {
	if stable {
		return l.Stable
	}
	return l.Committed
}

func (n *node) answer(r *core.Read, p core.ReadPart) core.ReadAnswer {
	l := &n.logs[p.Stream]
	a, size := l.ReadAnswer, 0
	switch {
	case l.Err != nil:
		return core.ReadAnswer{Err: l.Err}
	case p.IfEpoch != l.stream.Epoch:
		return core.ReadAnswer{Err: &core.Error{Kind: core.Fenced}}
	case p.From < l.Start || p.From > l.Committed:
		a.Err = &core.Error{Kind: core.OutOfRange}
		return a
	}
	for _, b := range l.batches {
		if h, _ := record.Parse(b); h.Next() > p.From && h.Base < l.end(r.Stable) && size < p.BytesMax {
			a.Batches, size = append(a.Batches, b), size+len(b)
		}
	}
	n.lent++
	a.Lent = &core.Lent{Back: []func(){func() { n.lent-- }}}
	return a
}

// batchOf returns a batch of records with 100 bytes each.
func batchOf(records int) []byte {
	var b record.Builder
	b.Reset(0, 0, 1)
	for range records {
		b.Add(&core.Record{Stamp: 1, Value: make([]byte, 100)})
	}
	return b.Finish()
}

func (n *node) produce(partition int, sizes ...int) {
	for _, size := range sizes {
		n.append(partition, batchOf(size))
	}
}

func (n *node) append(partition int, batch []byte) {
	l := &n.logs[partition]
	record.SetBase(batch, l.Committed, 1)
	h, _ := record.Parse(batch)
	l.batches, l.Committed, l.Stable = append(l.batches, batch), h.Next(), h.Next()
	n.notify(partition)
}

// notify ends the reads that wait for a partition.
func (n *node) notify(partition int) {
	for _, answer := range n.logs[partition].waiting {
		n.later(n.w.now+n.latency.read, answer)
	}
	n.logs[partition].waiting = nil
}

func bothPartitions(q *Fetch) { q.From = append(q.From, Target{Place: Place{Index: 1}}) }

func records(n int) func(*Fetch) { return func(q *Fetch) { q.Records = n } }

func waitFor(d core.Time) func(*Fetch) { return func(q *Fetch) { q.Wait = d } }

// fetch waits up to 1 s for 100 records of partition 0. Its output has each acquired range with its delivery count,
// such as "a: 0-4x1", or the error code. A slash precedes each range of partition 1.
func (n *node) fetch(id string, options ...func(*Fetch)) {
	q := &Fetch{Group: "g", Member: id, From: make([]Target, 1), Records: 100, Split: 100, BytesMin: 1, BytesMax: 1 << 20, Wait: core.Second}
	q.Convert = n.convert
	for _, option := range options {
		option(q)
	}
	for i := range q.From {
		q.From[i].Stream = new(n.logs[q.From[i].Index].stream)
	}
	n.Begin("g", id, id, nil)
	n.Fetch(q, func(all []Got) {
		text := ""
		for _, g := range all {
			if prefix := " " + strings.Repeat("/", int(g.Index)); g.Code != 0 {
				text += fmt.Sprint(prefix, "error ", g.Code)
			} else {
				n.checkBatches(&g)
				for _, r := range g.Acquired {
					text += fmt.Sprintf("%s%d-%dx%d", prefix, r.First, r.Last, r.Deliveries)
				}
			}
			g.Lent.Free()
		}
		n.output = append(n.output, id+":"+cmp.Or(text, " nothing"))
	})
}

// checkBatches fails unless the first and the last batch contain the first and the last acquired record.
func (n *node) checkBatches(g *Got) {
	first, _ := record.Parse(g.Batches[0])
	last, _ := record.Parse(g.Batches[len(g.Batches)-1])
	from, to := g.Acquired[0].First, g.Acquired[len(g.Acquired)-1].Last
	if from < first.Base || from >= first.Next() || to < last.Base || to >= last.Next() || len(g.Lent.Back) == 0 {
		n.t.Errorf("records %d to %d came with the batches from %d to %d, or with freed memory", from, to, first.Base, last.Next()-1)
	}
}

// acknowledge acknowledges records of partition 0. Its output is the code, such as "a: code 0".
func (n *node) acknowledge(id string, first, last core.Offset, as int8) {
	n.Acknowledge("g", id, Place{}, []inflight.Acknowledgement{{First: first, Last: last, Types: []int8{as}}}, true, func(code Code) {
		n.output = append(n.output, fmt.Sprint(id, ": code ", code))
	})
}

// expect checks that members receive nothing for a time, and the given output at its end.
func (n *node) expect(ms core.Time, want string) {
	n.t.Helper()
	end := n.w.now + ms*core.Millisecond
	if ms > 0 {
		if n.w.run(end - 1); len(n.output) > 0 {
			n.t.Fatalf("got %q early, want %q after %d ms", n.output, want, ms)
		}
	}
	n.w.run(end)
	slices.SortStableFunc(n.output, func(a, b string) int { return cmp.Compare(a[0], b[0]) }) // by member
	if got := strings.Join(n.output, "; "); got != want {
		n.t.Fatalf("after %d ms: got %q, want %q", ms, got, want)
	}
	n.output = nil
	n.checkIndexes()
}

func (n *node) expectCalls(want string) {
	n.t.Helper()
	if got := strings.Join(n.calls, ", "); got != want {
		n.t.Fatalf("got the calls %q, want %q", got, want)
	}
	n.calls = nil
}

// expectStored checks the state of partition 0, such as "2 [{4 4 2 1}]".
func (n *node) expectStored(want string) {
	n.t.Helper()
	a := n.w.tell(&store.Question{Op: store.Read, Key: key})
	if got := fmt.Sprint(a.Start, a.Known); got != want {
		n.t.Fatalf("got the state %s, want %s", got, want)
	}
}

func (n *node) checkIndexes() {
	n.t.Helper()
	if n.lent != 0 {
		n.t.Fatalf("the memory of %d reads was not freed", n.lent)
	}
	for _, lists := range [][][]*part{slices.Collect(maps.Values(n.byStream)), slices.Collect(maps.Values(n.byGroup))} {
		indexed := slices.Concat(lists...)
		if len(indexed) != len(n.parts) || slices.ContainsFunc(lists, func(l []*part) bool { return len(l) == 0 }) ||
			slices.ContainsFunc(indexed, func(p *part) bool { return n.parts[p.key] != p }) {
			n.t.Fatalf("an index has %v for %d partitions", lists, len(n.parts))
		}
	}
	for _, p := range n.parts {
		if slices.ContainsFunc(p.waiting, func(f *fetch) bool { return f.over }) {
			n.t.Fatal("a partition keeps a fetch that was answered")
		}
	}
}

// nodeWithRecords returns a node on which the member a has acquired the records 0 to 4.
func nodeWithRecords(t *testing.T) *node {
	n := newNode(t)
	n.produce(0, 5)
	n.fetch("a")
	n.expect(0, "a: 0-4x1")
	n.calls = nil
	return n
}
