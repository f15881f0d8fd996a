package rocketmq

import (
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/nameserver"
)

// watchers are what Tick does beside the timers: see Front.Tick.
type watchers struct {
	timeMu sync.Mutex
	now    core.Now
	timers []timer

	returns int // of nodes, as Tick saw them
	tracker front.ReachTracker

	// Every send and pull uses these, so they have no lock.
	picks    atomic.Uint32
	liveness atomic.Pointer[liveness] // nil before the first Tick
	reach    atomic.Pointer[front.Reach]
	stalled  atomic.Pointer[[]core.NodeID] // nodes whose disk is stalled; nil if there is none
}

// liveness is the state of the nodes at the last Tick.
type liveness struct {
	living map[core.NodeID]bool
	alone  bool // this node has no lease, so it cannot remove a slave from the in-sync replicas
}

// Tick does what is due; call it at least every 100 ms, from one goroutine.
func (f *Front) Tick(now core.Now) {
	nodes := f.core.Cluster().Nodes()
	living := make(map[core.NodeID]bool, len(nodes))
	self := front.SelfIn(nodes)
	alone := self.Doubted
	var stalled []core.NodeID
	for _, n := range nodes {
		living[n.Node] = n.Alive && (n.Self || !n.Doubted && !slices.Contains(self.Health.Unreachable, n.Node))
		if nameserver.Stalled(&n) {
			stalled = append(stalled, n.Node)
		}
	}
	if stalled == nil {
		f.stalled.Store(nil)
	} else {
		f.stalled.Store(&stalled)
	}
	reach := f.tracker.Observe(now.Mono, nodes, front.FailureTimeout(f.core.Cluster()).Wait)
	f.reach.Store(reach)
	f.own.SetCutOff(reach != nil && reach.Isolated && !reach.QuorumLost)
	before := f.liveness.Swap(&liveness{living, alone})
	back := before != nil && slices.ContainsFunc(nodes, func(n core.NodeInfo) bool {
		return living[n.Node] && !before.living[n.Node]
	})
	f.timeMu.Lock()
	if before == nil { // the earlier timers were set without a clock
		for i := range f.timers {
			f.timers[i].at += now.Mono
		}
	}
	f.now = now
	var due []timer
	f.timers = slices.DeleteFunc(f.timers, func(l timer) bool {
		if l.at > now.Mono {
			return false
		}
		due = append(due, l)
		return true
	})
	f.timeMu.Unlock()
	if back {
		f.remind()
	}
	for _, l := range due {
		l.do(now)
	}
	f.back.tick(now)
	f.trans.tick(now)
	f.lockExpiry.tick(now.Mono, f.core.Cluster(), self.Leads)
	f.followSuspensions(nodes)
	f.pops.Tick(now)
	f.figures.Tick(now, func(queue uint32) bool { return f.view.Queue(queue) != nil })
}

// Consumers whose routes lacked a node for a while gave up its queues, and look again every 20 s by
// themselves. So they are told to, once they had time to ask for routes: that they do every 30 s, or every
// second where somebody wants it so.
var remindAfter = []core.Time{1200 * core.Millisecond, 2500 * core.Millisecond, 31 * core.Second}

// remind has the consumers on this node divide their queues again soon. Nodes that come and go on a busy
// machine are waited for: only the last return counts.
func (f *Front) remind() {
	f.returns++
	mine := f.returns
	for _, d := range remindAfter {
		f.after(d, func(core.Now) {
			if f.returns == mine {
				f.notifyAllMembers()
			}
		})
	}
}

// after calls do, from Tick, when d has passed.
func (f *Front) after(d core.Time, do func(now core.Now)) {
	f.timeMu.Lock()
	f.timers = append(f.timers, timer{f.now.Mono + d, do})
	f.timeMu.Unlock()
}

// waitsInVain says whether what this node appends to a stream can not hold before the
// other nodes are back: its slave does not answer, and only they could leave that out.
func (f *Front) waitsInVain(s *core.Stream) bool {
	l := f.liveness.Load()
	return l != nil && l.alone && s.Leader == f.core.Self().Node && s.Policy.Election == core.ElectNone &&
		s.Policy.Commit == core.CommitInSync && s.InSyncCount() > 1
}

// alive says whether a node lived, and was heard of, when Tick last looked.
func (f *Front) alive(n core.NodeID) bool {
	l := f.liveness.Load()
	if l == nil {
		return true
	}
	alive, known := l.living[n]
	return alive || !known
}

func (f *Front) pick() uint32 { return f.picks.Add(1) }

// clock gives the time of the last Tick.
func (f *Front) clock() core.Now {
	f.timeMu.Lock()
	defer f.timeMu.Unlock()
	return f.now
}

// timer is something to do at a time.
type timer struct {
	at core.Time
	do func(now core.Now)
}
