package node

import (
	"context"
	"math"
	"runtime/trace"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/util/ticks"
)

// turnEventsMax bounds the events of one Step, so that a turn ends soon. Urgent events have a share of their own.
const turnEventsMax = 256

// measureGap is the shortest time between two measurements of the disk.
const measureGap = 10 * core.Millisecond

// never is later than any time.
const never = core.Time(math.MaxInt64)

// loop runs one shard. Any goroutine can hold it: its own, or one that brought work (help.go).
type loop struct {
	n      *Node
	loops  *loops
	index  int    // of its shard
	region string // names it in execution traces
	inbox  inbox

	// The fields below belong to the holder of this loop, or of the control loop. See acquire.
	mu      sync.Mutex
	shard   stepper
	turn    shard.Turn
	batch   batch
	backlog backlog
	order   writeOrder     // of the shard's streams
	staged  [][]core.Write // by road, until the end of submit
	held    int            // the shard's part of memory.held
	wakeAt  core.Time      // when the shard's next timer is due; 0: it has none
	timer   *time.Timer    // wakes the loop's goroutine
	sleeps  core.Time      // when timer fires; never: it is not set; 0: the goroutine is awake
}

// runner is the state of a goroutine that runs loops.
type runner struct {
	outbox  outbox
	helps   bool       // it is a helper, which sends the outbox and looks for unsynced writes afterwards
	mayRead bool       // it may wait for the disk
	load    *core.Load // the read that is left to it
}

// run is the loop's goroutine. It ends when the node stops.
func (l *loop) run() {
	defer l.timer.Stop()
	var r runner
	if l == l.loops.control {
		l.acquire()
		l.step(&r, nil) // what the shard does with what its disk knows
		l.release()
	}
	for !l.n.stopped() {
		busy := l.serve(&r)
		if l.loops.wake(l); !busy {
			l.await()
		}
	}
}

// await waits until the loop has events, its timer fires, or the node stops.
func (l *loop) await() {
	for !l.inbox.ready.Load() {
		select {
		case <-l.inbox.wake: // a helper may have taken the events already
		case <-l.timer.C:
			return
		case <-l.n.stop:
			return
		}
	}
}

// serve processes queued events and timers, and reports whether more events have arrived. If not, it sets
// the timer.
func (l *loop) serve(r *runner) (busy bool) {
	l.acquire()
	defer l.release()
	l.sleeps = 0
	if l.inbox.ready.Load() || l.wakeAt != 0 && l.wakeAt <= l.n.mono() {
		l.runQueued(r)
	}
	if l.inbox.ready.Load() {
		return true
	}
	l.sleeps = never
	l.setWakeAt(l.wakeAt)
	return false
}

// setWakeAt records when the shard's next timer is due. It moves the timer of a sleeping goroutine
// without waking it.
func (l *loop) setWakeAt(t core.Time) {
	if l.wakeAt = t; t != 0 && t < l.sleeps {
		l.sleeps = t
		l.timer.Reset(time.Duration(t - l.n.mono()))
	}
}

func (l *loop) setHeld(bytes int) {
	if bytes != l.held {
		l.n.memory.held.Add(int64(bytes - l.held))
		l.held = bytes
	}
}

// runQueued passes the inbox to the shard. It reports false if the caller is a helper and there is too much for one step.
// The caller holds the loop.
func (l *loop) runQueued(r *runner) bool {
	region := l.startRegion()
	if !l.beginBatch(r) {
		region.End()
		return false
	}
	b := &l.batch
	if len(b.events) > turnEventsMax {
		l.backlog.add(l.n.mono(), b)
		region.End()
		l.runBacklog(r)
		return true
	}
	defer region.End()
	if len(b.links) > 0 {
		l.loops.follow(b.events, b.links)
	}
	if len(b.events) > 0 || len(b.calls) == 0 {
		l.step(r, b.events)
	}
	for _, d := range b.debts {
		d.lane.pay(d.bytes)
	}
	b.reset()
	return true
}

// startRegion marks the start of a step in execution traces. Benchmarks report the longest region as the longest step.
func (l *loop) startRegion() *trace.Region { return trace.StartRegion(context.Background(), l.region) }

// beginBatch is like take, and also does the part of the batch's work that does not concern the shard.
func (l *loop) beginBatch(r *runner) bool {
	if !l.take(r.helps) {
		return false
	}
	for _, call := range l.batch.calls {
		call()
	}
	l.wrote(r, l.batch.wrote)
	return true
}

// step calls the shard, and carries out its turn.
func (l *loop) step(r *runner, es []shard.Event) {
	l.n.done.Add(1)
	now := l.n.machineNow()
	l.turn.Reset()
	if l == l.loops.control {
		l.stepControl(now, es)
		l.n.memory.states.Store(int64(l.turn.States))
	} else {
		l.shard.Step(now, es, &l.turn)
	}
	l.setWakeAt(l.turn.WakeAt)
	l.setHeld(l.turn.Held)
	l.carryOut(r, &l.turn)
}

// stepControl is the exclusive step. It adds the events that are due, and follows what the step has
// changed in the data shards.
func (l *loop) stepControl(now core.Now, es []shard.Event) {
	s := l.loops
	due := l.wakeAt != 0 && now.Mono >= l.wakeAt
	if due {
		es = s.addTimerEvents(now.Mono, es)
	}
	l.shard.Step(now, es, &l.turn)
	if due || l.wakeAt != l.turn.WakeAt {
		l.n.monitor.ExpectTurn(l.turn.WakeAt)
	}
	if due {
		ticks.Announce(time.Duration(l.turn.WakeAt - l.n.mono()))
	}
	if len(s.data) > 0 {
		s.controlSteps.Add(1)
	}
	for i, d := range s.data {
		d.setWakeAt(s.shards[i].WakeAt())
		d.setHeld(s.shards[i].Held())
	}
}

// addTimerEvents returns es with measurements of the disk and the links, and a Tick. The shard asks to be woken for
// every heartbeat, so measuring needs no timer of its own.
func (s *loops) addTimerEvents(now core.Time, es []shard.Event) []shard.Event {
	all := append(make([]shard.Event, 0, len(es)+2), es...)
	if now >= s.measureAt {
		s.measureAt = now + measureGap
		s.n.disks.waiters.replace(now - takeOverAfter)
		s.n.disks.wakeWriters() // a helper that is stuck in one writer does not get to the others
		s.pressure.measure()
		stats := s.n.monitor.Measure()
		stats.Queued = s.n.disks.oldestWrite(now)
		all = append(all, shard.Event{Kind: shard.Measured, Disk: &stats, Network: s.measureNetwork(now), Delay: s.takeDelay(),
			CPU: cpuTime()})
		if congested, changed := s.n.memory.checkCongestion(now, &stats); changed {
			all = append(all, shard.Event{Kind: shard.Congested, Gone: congested})
		}
	}
	return append(all, shard.Event{Kind: shard.Tick})
}
