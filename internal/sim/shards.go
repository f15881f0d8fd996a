package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// In worlds with a seed from shardedSeeds on, each process has a random number of data shards. Thus nodes differ, and change
// when they restart. The number is a multiple of everything that seeds are divided by to select a scenario.
const shardedSeeds = 27720 * 23 * 100

var (
	alwaysSharded bool  // also in the other worlds
	auditEvery    = 128 // one in so many data steps is checked for changes to shared state, which is slow
)

// dataLoop drives one data shard of a node, by the rules of shard.Router.
type dataLoop struct {
	sh   *shard.Shard
	in   []shard.Event
	due  bool      // a step is scheduled
	wake core.Time // of its timer, on the node's clock; 0: none
}

func (w *World) drawShards() int {
	if !w.sharded {
		return 0
	}
	return w.rng.IntN(5)
}

func (n *Node) startLoops(count int) {
	n.loops, n.barrier = nil, count > 0 // the control shard takes the first step
	for i := range count {
		n.loops = append(n.loops, &dataLoop{sh: n.sh.Data(i + 1)})
	}
}

func (n *Node) startLanes(shards int) {
	n.lanes = []lane{core.FlushLazy: {write: n.j.WriteLazy}, core.FlushEach: {write: n.j.WriteEach},
		aside: {write: n.j.WriteFill}}
	for range shards {
		n.lanes = append(n.lanes, lane{write: n.j.NewLazyWriter().Write})
	}
}

// laneOf returns the lane for a stream's writes on the given path. Each data shard has its own unsynced writer.
func (n *Node) laneOf(by core.Flush, s core.StreamID) *lane {
	if i := n.sh.Router().Of(s); by == core.FlushLazy && i != shard.Control {
		return &n.lanes[int(aside)+i]
	}
	return &n.lanes[by]
}

// push queues an event for the shard that must process it.
func (n *Node) push(e shard.Event) {
	if e.Ask != nil && n.w.observer != nil {
		e.Ask = n.w.observer.asked(e.Ask)
	}
	if len(n.loops) == 0 {
		n.in = append(n.in, e)
		n.schedule()
		return
	}
	n.sh.Router().Route(e, func(to int, e shard.Event) {
		if n.barrier = n.barrier || to == shard.Barrier; n.barrier || to == shard.Control {
			n.in = append(n.in, e)
			n.schedule()
			return
		}
		l := n.loops[to-1]
		l.in = append(l.in, e)
		n.scheduleLoop(l)
	})
}

// takeControlEvents returns the events of a control step. Those that precede a barrier come first.
func (n *Node) takeControlEvents() []shard.Event {
	in := n.in
	if n.barrier {
		in = nil
		for _, l := range n.loops {
			in, l.in = append(in, l.in...), nil
		}
		in = append(in, n.in...)
	}
	n.in, n.barrier = nil, false
	return in
}

// stepDelay returns how long a shard waits for a processor. Long waits let the other shards overtake it.
func (n *Node) stepDelay() core.Time {
	if n.w.sharded && !n.w.even && n.w.chance(2) {
		return n.w.between(0, 3*core.Millisecond)
	}
	return n.w.between(0, 20*core.Microsecond)
}

func (n *Node) scheduleLoop(l *dataLoop) {
	if l.due || !n.runs() {
		return
	}
	l.due = true
	run := n.run
	n.w.After(n.stepDelay(), func() {
		if l.due = false; n.run == run && n.runs() {
			n.stepLoop(l)
		}
	})
}

func (n *Node) step() {
	if !n.runs() {
		return
	}
	if n.cpu != nil {
		n.awaitCPU(shard.Control)
		return
	}
	n.controlSteps++
	in := n.measure(n.takeControlEvents())
	n.turn.Reset()
	n.sh.Step(n.machineNow(), in, &n.turn)
	n.checkInvariants()
	for _, l := range n.loops {
		n.wakeLoop(l)
	}
	n.carryOut(len(in), n.turn.WakeAt)
	n.in = reuseInbox(in, n.in)
}

// reuseInbox moves the queued events into the memory of the processed ones, which saves an allocation in most steps.
func reuseInbox(processed, queued []shard.Event) []shard.Event {
	clear(processed)
	return append(processed[:0], queued...)
}

func (n *Node) stepLoop(l *dataLoop) {
	if n.cpu != nil {
		n.awaitCPU(1 + slices.Index(n.loops, l))
		return
	}
	in := l.in
	l.in = nil
	n.turn.Reset()
	before, audited := uint64(0), n.w.steps%auditEvery == 0
	if audited {
		before = fingerprintAround(l.sh)
	}
	l.sh.Step(n.machineNow(), in, &n.turn)
	if audited && fingerprintAround(l.sh) != before {
		n.w.bad(Differs, "node %d: a data step changed state that other shards use, with the events %+v", n.ID, in)
	}
	n.wakeLoop(l)
	n.carryOut(len(in), 0)
	l.in = reuseInbox(in, l.in)
}

// wakeLoop schedules a step for a data shard's next timer.
func (n *Node) wakeLoop(l *dataLoop) {
	at := l.sh.WakeAt()
	if at == 0 || l.wake != 0 && l.wake <= at {
		return
	}
	l.wake = at
	run := n.run
	n.w.After((at-n.now().Mono)*1001/1000+1, func() {
		if n.run == run && l.wake == at {
			l.wake = 0
			n.scheduleLoop(l)
		}
	})
}
