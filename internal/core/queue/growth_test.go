package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

// workload keeps a queue in a steady state, in which one message is settled for each one that is published.
type workload struct {
	t       testing.TB
	q       *Queue
	prepare func(*core.Record) // sets the options of a new message
	random  *rand.Rand
	now     core.Now
	builder record.Builder
	out     Effects
	unacked []Lending
	stalled bool // dead letters are never stored
	seq     int64
	ids     core.ConsumerID
}

func newWorkload(t testing.TB) *workload {
	w := &workload{t: t, q: New(quorumSettings), now: core.Now{Mono: 1, Wall: 1},
		random: rand.New(rand.NewPCG(1, 1)), prepare: func(*core.Record) {}}
	w.q.Lead(w.now)
	return w
}

var workloadValue = make([]byte, 64)

func (w *workload) set(change func(*core.QueueSettings)) {
	set := w.q.set
	change(&set)
	w.q.Set(set)
}

// publish appends n messages of different sizes, at a rate of 100,000 per second.
func (w *workload) publish(n int) {
	for ; n > 0; n -= 100 {
		base, count := w.q.Next(), min(n, 100)
		w.now.Wall = 1 + core.Stamp(base/100)
		w.builder.Reset(0, 0, w.now.Wall)
		w.builder.For(&w.q.set)
		for range count {
			r := core.Record{Stamp: -1, Value: workloadValue[:w.random.IntN(len(workloadValue))]}
			w.prepare(&r)
			w.builder.Add(&r)
		}
		data := w.builder.Finish()
		record.SetBase(data, base, 1)
		w.apply(&core.Entry{Kind: core.EntryBatch, Base: base, Count: int32(count), Data: data})
	}
	w.turn()
}

func (w *workload) apply(e *core.Entry) {
	if err := w.q.Apply(e); err != nil {
		w.t.Fatal(err)
	}
}

func (w *workload) turn() {
	for {
		w.q.Turn(w.now, &w.out)
		w.unacked = append(w.unacked, w.out.Lends...)
		for _, f := range w.out.Forwards {
			if !w.stalled {
				w.q.Forwarded(f.Offset, nil)
			}
		}
		if w.out.Propose != nil {
			w.apply(&core.Entry{Kind: core.EntryQueue, Data: w.out.Propose})
		} else if len(w.out.Forwards) == 0 {
			return
		}
	}
}

// attach adds n consumers on a node. Each has a priority that is step higher than that of the one before.
func (w *workload) attach(node core.Incarnation, n, prefetch int, step int32) {
	for i := range n {
		w.ids++
		w.q.Attach(core.Consumer{Incarnation: node, ID: w.ids}, 1,
			&core.Attach{Messages: int32(prefetch), Renew: true, Bytes: 1 << 60, Priority: int32(i) * step}, nil)
	}
	w.turn()
}

// settle settles n random deliveries, if there are as many.
func (w *workload) settle(n int, outcome core.Outcome) {
	var ss []core.Settle
	for ; n > 0 && len(w.unacked) > 0; n-- {
		i, last := w.random.IntN(len(w.unacked)), len(w.unacked)-1
		l := w.unacked[i]
		w.unacked[i], w.unacked = w.unacked[last], w.unacked[:last]
		ss = append(ss, core.Settle{Consumer: l.Consumer.ID, Verdicts: []core.Verdict{{From: l.Offset, To: l.Offset, Outcome: outcome}}})
	}
	w.seq++
	w.q.Settle(core.SessionOf(1), w.seq, 1, ss)
	w.turn()
}

func TestByteCountsStayConsistentInALongQueue(t *testing.T) {
	w := newWorkload(t)
	w.set(func(s *core.QueueSettings) {
		s.ForwardTo, s.Retry = []byte("x"), core.RetryDelay{Failed: true, MinMs: 1 << 30, MaxMs: 1 << 30}
	})
	w.prepare, w.stalled = w.randomPriority, true
	w.attach(1, 3, 100, 0)
	for round := range 30 {
		w.publish(1000)
		for _, outcome := range []core.Outcome{core.Accept, core.Reject, core.Return, core.Requeue} {
			w.settle(50, outcome)
		}
		s, l, ready := &w.q.state, w.q.lead, int64(0)
		for i := range len(l.lanes) + 1 {
			ready += s.measure(*l.readySet(i)).total
		}
		got := [...]int64{s.bytes.total, s.givenBytes.total, l.bytes.total, l.retryBytes.total}
		want := [...]int64{s.measure(s.live).total, s.measure(s.given...).total, ready, s.measure(l.retrying).total}
		if got != want || slices.Contains(want[:], 0) {
			t.Fatalf("round %d: live, given up, ready and retrying bytes are %d, want %d", round, got, want)
		}
	}
}

// growthCases are workloads whose cost per message must not grow with their size.
var growthCases = []struct {
	name    string
	small   int
	outcome core.Outcome
	setUp   func(w *workload, size int)
}{
	{"idle consumers", 1000, core.Accept, func(w *workload, n int) { w.attach(1, n, 10, 0) }},
	{"busy consumers", 1000, core.Accept, func(w *workload, n int) { w.attach(1, n, 1, 0); w.publish(n + 100) }},
	{"consumer priorities", 1000, core.Accept, func(w *workload, n int) { w.attach(1, n, 1, 1); w.publish(n + 100) }},
	{"single active consumer", 1000, core.Accept, func(w *workload, n int) {
		w.set(func(s *core.QueueSettings) { s.SingleActive = true })
		w.attach(1, n, 10, 0)
	}},
	{"disconnected consumers", 1000, core.Accept, func(w *workload, n int) {
		w.set(func(s *core.QueueSettings) { s.DisconnectedMs = 1 << 30 })
		w.attach(2, n, 1, 0)
		w.publish(n)
		w.q.DetachNode(2)
		w.unacked = nil
		w.attach(1, 1, 10, 0)
	}},
	{"shuffled acknowledgments", 20_000, core.Accept, func(w *workload, n int) { w.attach(1, 1, n, 0); w.publish(n) }},
	{"requeues with a prefetch", 20_000, core.Requeue, func(w *workload, n int) { w.attach(1, 1, n, 0); w.publish(n) }},
	{"requeues with a backlog", 50_000, core.Requeue, func(w *workload, n int) { w.attach(1, 1, 10, 0); w.publish(n) }},
	{"priorities with a prefetch", 20_000, core.Accept, func(w *workload, n int) {
		w.prepare = w.randomPriority
		w.publish(2 * n)
		w.attach(1, 1, n, 0)
	}},
	{"priorities with a backlog", 50_000, core.Accept, func(w *workload, n int) {
		w.prepare = w.randomPriority
		w.publish(n)
		w.attach(1, 1, 10, 0)
	}},
	{"TTLs with a backlog", 50_000, core.Accept, func(w *workload, n int) {
		w.prepare = func(r *core.Record) { r.Expires = 1 << 40 }
		w.publish(n)
		w.attach(1, 1, 10, 0)
	}},
	{"a delay after a backlog", 50_000, core.Accept, func(w *workload, n int) {
		w.prepare = func(r *core.Record) { r.NotBefore = 1 << 40 }
		w.publish(1)
		w.prepare = func(r *core.Record) { r.NotBefore = 1 }
		w.publish(n)
		w.q.Purge()
		w.prepare = func(*core.Record) {}
		w.attach(1, 1, 10, 0)
	}},
	{"shuffled delays", 50_000, core.Accept, func(w *workload, n int) {
		w.prepare = func(r *core.Record) { r.NotBefore = w.now.Wall + core.Stamp(w.random.IntN(n/50)) }
		w.publish(n)
		w.attach(1, 1, 10, 0)
	}},
	{"dead letters with a backlog", 50_000, core.Reject, func(w *workload, n int) {
		w.set(func(s *core.QueueSettings) { s.ForwardTo = []byte("x") })
		w.publish(n)
		w.attach(1, 1, 10, 0)
	}},
	{"maximum length", 50_000, core.Accept, func(w *workload, n int) {
		w.set(func(s *core.QueueSettings) { s.LengthMax, s.DropHead = int64(n), true })
		w.publish(n)
	}},
}

func (w *workload) randomPriority(r *core.Record) {
	r.Priority, r.HasPriority = uint8(w.random.IntN(32)), true
}

// BenchmarkGrowth measures the cost of one message in each workload, at two sizes.
func BenchmarkGrowth(b *testing.B) {
	for _, c := range growthCases {
		for _, size := range []int{c.small, 10 * c.small} {
			b.Run(fmt.Sprintf("%s/%d", c.name, size), func(b *testing.B) {
				w := newWorkload(b)
				c.setUp(w, size)
				for n := 0; b.Loop(); n++ {
					if n%4 == 0 {
						w.publish(4)
						w.settle(4, c.outcome)
					}
				}
			})
		}
	}
}
