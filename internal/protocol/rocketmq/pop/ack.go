package pop

import (
	"encoding/json"
	"fmt"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// settling finds what a request that shows a receipt is about; nil: it was answered,
// or will be.
func (s *Service) settling(c *remoting.Conn, home string) (*topology.Queue, wire.Receipt) {
	cmd := &c.Cmd
	r, ok := wire.ParseReceipt(cmd.Get("extraInfo"))
	if !ok {
		c.Fail(wire.SystemError, "invalid extraInfo: "+cmd.Str("extraInfo"))
		return nil, r
	}
	topic, id := cmd.Str("topic"), cmd.Int("queueId", -1)
	t := s.view.Topic([]byte(topic))
	if t == nil {
		c.FailAfterSync(wire.TopicNotExist, fmt.Sprintf("topic[%s] not exist, apply first please!", topic))
		return nil, r
	}
	part := partOf(t, string(r.Broker), home)
	if part == nil || id < 0 || id >= int64(len(part.Queues)) || part.Queues[id].Stream.Load() == nil {
		c.FailAfterSync(wire.MessageIllegal, fmt.Sprintf("queueId[%d] is illegal, topic:[%s] at %s consumer:[%s]", id,
			topic, r.Broker, c.W.Info().Remote))
		return nil, r
	}
	if part.Queues[id].ReadOnly() { // the link would overwrite the acknowledgment
		c.Outcome(c.Ask(), t.RefuseReadOnly("acknowledge in topic"))
		return nil, r
	}
	return part.Queues[id], r
}

// key gives the ledger's name of a queue as a group has it, and notes that it is used, if it ever was.
func (s *Service) key(group string, q *topology.Queue) ledger.Key {
	k, known := ledger.Key{Group: group, Stream: q.Stream.Load().ID}, true
	s.clerk.With(func(l *ledger.Ledger) { known = l.Next(k) >= 0 })
	if known {
		s.counter(group, q)
	}
	return k
}

// within calls do where a queue has an offset, or may have had it; else the request is
// answered.
func (s *Service) within(c *remoting.Conn, k ledger.Key, offset core.Offset, do func(a remoting.Ask)) {
	a := c.Ask()
	next := core.Offset(-1)
	s.clerk.With(func(l *ledger.Ledger) { next = l.Next(k) })
	if 0 <= offset && offset < next {
		do(a)
		return
	}
	s.core.Log().Find(core.Find{Stream: k.Stream, Kind: core.FindEnd}, func(end core.Found, err error) {
		if err == nil && (offset < 0 || offset >= end.Offset) {
			c.Locked(func(core.Now) {
				c.FailTo(a, wire.NoMessage, fmt.Sprintf("offset is illegal, commit:%d, store:~%d", offset,
					end.Offset))
			})
			return
		}
		do(a)
	})
}

// ack acknowledges a popped message, so that it is not delivered again.
func (s *Service) ack(c *remoting.Conn, home string, _ core.Now) {
	q, r := s.settling(c, home)
	if q == nil {
		return
	}
	offset, k := core.Offset(c.Cmd.Int("offset", -1)), s.key(c.Cmd.Str("consumerGroup"), q)
	s.within(c, k, offset, func(a remoting.Ask) {
		hs := []ledger.Held{{Offset: offset, At: core.Stamp(r.PopMs)}}
		s.clerk.Write(s.settled(k, hs, r.Revive), func(err error) { c.Finish(a, err) })
	})
}

// settled gives the entries that settle messages, as the queue of their receipts says.
func (s *Service) settled(k ledger.Key, hs []ledger.Held, revive int64) (entries [][]byte) {
	if revive == wire.PopOrderQueue {
		s.clerk.With(func(l *ledger.Ledger) { entries = l.SettleInOrder(k, hs) })
	}
	if entries == nil {
		entries = [][]byte{ledger.Settle(k, hs)}
	}
	return entries
}

// acks is the body of code 200151. Names are short, or as they were before.
type acks struct {
	Broker string `json:"brokerName"`
	Acks   []struct {
		C     string `json:"c"`
		Group string `json:"consumerGroup"`
		T     string `json:"t"`
		Topic string `json:"topic"`
		SO    int64  `json:"so"`
		Start int64  `json:"startOffset"`
		Q     int64  `json:"q"`
		Queue int64  `json:"queueId"`
		RQ    int64  `json:"rq"`
		Back  int64  `json:"reviveQueueId"`
		PT    int64  `json:"pt"`
		PopMs int64  `json:"popTime"`
		B     []byte `json:"b"` // a bit for each offset from Start on, the lowest first
		Bits  []byte `json:"bitSet"`
	} `json:"acks"`
}

// acksMost bounds what one request may acknowledge: a bit of its body takes 16 bytes here.
const acksMost = 1 << 16

// ackBatch acknowledges several popped messages.
func (s *Service) ackBatch(c *remoting.Conn, home string, _ core.Now) {
	var b acks
	if err := json.Unmarshal(c.Cmd.Body, &b); err != nil || len(b.Acks) == 0 {
		c.Fail(wire.NoMessage, "")
		return
	}
	var entries [][]byte
	total := 0
	for i := range b.Acks {
		a := &b.Acks[i]
		group, topic, bits := a.C+a.Group, a.T+a.Topic, append(a.B, a.Bits...)
		start, id, at := a.SO+a.Start, a.Q+a.Queue, core.Stamp(a.PT+a.PopMs)
		t := s.view.Topic([]byte(topic))
		var part *topology.Part
		if t != nil {
			part = partOf(t, b.Broker, home)
		}
		if part == nil || id < 0 || id >= int64(len(part.Queues)) || part.Queues[id].Stream.Load() == nil {
			if c.AfterSync() {
				return
			}
			continue // as RocketMQ, which tells nobody
		}
		if part.Queues[id].ReadOnly() {
			c.Outcome(c.Ask(), t.RefuseReadOnly("acknowledge in topic"))
			return
		}
		var hs []ledger.Held
		for n := range len(bits) * 8 {
			if bits[n/8]>>(n%8)&1 == 1 {
				if total++; total > acksMost {
					c.Fail(wire.InvalidParameter, fmt.Sprintf("cannot acknowledge more than %d messages in one request", acksMost))
					return
				}
				hs = append(hs, ledger.Held{Offset: core.Offset(start + int64(n)), At: at})
			}
		}
		entries = append(entries, s.settled(s.key(group, part.Queues[id]), hs, a.RQ+a.Back)...)
	}
	if len(entries) == 0 {
		c.OK()
		return
	}
	a := c.Ask()
	s.clerk.Write(entries, func(err error) { c.Finish(a, err) })
}

// Renewal is a field of a request to change the invisible time. Such a request fails with wire.NoMessage if the
// delivery has ended. Only the node that made the delivery can tell, because the others may not know of it yet.
const Renewal = "renewal"

// change changes the time at which a popped message becomes visible again.
func (s *Service) change(c *remoting.Conn, home string, now core.Now) {
	q, r := s.settling(c, home)
	if q == nil {
		return
	}
	offset, k := core.Offset(c.Cmd.Int("offset", -1)), s.key(c.Cmd.Str("consumerGroup"), q)
	invisible := core.Stamp(max(c.Cmd.Int("invisibleTime", 0), 0))
	e := ledger.Extend{Key: k, Held: ledger.Held{Offset: offset, At: core.Stamp(r.PopMs)}, Now: now.Wall,
		Until: now.Wall + invisible, Uncounted: c.Cmd.Bool("suspend")}
	ended := false
	if c.Cmd.Bool(Renewal) {
		s.clerk.With(func(l *ledger.Ledger) { ended = l.Ended(k, e.Held) })
	}
	if ended {
		c.Fail(wire.NoMessage, "the message was acknowledged or delivered again")
		return
	}
	if e.Now <= e.At || r.Revive == wire.PopOrderQueue {
		e.Now = e.At // in order, those taken together keep one name
	}
	s.within(c, k, offset, func(a remoting.Ask) {
		s.clerk.Write([][]byte{e.Encode()}, func(err error) {
			c.Locked(func(core.Now) {
				if err != nil {
					c.Outcome(a, err)
					return
				}
				if a.Oneway {
					return
				}
				w := c.AnswerTo(a, wire.Success, "")
				w.Int("popTime", int64(e.Now))
				w.Int("invisibleTime", int64(e.Until-e.Now))
				w.Int("reviveQid", r.Revive)
				c.End()
			})
		})
	})
}
