package sim

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// The overload check is a scale model. It has a fraction of the streams of a large cluster, and its steps are smaller
// and its cores slower by a similar factor.
const (
	overloadStreams  = 500 // up to half as many again
	overloadSlowdown = 100 // up to twice as much
	overloadBudget   = 32
	overloadEvents   = 16

	// stepWorkMax is the work that one step may do, whatever the number of streams.
	stepWorkMax = 500 * core.Microsecond

	detectWithin = core.FailureTimeoutMin + 600*core.Millisecond
	calmWithin   = 90 * core.Second
	// settledFor is longer than the delay after which leaderships return to their preferred replica.
	settledFor = 12 * core.Second
)

// nodeOverloaded is the key of Report.Fired that counts the nodes whose events have waited for half a failure timeout.
const nodeOverloaded = "node overloaded"

// overload is the state of one run of the overload check.
type overload struct {
	*runner
	streams   []*core.Stream
	victim    *Node // the only node that has faults
	changedAt core.Time
	pending   int // appends
	story     string
}

// RunOverloaded plays one seed of the overload check. Slow nodes have many streams, which are all written at once.
// Then one node is killed or paused, and returns. Its failure must be detected as quickly as ever. The other nodes must
// keep their leases and must not be suspected, no step may be long, and the cluster must settle.
func RunOverloaded(seed uint64, v Variant) *Report {
	return runWith(3, seed, v.Trace, v.Plant, func(r *runner) {
		o := &overload{runner: r}
		if o.setUp() && o.writeAll() && o.failVictim() && o.settle() {
			o.finish()
		}
	})
}

func (o *overload) failf(c Class, format string, args ...any) bool {
	o.fail(c, "at %s, %s; %s", seconds(o.w.now), fmt.Sprintf(format, args...), o.story)
	return false
}

func (o *overload) setUp() bool {
	w := o.w
	w.light, w.ampleMemory, w.opt.StepBudget = true, true, overloadBudget
	for _, n := range w.Nodes {
		n.cpu = &cpu{slowdown: 1, scale: overloadSlowdown, eventsMax: overloadEvents}
	}
	if !o.begin() || !o.defineStreams(overloadStreams+w.rng.IntN(overloadStreams/2)) {
		return false
	}
	w.Run(2 * core.Second)
	o.story = fmt.Sprintf("%d streams, slowdowns", len(o.streams))
	fast := w.rng.IntN(2 * len(w.Nodes)) // a faster node must not overrun the others
	for i, n := range w.Nodes {
		n.cpu.slowdown = w.between(overloadSlowdown, 2*overloadSlowdown)
		if i == fast {
			n.cpu.slowdown /= 4
		}
		o.story += fmt.Sprintf(" %d", n.cpu.slowdown)
	}
	w.onView = func(_ *Node, v *shard.View) {
		if len(v.Streams) > 0 {
			o.changedAt = w.now
		}
	}
	return true
}

func (o *overload) defineStreams(count int) bool {
	w := o.w
	raftPercent := 50 + 25*w.rng.IntN(3)
	for i := range count {
		d := core.Definition{Name: fmt.Sprint("s", i), Policy: core.InSync(3, 2, core.FlushEach)}
		if w.chance(raftPercent) {
			d.Policy, d.Queue = core.Majority(3), &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}
		}
		d.At = []core.NodeID{w.Nodes[i%3].ID, w.Nodes[(i+1)%3].ID, w.Nodes[(i+2)%3].ID}
		w.Nodes[0].Ask(&request.Define{Args: &d, Done: func(s *core.Stream, err error) {
			if err == nil {
				o.streams = append(o.streams, s)
			}
		}})
		if !w.Until(5*core.Second, func() bool { return len(o.streams) > i || i-len(o.streams) < overloadEvents && i < count-1 }) {
			return o.failf(Stuck, "only %d of %d streams were created", len(o.streams), count)
		}
	}
	return true
}

// await lets time pass until done reports true or the limit is reached. It reports whether the healthy nodes have been
// treated as such meanwhile.
func (o *overload) await(limit core.Time, done func() bool) bool {
	for end := o.w.now + limit; o.w.now < end && !done(); o.w.Run(20 * core.Millisecond) {
		for _, n := range o.w.Nodes {
			if n.cpu.longestStep > stepWorkMax {
				return o.failf(LongStep, "node %d did %d µs of work in one step", n.ID, n.cpu.longestStep/core.Microsecond)
			}
			if n == o.victim {
				continue
			}
			if !n.sh.LeaseValid(n.now().Mono) {
				return o.failf(Unavailable, "node %d has lost its lease", n.ID)
			}
			for _, i := range n.Infos {
				if o.w.Nodes[i.Node-1] != o.victim && (i.Silent || !i.Alive) {
					return o.failf(Unavailable, "node %d suspects the healthy node %d", n.ID, i.Node)
				}
			}
		}
	}
	return len(o.broken) == 0
}

// writeAll appends a record to every stream, and waits for the results.
func (o *overload) writeAll() bool {
	for _, s := range o.streams {
		o.pending++
		o.w.Nodes[o.w.rng.IntN(3)].Ask(&request.Append{Appends: []core.Append{{Stream: s.ID, To: o,
			Records: []core.Record{{Stamp: -1, Value: []byte(s.Name)}}}}})
	}
	if !o.await(30*core.Second, func() bool { return o.pending == 0 }) {
		return false
	}
	return o.pending == 0 || o.failf(Silent, "%d writes are still pending", o.pending)
}

// Appended implements core.Appender.
func (o *overload) Appended(_ uint64, _ core.Appended, err error) {
	o.pending--
	if err != nil && len(o.broken) == 0 {
		o.failf(Unavailable, "a write failed: %v", err)
	}
}

func (o *overload) failVictim() bool {
	w := o.w
	index := w.rng.IntN(3)
	o.victim = w.Nodes[index]
	if w.Seed%2 == 0 {
		o.victim.Pause()
	} else {
		o.victim.Kill("fault")
	}
	o.story += fmt.Sprintf(", node %d failed at %s", o.victim.ID, seconds(w.now))
	detected := func() bool {
		return w.Nodes[(index+1)%3].info(o.victim.ID).Silent && w.Nodes[(index+2)%3].info(o.victim.ID).Silent
	}
	if !o.await(detectWithin, detected) {
		return false
	}
	if !detected() {
		return o.failf(Unavailable, "the failure has not been detected")
	}
	if !o.await(w.between(core.Second, 6*core.Second), func() bool { return false }) {
		return false
	}
	o.heal()
	return true
}

// settle waits until no stream has changed for settledFor. All of them must be healthy then.
func (o *overload) settle() bool {
	w := o.w
	o.changedAt = w.now
	settled := func() bool { return w.now-o.changedAt >= settledFor }
	if !o.await(calmWithin, settled) {
		return false
	}
	if !settled() {
		return o.failf(Restless, "streams still change %s after the last fault", seconds(calmWithin))
	}
	for _, n := range w.Nodes {
		for _, s := range o.streams {
			if v := n.Streams[s.Name]; v == nil || v.Leader == 0 || v.InSyncCount() != len(v.Members) {
				return o.failf(Stuck, "node %d shows %s as %+v", n.ID, s.Name, v)
			}
		}
	}
	return o.awaitStatusOK(blockedLimit, "after the overload")
}

func (o *overload) finish() {
	for _, n := range o.w.Nodes {
		o.w.check(n)
		o.w.trace("node %d: longest step %d µs, longest delay %s; %s", n.ID, n.cpu.longestStep/core.Microsecond,
			seconds(n.cpu.longestDelay), o.story)
		if n.cpu.longestDelay > core.FailureTimeoutMin/2 {
			o.w.fired(nodeOverloaded)
		}
	}
}
