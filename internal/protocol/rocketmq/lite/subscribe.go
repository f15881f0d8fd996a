package lite

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// subscribe changes a client's subscriptions. The fields action and start are a dispatch.Op and a dispatch.Start. The body
// has the names of the lite topics, separated by spaces.
func (s *Service) subscribe(c *remoting.Conn, _ string) {
	t, q := s.consumer(c)
	if t == nil {
		return
	}
	q.Op, q.Start, q.At = dispatch.Op(c.Cmd.Int("action", 0)), dispatch.Start(c.Cmd.Int("start", 0)), c.Cmd.Int("at", 0)
	overQuota := fmt.Sprintf("lite subscription quota exceeded: the limits are %d per client and %d per topic", q.Quota, dispatch.SubscriptionsMax)
	for name := range strings.FieldsSeq(string(c.Cmd.Body)) {
		if why := topology.WrongLiteName(name); why != "" {
			c.Fail(wire.InvalidParameter, why)
			return
		}
		if q.Names = append(q.Names, name); len(q.Names) > groupconfig.LiteQuotaMax {
			c.Fail(wire.LiteQuotaExceeded, overQuota)
			return
		}
	}
	switch {
	case q.Op < dispatch.Subscribe || q.Op > dispatch.Replace || q.Start > dispatch.End || q.At < 0:
		c.Fail(wire.InvalidParameter, "invalid action or offset option")
		return
	case q.Op != dispatch.Unsubscribe && len(q.Names) > 0 && !s.mayConsume(c, q.Group):
		return
	case q.Wildcard && q.Op == dispatch.Subscribe:
		c.Fail(wire.IllegalOperation, "group "+q.Group+" consumes all lite topics and cannot subscribe to individual ones")
		return
	}
	ask := c.Ask()
	done := func(a *dispatch.Answer, err error) {
		c.Locked(func(core.Now) {
			if err == nil && a.Code == dispatch.OverQuota {
				c.FailTo(ask, wire.LiteQuotaExceeded, overQuota)
				return
			}
			if c.Outcome(ask, err); err == nil {
				notify(c, q.Client, a.Evicted)
			}
		})
	}
	var queues []*topology.Queue
	if q.Start != dispatch.Last {
		for _, p := range t.Parts {
			queues = append(queues, p.Queues...)
		}
	}
	s.ends(queues, q, func() { s.ask(t.Name, *q, done) })
}

// ends notes where queues end, as far as they answer, so that a subscription's start counts what was sent before it.
func (s *Service) ends(queues []*topology.Queue, q *dispatch.Request, then func()) {
	if len(queues) == 0 {
		then()
		return
	}
	st := queues[0].Stream.Load()
	if st == nil || s.o.Orphaned(st) {
		s.ends(queues[1:], q, then)
		return
	}
	s.core.Log().Find(core.Find{Stream: st.ID, Kind: core.FindStable}, func(end core.Found, err error) {
		if err == nil {
			q.Ends = append(q.Ends, dispatch.Place{Queue: queueName(queues[0]), Offset: end.Offset})
		}
		s.ends(queues[1:], q, then)
	})
}

// notify tells a client that others have taken over lite topics. Lock held.
func notify(c *remoting.Conn, who dispatch.Client, names []string) {
	for _, name := range names {
		c.Request(wire.UnsubscribedLite, func(w *wire.Writer) {
			w.Str("consumerGroup", who.Group)
			w.Str("clientId", who.ID)
			w.Str("liteTopic", name)
		}, nil, nil)
	}
}
