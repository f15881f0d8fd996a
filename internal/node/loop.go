package node

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// turnEventsMax bounds the events of one Step, so that a turn ends soon.
const turnEventsMax = 1024

// measureGap is the shortest time between two measurements of the disk.
const measureGap = 10 * core.Millisecond

// stepper is the shard, as the loop sees it.
type stepper interface {
	Step(now core.Now, in []shard.Event, out *shard.Turn)
}

// loop owns the shard. Whoever holds its lock is the loop: its own goroutine, or one that
// brought work and takes part (help.go). All fields belong to the holder.
type loop struct {
	n *Node

	sync.Mutex
	shard     stepper
	turn      shard.Turn
	batch     batch                 // emptied, for the inbox
	links     map[core.NodeID]*link // as the shard knows them
	outbox    outbox
	wakeAt    core.Time
	sleeps    core.Time // when its goroutine wakes by itself; 0: it is awake
	ended     bool
	measureAt core.Time  // the earliest time for the next Measured event
	reads     bool       // who helps may wait for the disk
	own       *core.Load // the read that is left to the helper
}

// never is later than any time.
const never = core.Time(math.MaxInt64)

// run is the loop's goroutine; Node.Close waits for its end.
func (l *loop) run() {
	defer close(l.n.loopDone)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	l.Lock()
	l.step(nil) // what the shard does with what its disk knows
	l.Unlock()
	for {
		wait, busy := l.serve()
		if l.n.stopped() {
			l.Lock()
			l.ended = true
			l.n.disks.waiters.replace(never) // so that connections can end while the disk hangs
			l.Unlock()
			return
		}
		if busy || l.n.inbox.waits() {
			continue
		}
		timer.Reset(wait)
		select {
		case <-l.n.inbox.wake:
		case <-timer.C:
		case <-l.n.stop:
		}
	}
}

// serve does what there is to do; where that is nothing, it says how long to sleep.
func (l *loop) serve() (wait time.Duration, busy bool) {
	l.Lock()
	defer l.Unlock()
	l.sleeps = 0
	if l.take() {
		return 0, true
	}
	wait, l.sleeps = time.Hour, never
	if l.wakeAt != 0 {
		wait, l.sleeps = time.Duration(l.wakeAt-l.n.now().Mono), l.wakeAt
	}
	if wait <= 0 {
		l.step(nil)
		return 0, true
	}
	return wait, false
}

// take works off what stands in the inbox; false: there was nothing.
func (l *loop) take() bool {
	b := l.n.inbox.take(l.batch)
	busy := len(b.events)+len(b.calls) > 0
	l.work(&b)
	b.reset()
	l.batch = b
	return busy
}

// work takes a batch through the shard, a bounded number of events a turn.
func (l *loop) work(b *batch) {
	for _, call := range b.calls {
		call()
	}
	l.n.disks.wrote(b.wrote)
	links := b.links
	for es := b.events; len(es) > 0; {
		k := min(len(es), turnEventsMax)
		links = l.follow(es[:k], links)
		l.step(es[:k])
		es = es[k:]
		if l.n.stopped() {
			return
		}
	}
	for _, d := range b.debts {
		d.lane.pay(d.bytes)
	}
}

// follow keeps the links as the shard will know them after these events.
func (l *loop) follow(es []shard.Event, links []*link) []*link {
	for i := range es {
		switch {
		case es[i].Kind == shard.LinkUp:
			l.links[es[i].Peer.Node] = links[0]
			if links[0].told < l.n.version() {
				links[0].end(errRaised)
			}
			links = links[1:]
		case es[i].Kind == shard.LinkDown:
			if k := links[0]; k != nil && l.links[es[i].Peer.Node] == k {
				delete(l.links, es[i].Peer.Node)
			}
			links = links[1:]
		}
	}
	return links
}

// step adds the events that are due, calls the shard, and carries out its turn.
func (l *loop) step(es []shard.Event) {
	l.n.done.Add(1)
	now := l.n.now()
	due := l.wakeAt != 0 && now.Mono >= l.wakeAt
	if due {
		es = l.addTimerEvents(now.Mono, es)
	}
	l.turn.Reset()
	l.shard.Step(now, es, &l.turn)
	if due || l.wakeAt != l.turn.WakeAt {
		l.wakeAt = l.turn.WakeAt
		l.n.monitor.ExpectTurn(l.wakeAt)
	}
	l.n.memory.held.Store(int64(l.turn.Held))
	l.carryOut(&l.turn)
}

// addTimerEvents returns es with a measurement of the disk and a Tick. The shard asks to be woken for
// every heartbeat, so measuring needs no timer of its own.
func (l *loop) addTimerEvents(now core.Time, es []shard.Event) []shard.Event {
	all := append(make([]shard.Event, 0, len(es)+2), es...)
	if now >= l.measureAt {
		l.measureAt = now + measureGap
		l.n.disks.waiters.replace(now - takeOverAfter)
		stats := l.n.monitor.Measure()
		all = append(all, shard.Event{Kind: shard.Measured, Disk: &stats})
		if congested, changed := l.n.memory.checkCongestion(&stats); changed {
			all = append(all, shard.Event{Kind: shard.Congested, Gone: congested})
		}
	}
	return append(all, shard.Event{Kind: shard.Tick})
}

func (l *loop) carryOut(t *shard.Turn) {
	l.n.view.publish(&t.View)
	l.n.raiseMark(t.Mark)
	if t.View.Version != 0 {
		l.relink(t.View.Version)
	}
	if t.View.Nodes != nil {
		l.n.peers.learn(t.View.Nodes)
	}
	for i := range t.Sends {
		if k := l.links[t.Sends[i].To]; k != nil { // otherwise the shard is about to learn that the link ended
			l.outbox.send(k, &t.Sends[i])
		}
	}
	l.outbox.flush(l.n.disks.helped)
	l.n.disks.submit(t.Writes)
	if t.ProbeDisk {
		l.n.monitor.Probe()
	}
	if l.reads && l.own == nil && len(t.Loads) == 1 && !l.n.disks.waiters.anyStuck() {
		own := t.Loads[0]
		l.own = &own
	} else {
		l.n.loads.submit(t.Loads)
	}
	for _, id := range t.Dials {
		l.n.peers.dial(id)
	}
	for i := range t.Answers {
		t.Answers[i].Deliver()
	}
	for i := range t.Lends {
		t.Lends[i].Deliver()
	}
	for i := range t.Forwards {
		l.n.forward(t.Forwards[i])
	}
	for i := range t.Questions {
		l.n.question(t.Questions[i])
	}
	for _, note := range t.Log {
		l.n.log.Log(context.Background(), slog.Level(note.Level), note.Text, note.Args...)
	}
	for _, u := range t.Undecodable {
		l.n.Streams().ReportUndecodable(u.Stream, u.Offset, u.Err)
	}
	if t.Forgot {
		l.n.forget()
	}
	if t.Stop != nil {
		l.n.fail(t.Stop)
	}
}

// relink ends the links whose other side was not told the cluster's version when they began: before
// it is sent anything newer, its disk must bear that.
func (l *loop) relink(version int) {
	for _, id := range slices.Sorted(maps.Keys(l.links)) {
		if k := l.links[id]; k.told < version {
			k.end(errRaised)
		}
	}
}
