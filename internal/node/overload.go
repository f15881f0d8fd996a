package node

import (
	"syscall"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// refillInterval is how long a loop works on its backlog before it looks for urgent events in its inbox.
const refillInterval = 10 * core.Millisecond

// backlog is what a loop has taken from its inbox, and could not process in one step.
type backlog struct {
	shard.Backlog
	links   []*link // as in batch
	debts   []deferredDebt
	stepped int // counts the processed events
}

// deferredDebt is a debt that is paid when backlog.stepped reaches due.
type deferredDebt struct {
	debt
	due int
}

// add takes over the events of a batch, and empties it.
func (b *backlog) add(now core.Time, from *batch) {
	b.Add(now, from.events)
	b.links = append(b.links, from.links...)
	for _, d := range from.debts {
		b.debts = append(b.debts, deferredDebt{d, b.stepped + b.Len()})
	}
	from.reset()
}

// moveTo appends a data loop's backlog to the batch of a barrier.
func (b *backlog) moveTo(now core.Time, to *batch) {
	to.events = b.Drain(now, to.events)
	for _, d := range b.debts {
		to.debts = append(to.debts, d.debt)
	}
	b.debts = nil
}

// pay records that a step has processed a number of events.
func (b *backlog) pay(events int) {
	b.stepped += events
	for len(b.debts) > 0 && b.debts[0].due <= b.stepped {
		b.debts[0].lane.pay(b.debts[0].bytes)
		b.debts = b.debts[1:]
	}
}

// runBacklog processes l.backlog, and what arrives meanwhile, in as many steps as necessary. The caller holds the loop.
//
// A data loop lets the control loop run between its steps. The control loop keeps the gate, because its backlog may
// have events of the data shards, which later ones must not overtake.
func (l *loop) runBacklog(r *runner) {
	b, s, refilledAt := &l.backlog, l.loops, l.n.mono()
	for b.Len() > 0 && !l.n.stopped() {
		region := l.startRegion()
		now := l.n.mono()
		if now-refilledAt >= refillInterval {
			refilledAt = now
			l.beginBatch(r)
			b.add(now, &l.batch)
		}
		events := b.Next(now, turnEventsMax)
		b.links = s.follow(events, b.links)
		l.step(r, events)
		b.pay(len(events))
		s.wake(l)
		region.End()
		if l != s.control {
			s.gate.RUnlock()
			s.gate.RLock()
		}
	}
	b.links, b.debts = nil, nil
}

// takeDelay returns the longest time that an event has waited in a backlog since the last call. The caller holds the
// control loop.
func (s *loops) takeDelay() (delay core.Time) {
	for _, l := range s.all {
		delay = max(delay, l.backlog.TakeDelay())
	}
	return delay
}

// cpuTime returns the CPU time that the process has used.
func cpuTime() core.Time {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for invalid arguments
	return core.Time(usage.Utime.Nano() + usage.Stime.Nano())
}
