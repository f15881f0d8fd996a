package mqtt

import (
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/ticks"
)

// localQueues tracks the connections whose clean sessions have a queue on this node's disk. If that disk is full, every
// matching publisher in the cluster waits for such a queue, so its client is sent to another node.
type localQueues struct {
	mu       sync.Mutex
	conns    map[*conn]bool
	watching bool      // a check is scheduled
	fullAt   core.Time // when a check first found the disk full, or 0
}

// localBacklogWait is how long a client may take to receive the messages that its queue already has.
const localBacklogWait = 5 * core.Second

var errLocalDiskFull = violation(wire.UseAnotherServer, "this node's disk is full; connect to another node")

// shouldShedLocalQueues reports whether this node's disk is full, while another node has space.
func (s *Server) shouldShedLocalQueues() bool {
	return relayNode(s.core.Cluster().Nodes(), s.view.Here, 0) != s.view.Here
}

func (l *localQueues) add(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns == nil {
		l.conns = map[*conn]bool{}
	}
	if l.conns[c] = true; !l.watching {
		l.schedule(c.server)
	}
}

func (l *localQueues) remove(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
}

// schedule plans the next check, if there are connections. The caller holds l.mu.
func (l *localQueues) schedule(s *Server) {
	if l.watching = len(l.conns) > 0; l.watching {
		s.later(s.clock().Mono+core.Time(ticks.Until()), func() { l.check(s) })
	}
}

func (l *localQueues) check(s *Server) {
	full, now := s.shouldShedLocalQueues(), s.clock().Mono
	var affected []*conn
	l.mu.Lock()
	if !full || len(l.conns) == 0 {
		l.fullAt = 0
	} else {
		for c := range l.conns {
			affected = append(affected, c)
		}
		if l.fullAt == 0 {
			l.fullAt = now
		}
	}
	overdue := now-l.fullAt >= localBacklogWait
	l.schedule(s)
	l.mu.Unlock()
	for _, c := range affected {
		c.locked(func() {
			if o := &c.outbound; overdue || o.idle() && len(o.released) == 0 {
				c.fail(errLocalDiskFull)
			}
		})
	}
}
