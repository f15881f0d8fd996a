package sim

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"slices"

	"trine/internal/core"
	"trine/internal/core/recovery"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// World is one simulated cluster.
type World struct {
	Seed  uint64
	Nodes []*Node // by id - 1
	Fired map[string]int
	Trace io.Writer // nil: none

	*timeline
	rng   *rand.Rand
	links map[[2]core.NodeID]*wire
	hash  interface {
		io.Writer
		Sum64() uint64
	}
	scratch     []byte // for encoding
	steps       int
	sums        map[string]uint64 // what was applied, by stream and index
	diverged    []Finding
	lies        *Plant // the planted bug of this run; nil: none
	leaders     map[string]core.NodeID
	deliveries  deliveriesInFlight
	unsure      map[string]bool // streams that may lose by their kind: copies are compared at the end
	tiny        bool            // files are small and the cleaner is at work
	keepsLogs   bool            // the data directories have the format with kept log files
	sharded     bool            // nodes have data shards
	drifts      bool            // clocks gain and lose
	even        bool            // nothing takes longer than it must: for measurements
	light       bool            // for long runs: one timer for each node, fewer redials, and no hash of the trace
	ampleMemory bool            // tails have their default size, whatever the seed
	opt         shard.Options   // of every node
	older       int             // the newest cluster version that each node's first run knows; 0: it knows all
	largest     int             // the size of the largest message between nodes
	witness     core.NodeID     // the node that votes and keeps no messages; 0: none
	spare       core.NodeID     // a second witness; 0: none
	filled      int             // bytes of bodies that copies were sent
	ended       func(n *Node)   // a node stopped by itself

	// These replace the nodes' front ends, if they are set.
	onView    func(*Node, *shard.View)
	onForward func(*Node, core.Forward)
	onAppend  func([]core.Entry)
	onEnd     func(*Node) // called before a process ends; may be nil

	observer observer // may be nil

	tiering *tiering // nil: the nodes have no bucket
	reserve int64    // replaces reserveBytes, unless it is 0

	stallResets []core.Time // when nodes closed stalled links

	network network
	bulkMax int // the most bulk connections between two nodes; 0 means 1

	founders int // the first so many nodes form the cluster, and the others join it; 0: all form it

	confirmed core.Revision // of the last confirmed change of orderKey

	recovered *recovery.Outcome // of the last recovery from a lost majority; nil: there was none
}

// observer sees the actions of all nodes. It can replace a request, to see its result.
type observer interface {
	stepped(*Node, *shard.Turn)
	asked(request.Request) request.Request
}

// newObserver is set by tests that observe every world.
var newObserver func(*World) observer

// NewWorld makes a cluster of n empty nodes that know each other. They start at once.
func NewWorld(seed uint64, n int) *World {
	w := &World{Seed: seed, rng: rand.New(rand.NewPCG(seed, 0x7472696e65)), Fired: map[string]int{},
		links: map[[2]core.NodeID]*wire{}, leaders: map[string]core.NodeID{}, unsure: map[string]bool{}, hash: fnv.New64a(),
		timeline: &timeline{now: core.Second}, deliveries: deliveriesInFlight{}}
	if seedJitter(seed); newObserver != nil {
		w.observer = newObserver(w)
	}
	w.sharded = alwaysSharded || seed >= shardedSeeds
	for i := 1; i <= n; i++ {
		w.Nodes = append(w.Nodes, newNode(w, core.NodeID(i)))
	}
	for i := 1; i <= n; i++ {
		for j := i + 1; j <= n; j++ {
			w.links[[2]core.NodeID{core.NodeID(i), core.NodeID(j)}] = &wire{w: w, a: w.Nodes[i-1], b: w.Nodes[j-1]}
		}
	}
	return w
}

// timeline is the clock and the pending events. Several worlds can share one.
type timeline struct {
	now    core.Time
	events eventHeap
	seq    uint64
}

type event struct {
	at  core.Time
	seq uint64
	do  func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// eventHeap is a binary heap. Unlike container/heap, it does not allocate for each event.
type eventHeap []event

func (h *eventHeap) push(e event) {
	*h = append(*h, e)
	all, i := *h, len(*h)-1
	for ; i > 0 && e.before(&all[(i-1)/2]); i = (i - 1) / 2 {
		all[i] = all[(i-1)/2]
	}
	all[i] = e
}

func (h *eventHeap) pop() event {
	all, n := *h, len(*h)-1
	first, last, i := all[0], all[n], 0
	for child := 1; child < n; child = 2*i + 1 {
		if child+1 < n && all[child+1].before(&all[child]) {
			child++
		}
		if last.before(&all[child]) {
			break
		}
		all[i], i = all[child], child
	}
	all[i] = last
	all[n], *h = event{}, all[:n]
	return first
}

// After has something happen later.
func (w *World) After(d core.Time, do func()) {
	w.seq++
	w.events.push(event{w.now + max(d, 0), w.seq, do})
}

// Run lets time pass.
func (w *World) Run(d core.Time) {
	end := w.now + d
	for len(w.events) > 0 && w.events[0].at <= end {
		e := w.events.pop()
		w.now = max(w.now, e.at)
		e.do()
	}
	w.now = end
}

// Until lets time pass until something holds, at most for d; false: it never did.
func (w *World) Until(d core.Time, holds func() bool) bool {
	end := w.now + d
	for !holds() {
		if len(w.events) == 0 || w.events[0].at > end {
			w.now = end
			return holds()
		}
		e := w.events.pop()
		w.now = max(w.now, e.at)
		e.do()
	}
	return true
}

// clients gives the nodes that have any.
func (w *World) clients() []*Node {
	if w.witness == 0 {
		return w.Nodes
	}
	return slices.DeleteFunc(slices.Clone(w.Nodes), func(n *Node) bool { return n.ID == w.witness })
}

// Now gives the world's time.
func (w *World) Now() core.Time { return w.now }

// Hash gives the trace's hash so far.
func (w *World) Hash() uint64 { return w.hash.Sum64() }

func (w *World) trace(format string, args ...any) {
	if !w.light {
		fmt.Fprintf(w.hash, format+"\n", args...)
	}
	if w.Trace != nil {
		w.print(format, args...)
	}
}

// traceStep is like trace for a step of a node. Steps are so frequent that it formats them only for a reader.
func (w *World) traceStep(node core.NodeID, events int, t *shard.Turn) {
	if !w.light {
		w.scratch = w.scratch[:0]
		for _, n := range [...]int{int(node), events, len(t.Writes), len(t.Sends), len(t.Answers)} {
			w.scratch = binary.AppendUvarint(w.scratch, uint64(n))
		}
		w.hash.Write(w.scratch)
	}
	if w.Trace != nil {
		w.print("node %d step in=%d writes=%d sends=%d answers=%d", node, events, len(t.Writes), len(t.Sends), len(t.Answers))
	}
}

func (w *World) print(format string, args ...any) {
	fmt.Fprintf(w.Trace, "%12.6f "+format+"\n", append([]any{float64(w.now) / float64(core.Second)}, args...)...)
}

// between draws a time.
func (w *World) between(from, to core.Time) core.Time {
	return from + core.Time(w.rng.Int64N(int64(to-from+1)))
}

func (w *World) chance(percent int) bool { return w.rng.IntN(100) < percent }

func (w *World) fired(fault string) {
	w.Fired[fault]++
	w.trace("fault %s", fault)
}

func (w *World) wire(a, b core.NodeID) *wire {
	if a > b {
		a, b = b, a
	}
	return w.links[[2]core.NodeID{a, b}]
}

// check holds what the copies have applied against each other: equal at equal indexes.
func (w *World) check(n *Node) {
	if w.sums == nil {
		w.sums = map[string]uint64{}
	}
	here := map[core.StreamID]core.Index{} // a copy that moved away and comes back begins anew
	defer func() { n.done = here }()
	for _, d := range n.sh.Digests() {
		if d.Bare {
			continue
		}
		if d.Done < n.done[d.Stream] && !w.unsure[d.Name] {
			w.bad(WentBack, "node %d: %s was applied through %d, and now through %d", n.ID, d.Name, n.done[d.Stream], d.Done)
		}
		here[d.Stream] = d.Done
		if w.unsure[d.Name] {
			continue
		}
		k := fmt.Sprintf("%s#%d@%d", d.Name, d.Stream, d.Done)
		if x, ok := w.sums[k]; ok && x != d.Sum {
			w.bad(Differs, "node %d: copies of %s differ", n.ID, k)
		} else {
			w.sums[k] = d.Sum
		}
	}
}

// bad takes note of something that no client needs to see for it to be wrong.
func (w *World) bad(c Class, format string, args ...any) {
	f := found(c, format, args...)
	w.trace("BROKEN %s", f)
	if len(w.diverged) < 20 {
		w.diverged = append(w.diverged, f)
	}
}

// leads holds what a node believes of a stream against all that was believed before:
// an epoch has one leader.
func (w *World) leads(n *Node, s *core.Stream) {
	if s.Leader == 0 {
		return
	}
	k := fmt.Sprintf("%d/%d/%d", s.ID, s.Gen, s.Epoch)
	if was, ok := w.leaders[k]; ok && was != s.Leader {
		w.bad(TwoLeaders, "node %d: %s has leader %d in generation %d epoch %d, and had %d", n.ID, s.Name, s.Leader, s.Gen, s.Epoch, was)
	}
	w.leaders[k] = s.Leader
}

// rates draws what a clock gains in a million.
func (w *World) rates() core.Time {
	if !w.drifts {
		return 0
	}
	return core.Time(w.rng.IntN(401) - 200)
}

func (w *World) stopped(n *Node) {
	if w.ended != nil {
		w.ended(n)
	}
}
