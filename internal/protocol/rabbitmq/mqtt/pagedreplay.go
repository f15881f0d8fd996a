package mqtt

import (
	"context"
	"errors"
	"hash/fnv"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/retained"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/topology"
)

// pagedReplay sends the retained messages for new subscriptions from their store, with the subscriptions' QoS. It is
// used if copies in the session's queue could displace other messages. Each page is committed in the session before it
// is sent, and the next one follows when the client has acknowledged it. A message's place in the page determines its
// packet ID, so the next connection can continue.
type pagedReplay struct {
	subs []wire.Subscription // whose messages remain; next and page refer to the first one
	next core.Offset         // see session.Replay
	page []uint64
	open int   // entries of page that are not 0
	task *task // or nil

	stored *session.Replay // of the previous connection, until CONNACK
}

// pagedMessage is a message of the current page.
type pagedMessage struct {
	*mapping.Message
	index int
	dup   bool
}

func pagedPacketID(index int) uint16 { return uint16(sessionIDs + sharedIDs + 1 + index) }

func hashFilter(filter string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(filter))
	return h.Sum64()
}

// limited reports whether a policy or an argument limits the backlog of a session's queue.
func (s *Server) limited(q *model.Queue) bool {
	if current := s.view.Queue(q.VHost, q.Name); current != nil {
		q = current
	}
	set := q.Stream.Queue
	return set != nil && (set.LengthMax != 0 && set.LengthMax < replayedMax || set.BytesMax != 0 || set.TTLMs >= 0 || q.Rules().TTLMs >= 0)
}

func (p *pagedReplay) encode() *session.Replay {
	if len(p.subs) == 0 {
		return p.stored
	}
	stored := &session.Replay{Next: uint64(p.next), Page: slices.Clone(p.page)}
	for i := range p.subs {
		stored.Filters = append(stored.Filters, hashFilter(p.subs[i].Filter))
	}
	return stored
}

// replayPaged starts the replay for subscriptions that are about to be confirmed. It returns once the session will
// remember them, and once the first page precedes later messages, unless an earlier replay is still running.
func (c *conn) replayPaged(ctx context.Context, filters []string, subs map[string]*subscription) error {
	var added []wire.Subscription
	isAdded := map[string]bool{}
	for _, filter := range filters {
		var a retained.Answer
		search := retained.Request{Filter: filter, Limit: 1}
		if err := ignoreNotExist(c.server.ask(ctx, topology.RetainedName(c.VHost()), search.Fields, a.Fields)); err != nil {
			return err
		} else if a.Matches > 0 {
			added, isAdded[filter] = append(added, subs[filter].Subscription), true
		}
	}
	if len(added) == 0 {
		return nil
	}
	waitCtx, proceed := context.WithCancel(ctx)
	defer proceed()
	var running, persistent bool
	c.locked(func() {
		p := &c.outbound.paged
		if running, persistent = len(p.subs) > 0, c.persistent(); running { // a filter waits only once
			waiting := slices.DeleteFunc(p.subs[1:], func(s wire.Subscription) bool {
				return c.subs.get(s.Filter) == nil || isAdded[s.Filter]
			})
			p.subs = p.subs[:1+len(waiting)]
		}
		if p.subs = append(p.subs, added...); !running {
			c.startPaged(proceed)
		}
	})
	if persistent {
		if err := c.commit(ctx); err != nil {
			return err
		}
	}
	if !running {
		<-waitCtx.Done()
	}
	return ctx.Err()
}

// resumeReplay continues the replay of the previous connection, if there was one.
func (c *conn) resumeReplay() {
	p := &c.outbound.paged
	stored := p.stored
	if p.stored = nil; stored == nil {
		return
	}
	byHash := map[uint64]wire.Subscription{}
	for _, sub := range c.subs.list {
		byHash[hashFilter(sub.Filter)] = sub.Subscription
	}
	for i, hash := range stored.Filters {
		if sub, exists := byHash[hash]; exists || i == 0 { // the page of the first one must be completed
			p.subs = append(p.subs, sub)
		}
	}
	p.next, p.page = core.Offset(stored.Next), stored.Page
	for _, entry := range p.page {
		p.open += count(entry != 0)
	}
	c.startPaged(func() {})
}

// startPaged starts the task that works through the subscriptions. It calls waiting before it waits for the client.
func (c *conn) startPaged(waiting func()) {
	o := &c.outbound
	o.replay.readers++
	c.start(&o.paged.task, func(ctx context.Context) error {
		defer waiting()
		defer c.locked(func() { o.replay.finish(1, 0) })
		var sub wire.Subscription
		var from core.Offset
		c.locked(func() { sub, from = o.paged.subs[0], o.paged.next })
		err := c.repeatPage(ctx, sub.Filter)
		for more := true; more && err == nil; from = 0 {
			if sub.Filter != "" {
				err = c.scan(ctx, sub.Filter, from, func(messages []*mapping.Message) error { return c.sendPages(ctx, sub, messages, waiting) })
			}
			if err != nil && !errors.Is(err, errStopScan) {
				break
			}
			err = nil
			c.locked(func() {
				p := &o.paged
				p.subs, p.next, p.page = p.subs[1:], 0, nil
				if more = len(p.subs) > 0; more {
					sub = p.subs[0]
				}
				c.commitLazily()
			})
		}
		return err
	})
}

var errStopScan = errors.New("no further retained messages are needed")

func (c *conn) commitLazily() {
	if c.persistent() {
		c.changes()
	}
}

// sendPages sends messages for a subscription, and waits until the client has acknowledged them.
func (c *conn) sendPages(ctx context.Context, sub wire.Subscription, messages []*mapping.Message, waiting func()) error {
	for page := range slices.Chunk(messages, replayIDs) {
		var unsubscribed, persistent bool
		c.locked(func() {
			p := &c.outbound.paged
			// While deliveries are paused, the subscription may be about to become active.
			if unsubscribed, persistent = c.subs.get(sub.Filter) == nil && !c.outbound.paused, c.persistent(); unsubscribed {
				return
			}
			p.page, p.open = nil, len(page)
			for _, m := range page {
				m.QoS = min(m.QoS, sub.QoS)
				p.page = append(p.page, uint64(m.Version)<<2|uint64(m.QoS))
			}
			p.next = offsetOfVersion(page[len(page)-1].Version) + 1
		})
		if unsubscribed {
			return errStopScan
		}
		if persistent {
			if err := c.commit(ctx); err != nil {
				return err
			}
		}
		c.locked(func() {
			for i, m := range page {
				c.enqueue(delivery{retained: &pagedMessage{Message: m, index: i}})
			}
		})
		waiting()
		if err := c.awaitPage(ctx); err != nil {
			return err
		}
	}
	return nil
}

func offsetOfVersion(version int64) core.Offset { return core.Offset(version - retained.Version(0)) }

// repeatPage completes the page of the previous connection, if there is one. filter is empty if its subscription has ended.
func (c *conn) repeatPage(ctx context.Context, filter string) error {
	p := &c.outbound.paged
	var page []uint64
	var next core.Offset
	c.locked(func() { page, next = slices.Clone(p.page), p.next })
	first := slices.IndexFunc(page, func(entry uint64) bool { return entry != 0 })
	if first < 0 {
		return nil
	}
	found := map[int64]*mapping.Message{}
	if filter != "" {
		err := c.scan(ctx, filter, offsetOfVersion(int64(page[first]>>2)), func(messages []*mapping.Message) error {
			for _, m := range messages {
				if offsetOfVersion(m.Version) >= next {
					return errStopScan
				}
				found[m.Version] = m
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopScan) {
			return err
		}
	}
	c.locked(func() {
		for i, entry := range page {
			if m := found[int64(entry>>2)]; m != nil {
				m.QoS = uint8(entry & 3)
				c.enqueue(delivery{retained: &pagedMessage{Message: m, index: i, dup: true}})
			} else if entry != 0 { // it was replaced or deleted
				c.abandonPaged(i, true)
			}
		}
	})
	return c.awaitPage(ctx)
}

// awaitPage returns once the client has acknowledged the current page, and has read most of the output.
func (c *conn) awaitPage(ctx context.Context) error {
	for {
		var wakeup chan struct{}
		c.locked(func() {
			if c.outbound.paged.open > 0 || c.wire.Out().Len() > replayOutputMax {
				wakeup = c.outbound.replay.wakeup()
			}
		})
		if wakeup == nil {
			return nil
		}
		select {
		case <-wakeup:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// deliverPaged is like deliver, for a message of the current page.
func (c *conn) deliverPaged(m *pagedMessage) bool {
	o, p := &c.outbound, m.Publish
	sub := c.subs.get(o.paged.subs[0].Filter)
	if sub == nil || o.replay.versions[m.Topic] > m.Version {
		c.abandonPaged(m.index, m.dup)
		return true
	}
	if p.PacketID, p.Dup = pagedPacketID(m.index), m.dup && p.QoS > 0; sub.id != 0 {
		p.Properties.SubscriptionIDs = []uint32{sub.id}
	}
	switch {
	case p.QoS > 0 && !c.assignPacketID(&p, true):
		return false
	case !c.writePublish(&p):
		c.abandonPaged(m.index, m.dup)
		return true
	case p.QoS == 0:
		c.finishPaged(m.index)
	default:
		o.addInFlight(p.PacketID, inFlight{offset: core.Offset(m.index), qos: p.QoS})
	}
	c.CountRelayed(1)
	return true
}

// abandonPaged finishes a message without sending it. maybeSent is set if an earlier connection has committed its page.
func (c *conn) abandonPaged(index int, maybeSent bool) {
	if maybeSent && c.outbound.paged.page[index]&3 == 2 {
		c.releasePacketID(pagedPacketID(index))
	}
	c.finishPaged(index)
}

// finishPaged records that a message of the current page will not be sent again.
func (c *conn) finishPaged(index int) {
	p := &c.outbound.paged
	if p.page[index], p.open = 0, p.open-1; p.open == 0 {
		c.outbound.wakeReplay()
	}
	c.commitLazily()
}
