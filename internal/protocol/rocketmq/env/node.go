package env

import (
	"log/slog"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/stats"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/counters"
	"trine/internal/service/limits"
	"trine/internal/util/memory"
)

// Node is the node on which a component runs. It is safe for concurrent use.
type Node struct {
	Core    front.Core
	View    *topology.View
	Log     *slog.Logger
	Account *memory.Account // nil if memory is not limited
	Traffic *counters.Meter // may be nil
	Limits  *limits.Limiter // may be nil
	Figures *stats.Figures  // the statistics that RocketMQ's tools show
	Region  string          // the value of MSG_REGION in responses

	Timers
}

// ID returns the node's ID.
func (n *Node) ID() core.NodeID { return n.Core.Self().Node }

// Cluster returns the cluster metadata.
func (n *Node) Cluster() front.Cluster { return n.Core.Cluster() }

// ReadOnly reports whether the cluster is a standby, whose metadata only its link may change.
func (n *Node) ReadOnly() bool {
	_, readOnly := n.Cluster().Get(core.ReadOnlyKey)
	return readOnly
}

// CountDelivered counts messages of a queue that were delivered to a consumer group.
func (n *Node) CountDelivered(group string, q *topology.Queue, messages, bytes int) {
	n.Figures.Got(group, q, messages, bytes)
	if s := q.Stream.Load(); s != nil {
		n.Traffic.Out(s.ID, messages, bytes)
	}
}

// Callbacks is a core.Appender that passes the result of an append to each of its functions.
type Callbacks []func(error)

// Appended implements core.Appender.
func (cs Callbacks) Appended(_ uint64, _ core.Appended, err error) {
	for _, done := range cs {
		done(err)
	}
}

// Timers runs functions after a delay. Its clock advances only in Fire. The zero value is ready for use.
type Timers struct {
	mu      sync.Mutex
	now     core.Now
	started bool // Fire has been called
	pending []timer
}

type timer struct {
	at core.Time
	do func(core.Now)
}

// After calls do from the first Fire after the delay. Use a delay of 0 to leave the event loop or a lock.
func (t *Timers) After(delay core.Time, do func(core.Now)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = append(t.pending, timer{t.now.Mono + delay, do})
}

// LastTick returns the time of the last Fire.
func (t *Timers) LastTick() core.Now {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now
}

// Due reports whether Fire would call a function at the given time.
func (t *Timers) Due(now core.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.pending, func(p timer) bool { return p.at <= now })
}

// Fire advances the clock, and calls the functions that are due. Call it from one goroutine.
func (t *Timers) Fire(now core.Now) {
	t.mu.Lock()
	if !t.started { // the earlier timers were set without a clock
		for i := range t.pending {
			t.pending[i].at += now.Mono
		}
	}
	t.now, t.started = now, true
	var due []timer
	t.pending = slices.DeleteFunc(t.pending, func(p timer) bool {
		if p.at <= now.Mono {
			due = append(due, p)
		}
		return p.at <= now.Mono
	})
	t.mu.Unlock()
	for _, p := range due {
		p.do(now)
	}
}
