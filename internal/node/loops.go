package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// EventLoopsMax is the highest value of Config.EventLoops.
const EventLoopsMax = shard.DataShardsMax

// DefaultEventLoops returns the number of event loops for a process that may use so many cores. The
// other half of the cores is left to connections and disk writers.
func DefaultEventLoops(cores int) int { return min(max(1, cores/2), EventLoopsMax/2) }

// stepper is a shard, as its loop sees it.
type stepper interface {
	Step(now core.Now, in []shard.Event, out *shard.Turn)
}

// dataShard is a shard whose state the control shard's steps can change too.
type dataShard interface {
	stepper
	WakeAt() core.Time
	Held() int
}

// shards is the node's state machine.
type shards struct {
	control stepper
	data    []dataShard
	router  router
}

func newShards(cfg shard.Config) (shards, error) {
	root, err := shard.New(cfg)
	if err != nil {
		return shards{}, err
	}
	s := shards{control: root, router: root.Router()}
	for i := range cfg.Shards {
		s.data = append(s.data, root.Data(i+1))
	}
	return s, nil
}

// loops are the node's event loops: the control loop, and one for each data shard. A node with a single
// loop has no data shards, and its control loop does everything.
type loops struct {
	n       *Node
	all     []*loop // by shard number
	control *loop   // all[0]
	data    []*loop // all[1:]
	shards  []dataShard
	router  router                 // nil before start, and without data shards
	addFunc func(int, shard.Event) // add, which would be allocated at each use

	barrier      atomic.Bool // see dispatch.go; changed only with the control loop's inbox locked
	pressure     pressure
	controlSteps atomic.Int64 // see Node.ControlSteps

	// Data loops hold gate for reading, and the control loop for writing. A waiting writer blocks new
	// readers, so busy data loops cannot starve heartbeats.
	gate sync.RWMutex

	// Only the control loop changes these.
	links          map[core.NodeID]*link // as the shards know them
	measureAt      core.Time             // the earliest time for the next Measured event
	countPacketsAt core.Time             // see measureNetwork
	network        core.NetworkStats     // of the last one
	ended          bool
}

// newLoops returns count loops that accept events, but do not run yet.
func newLoops(n *Node, count int) *loops {
	s := &loops{n: n, links: map[core.NodeID]*link{}}
	if count > 1 {
		count++               // the control loop is mostly idle
		s.barrier.Store(true) // the first step is the control shard's
	}
	for i := range count {
		l := &loop{n: n, loops: s, index: i, region: fmt.Sprintf("event loop#%d", i), timer: time.NewTimer(time.Hour)}
		l.timer.Stop()
		l.inbox.wake = make(chan struct{}, 1)
		s.all = append(s.all, l)
	}
	s.control, s.data, s.addFunc = s.all[0], s.all[1:], s.add
	return s
}

// attach assigns a shard to each loop. It must be called before other goroutines queue events.
func (s *loops) attach(to shards) {
	s.control.shard, s.shards = to.control, to.data
	for i, l := range s.data {
		l.shard, s.router = to.data[i], to.router
	}
	for _, l := range s.all {
		l.staged = make([][]core.Write, len(s.n.disks.roads))
	}
}

// run runs the loops until the node stops; Node.Close waits for its end.
func (s *loops) run() {
	defer close(s.n.loopDone)
	var data sync.WaitGroup
	for _, l := range s.data {
		data.Go(l.run)
	}
	s.control.run()
	data.Wait()
	s.control.acquire()
	defer s.control.release()
	s.ended = true
	s.n.disks.waiters.replace(never) // so that connections can end while the disk hangs
}

// wake wakes the goroutine of each loop that has events, except for one, which may be nil.
func (s *loops) wake(except *loop) {
	for _, l := range s.all {
		if l != except && l.inbox.ready.Load() {
			l.inbox.signal()
		}
	}
}

// close drops all events from now on.
func (s *loops) close() {
	for _, l := range s.all {
		l.inbox.close()
	}
}

// acquire waits until the caller holds the loop. Holding the control loop excludes all others.
func (l *loop) acquire() {
	l.mu.Lock()
	switch s := l.loops; {
	case l != s.control:
		s.gate.RLock()
	case len(s.data) > 0:
		s.gate.Lock()
	}
}

// tryAcquire is acquire without waiting. If it fails, another goroutine will see the loop's events.
func (l *loop) tryAcquire() bool {
	s := l.loops
	if l != s.control {
		// The gate comes first, because a goroutine that has held mu must look at the inbox again.
		if !s.gate.TryRLock() {
			return false
		}
		if !l.mu.TryLock() {
			s.gate.RUnlock()
			return false
		}
		return true
	}
	if !l.mu.TryLock() {
		return false
	}
	if len(s.data) > 0 && !s.gate.TryLock() {
		l.mu.Unlock()
		l.inbox.signal()
		return false
	}
	return true
}

// release ends acquire. The caller must look at the inboxes again afterwards.
func (l *loop) release() {
	switch s := l.loops; {
	case l != s.control:
		s.gate.RUnlock()
	case len(s.data) > 0:
		s.gate.Unlock()
	}
	l.mu.Unlock()
}

// EventLoops returns the number of event loops that share the node's streams.
func (n *Node) EventLoops() int { return n.cfg.EventLoops }

// ControlSteps returns the number of steps that have paused the data loops. It is 0 for a node with one loop.
func (n *Node) ControlSteps() int64 { return n.loops.controlSteps.Load() }
