package coordinator

import (
	"log/slog"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/uptime"
)

// Coordinator stores offsets and runs the group members of one node. It is safe for concurrent use. It holds no lock
// while it calls a callback, and never calls one from within a method.
type Coordinator struct {
	core   front.Core
	log    *slog.Logger
	timers front.Timers

	mu       sync.Mutex
	closed   bool
	writers  map[core.StreamID]*offsetWriter
	warnedAt time.Time // about offsets that were not stored

	groups   map[string]*group // of all nodes, by key prefix; nil until the first Join
	changed  map[*group]bool   // the groups that need to be reconciled
	failed   map[*group]bool   // those that need it at the next check, because an update failed
	members  int               // on this node
	lastID   uint64
	alone    bool // the node had no lease at the last check
	running  bool // reconcile is running or scheduled
	checking bool // check is scheduled

	verification verification
}

// New returns a Coordinator.
func New(c front.Core, log *slog.Logger) *Coordinator {
	return &Coordinator{core: c, log: log, writers: map[core.StreamID]*offsetWriter{},
		verification: verification{origin: uptime.Now()}}
}

// Close stops all activity, and waits until no member's callback is running. It first waits a moment for offsets that
// are not stored yet.
func (c *Coordinator) Close() {
	c.drainOffsets()
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.timers.Close()
}

// after calls do on another goroutine when d has passed.
func (c *Coordinator) after(d core.Time, do func()) { c.timers.At(0, d, do) }
