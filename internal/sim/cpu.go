package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/shard"
)

// The rough cost of a step's work on a full core. The simulator observes this work from outside, so it also counts
// what the shard does not charge to its budget.
const (
	stepCost     = 2 * core.Microsecond
	actionCost   = core.Microsecond // an event, a message, a write, a delivery or a changed stream
	byteCost     = core.Time(1)     // of entries and checkpoints
	visitCost    = core.Microsecond / 10
	callCost     = core.Microsecond / 2
	receiveCost  = 2 * core.Microsecond
	campaignCost = 8 * core.Microsecond
)

// cpu is the single core of a node whose steps take time. It runs the loops by the rules of node/overload.go.
type cpu struct {
	slowdown  core.Time // how many times slower it is than a full core
	scale     core.Time // in a scale model, the factor for the CPU time that the node measures
	eventsMax int       // of each class in one step

	backlogs []shard.Backlog // by shard
	runnable []int           // the shards that wait for the core
	busy     bool
	work     core.Time // of the current step
	used     core.Time // by all steps of the process, on a full core

	quota cpuQuota

	longestStep  core.Time // on a full core, while the node was a member
	longestDelay core.Time
}

// start prepares for a new process, and returns its shard.Config.WrapLog. c may be nil.
func (c *cpu) start(dataShards int) func(replica.Copy) replica.Copy {
	if c == nil {
		return nil
	}
	c.backlogs, c.runnable, c.busy, c.used = make([]shard.Backlog, 1+dataShards), nil, false, 0
	return func(log replica.Copy) replica.Copy { return &meteredLog{log, c} }
}

// takeDelay returns the value for Event.Delay. c may be nil.
func (c *cpu) takeDelay() (delay core.Time) {
	if c == nil {
		return 0
	}
	for i := range c.backlogs {
		delay = max(delay, c.backlogs[i].TakeDelay())
	}
	c.longestDelay = max(c.longestDelay, delay)
	return delay
}

// usedTime returns the value for Event.CPU. c may be nil.
func (c *cpu) usedTime() core.Time {
	if c == nil {
		return 0
	}
	return c.used * max(c.scale, 1)
}

func (c *cpu) enqueue(index int) {
	if !slices.Contains(c.runnable, index) {
		c.runnable = append(c.runnable, index)
	}
}

// awaitCPU runs a step of a shard as soon as the core is free.
func (n *Node) awaitCPU(index int) {
	n.cpu.enqueue(index)
	n.runCPU()
}

// runCPU begins the next step. Its actions take effect when its time has passed.
func (n *Node) runCPU() {
	c, index := n.cpu, shard.Control
	if c.busy || !n.runs() || len(c.runnable) == 0 {
		return
	}
	if c.backlogs[shard.Control].Len() == 0 {
		index = c.runnable[0]
	}
	c.runnable = slices.DeleteFunc(c.runnable, func(i int) bool { return i == index })
	in := n.nextEvents(index)
	if c.backlogs[index].Len() > 0 {
		c.enqueue(index)
	}
	n.turn.Reset()
	c.busy, c.work = true, stepCost+core.Time(len(in))*actionCost
	n.sh.Data(index).Step(n.machineNow(), in, &n.turn)
	if index == shard.Control {
		work := c.work
		n.checkInvariants()
		c.work = work // the check calls metered logs, but must take no time
	}
	c.work += costOf(&n.turn)
	c.used += c.work
	if n.Member {
		c.longestStep = max(c.longestStep, c.work)
	}
	run := n.run
	n.w.After(c.work*c.slowdown, func() {
		if n.run != run {
			return
		}
		for _, l := range n.loops {
			n.wakeLoop(l)
		}
		n.carryOut(len(in), n.sh.WakeAt())
		c.busy = false
		n.runCPU()
	})
}

// nextEvents moves a shard's inbox to its backlog, and returns the events for one step.
func (n *Node) nextEvents(index int) []shard.Event {
	c, now := n.cpu, n.w.now
	b := &c.backlogs[index]
	if index != shard.Control {
		l := n.loops[index-1]
		b.Add(now, l.in)
		l.in = nil
		return b.Next(now, c.eventsMax)
	}
	for i := 1; n.barrier && i < len(c.backlogs); i++ {
		b.Add(now, c.backlogs[i].Drain(now, nil))
	}
	b.Add(now, n.takeControlEvents())
	return n.measure(b.Next(now, c.eventsMax))
}

func costOf(t *shard.Turn) core.Time {
	actions := len(t.Sends) + len(t.Writes) + len(t.Loads) + len(t.Answers) + len(t.Forwards) +
		len(t.View.Streams) + len(t.View.Gone) + len(t.View.Documents)
	for i := range t.Lends {
		actions += len(t.Lends[i].Lends)
	}
	return core.Time(actions) * actionCost
}

// meteredLog charges the calls of a replica's log, which any work on a replica makes.
type meteredLog struct {
	replica.Copy
	cpu *cpu
}

func (m *meteredLog) charge(cost core.Time) replica.Copy {
	m.cpu.work += cost
	return m.Copy
}

func (m *meteredLog) Status() replica.Status                { return m.charge(visitCost).Status() }
func (m *meteredLog) Ready(rd *replica.Ready) bool          { return m.charge(callCost).Ready(rd) }
func (m *meteredLog) Tick(now core.Time)                    { m.charge(callCost).Tick(now) }
func (m *meteredLog) Campaign(now core.Time)                { m.charge(campaignCost).Campaign(now) }
func (m *meteredLog) Forget(now core.Time, d core.DiskID)   { m.charge(callCost).Forget(now, d) }
func (m *meteredLog) Yield(now core.Time, d core.DiskID)    { m.charge(callCost).Yield(now, d) }
func (m *meteredLog) Confirm(now core.Time, n uint64)       { m.charge(callCost).Confirm(now, n) }
func (m *meteredLog) Step(now core.Time, r *core.Replicate) { m.charge(receiveCost).Step(now, r) }

func (m *meteredLog) Assign(now core.Time, a replica.Assignment) { m.charge(callCost).Assign(now, a) }

func (m *meteredLog) Reconnected(now core.Time, d core.DiskID) {
	m.charge(callCost).Reconnected(now, d)
}

func (m *meteredLog) Progress(now core.Time) []replica.Progress {
	return m.charge(callCost).Progress(now)
}

func (m *meteredLog) Propose(now core.Time, es []core.Entry) error {
	for i := range es {
		m.charge(callCost + core.Time(len(es[i].Data))*byteCost)
	}
	return m.Copy.Propose(now, es)
}

func (m *meteredLog) Compact(cp *core.Checkpoint, drop core.Index) {
	m.charge(callCost+core.Time(len(cp.Memory)+len(cp.Machine))*byteCost).Compact(cp, drop)
}
