package stream

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/coordinator"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

// updateTimeout is how long a client may take to respond to ConsumerUpdate.
const updateTimeout = 60 * core.Second

// membership is the state of a subscription in a group of single active consumers.
type membership struct {
	member *coordinator.Member
	active bool // as last sent to the client
	paused bool // deliveries wait until the member is known to be still active

	correlation uint32    // of the last ConsumerUpdate
	deadline    core.Time // for its response; 0 once that has arrived
}

// join adds the subscription to the group that its properties name.
func (s *subscription) join(properties wire.Properties, done func(error)) {
	c, q, superStream := s.conn, s.consumer.Queue, properties.Get("super-stream")
	join := func(err error) {
		if err != nil || s.closed {
			done(err)
			return
		}
		group := coordinator.Group{Stream: q.Stream.ID, Name: properties.Get("name")}
		if superStream != "" {
			group.Partition = max(slices.Index(c.partitionsOf(superStream), q.Name), 0)
		}
		member, err := c.server.opts.Coordinator.Join(group, func(active bool) { c.locked(func() { s.update(active) }) })
		if err != nil {
			done(wire.Errorf(wire.PreconditionFailed, "%v", err))
			return
		}
		s.group = &membership{member: member}
		done(nil)
	}
	if superStream != "" {
		c.channel.Sync(join) // all nodes must find the same partition index
	} else {
		join(nil)
	}
}

// recheckDelay is how soon a paused member is asked again whether it may deliver.
const recheckDelay = 20 * core.Millisecond

// mayDeliver reports whether a member of a group may deliver now. If not, resumeMembers tries again.
func (s *subscription) mayDeliver() bool {
	g, w := s.group, s.conn.w
	if g.paused = !g.member.Verified(); g.paused {
		w.TickAt(w.Now().Mono + recheckDelay)
	}
	return !g.paused
}

// resumeMembers continues the deliveries that mayDeliver has paused.
func (c *conn) resumeMembers() {
	for _, s := range c.subscriptions {
		if s.group != nil && s.group.paused && s.mayDeliver() {
			s.enqueue()
			c.serveSubscriptions()
		}
	}
}

// update tells the client that the subscription becomes active or inactive.
func (s *subscription) update(active bool) {
	c, g := s.conn, s.group
	if s.closed {
		return
	}
	s.stop()
	c.serveSubscriptions()
	flag := uint8(0)
	if active {
		flag = 1
	}
	c.send(c.beginRequest(wire.ConsumerUpdate).Uint8(s.id).Uint8(flag))
	g.active, g.correlation, g.deadline = active, c.correlation, c.w.Now().Mono+updateTimeout
	c.w.TickAt(g.deadline)
}

// consumerUpdated handles the response to ConsumerUpdate. It ignores one that a later update has made obsolete.
func (r *request) consumerUpdated() {
	r.finish()
	for _, s := range r.conn.subscriptions {
		g := s.group
		if g == nil || g.deadline == 0 || g.correlation != r.Correlation {
			continue
		}
		if g.deadline = 0; !g.active {
			g.member.Deactivated()
			return
		}
		spec := r.Offset
		if r.Code != wire.OK || spec.Type == wire.OffsetNone {
			spec = s.start
		}
		s.seek(spec, func(err error) {
			if err != nil && !s.closed {
				r.conn.endStream(s.consumer.Queue.Name)
			}
		})
		return
	}
}

// checkConsumerUpdates closes the connection if a response is overdue, so that another consumer can take over. It
// returns when to call it again, or 0.
func (c *conn) checkConsumerUpdates(now core.Time) (next core.Time) {
	for _, s := range c.subscriptions {
		switch {
		case s.group == nil || s.group.deadline == 0:
		case now >= s.group.deadline:
			err := fmt.Errorf("subscription %d did not respond within %ds", s.id, updateTimeout/core.Second)
			c.report("ConsumerUpdate", err)
			c.ForceClose(nil)
			return 0
		default:
			next = model.Earlier(next, s.group.deadline)
		}
	}
	return next
}
