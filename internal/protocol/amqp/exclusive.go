package amqp

import (
	"time"

	"trine/internal/core"
	"trine/internal/protocol/amqp/topology"
)

// removeAgain is between two tries to remove an exclusive queue.
const removeAgain = 500 * time.Millisecond

// departed says whether an exclusive queue's connection was this node's and is over: its queue is
// about to go.
func (f *Front) departed(o core.Owner) bool {
	if self := f.core.Self(); o.Node != self.Node || o.Incarnation != self.Incarnation || o.Conn == 0 {
		return false
	}
	f.mu.Lock()
	c := f.byID[o.Conn]
	f.mu.Unlock()
	return c == nil || c.departed.Load()
}

// removeExclusive removes what this connection owns, then calls done with the lock held. What is
// still being declared is removed when it is there.
func (c *conn) removeExclusive(done func()) {
	open := 1
	one := func() {
		if open--; open == 0 {
			done()
		}
	}
	for _, q := range c.f.view.Owned(c.vhost, c.owner()) {
		open++
		c.f.core.Cluster().Put(c.f.view.RemoveQueue(q), func(_ core.Revision, err error) {
			c.f.removed(q.Stream, err)
			c.w.Lock()
			defer c.w.Unlock()
			one()
		})
	}
	one()
}

// removed takes the outcome of removing the queue of a connection that is over. Nobody else may use
// such a queue, or remove it: where that failed it is tried again for as long as it takes.
func (f *Front) removed(s *core.Stream, err error) {
	if k := core.KindOf(err); k != core.OK && k != core.NotExist {
		f.log.Warn("failed to delete exclusive queue; will retry", "front", "amqp", "stream", s.Name, "err", err)
		time.AfterFunc(removeAgain, func() { f.removeAbandoned(s) })
	}
}

// removeAbandoned removes a queue whose connection is over, if it is still there.
func (f *Front) removeAbandoned(s *core.Stream) {
	host, name, _ := topology.CutName(s.Name, topology.StreamPrefix)
	if q := f.view.Queue(host, name); q != nil && q.Stream.ID == s.ID {
		f.core.Cluster().Put(f.view.RemoveQueue(q), func(_ core.Revision, err error) { f.removed(s, err) })
	}
}
