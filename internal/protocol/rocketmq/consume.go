package rocketmq

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/filter"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// clientHandlers are what every client asks of a broker.
var clientHandlers = map[int]func(*Conn, core.Now){
	wire.HeartBeat:         (*Conn).heartbeat,
	wire.UnregisterClient:  (*Conn).unregister,
	wire.ConsumerList:      (*Conn).consumerList,
	wire.CheckClientConfig: (*Conn).checkClient,
	wire.EndTransaction:    (*Conn).endTransaction,
	wire.ResumeCheck:       (*Conn).resumeCheck,
	wire.ViewMessage:       (*Conn).viewMessage,
	wire.QueryMessage:      (*Conn).queryMessage,
	wire.SendReply:         (*Conn).sendReply,
	wire.SendReplyV2:       (*Conn).sendReply,
	wire.RecallMessage:     (*Conn).recall,
}

// consumerHandlers are what consumers ask.
var consumerHandlers = map[int]func(*Conn, core.Now){
	wire.QueryConsumerOffset:  (*Conn).queryOffset,
	wire.UpdateConsumerOffset: (*Conn).updateOffset,
	wire.MaxOffset:            (*Conn).maxOffset,
	wire.MinOffset:            (*Conn).minOffset,
	wire.SearchOffset:         (*Conn).searchOffset,
	wire.EarliestStamp:        (*Conn).earliestStamp,
	wire.SendMessageBack:      (*Conn).sendBack,
	wire.LockQueues:           (*Conn).lockQueues,
	wire.UnlockQueues:         (*Conn).unlockQueues,
}

// asked gives the queue that a request is about. Where there is none the request
// was answered, or will be.
func (c *Conn) asked() *topology.Queue {
	t := c.f.view.Topic(c.Cmd.Get("topic"))
	id := int(c.Cmd.Int("queueId", -1))
	if t != nil {
		if p := c.partOf(t, c.Cmd.Get("bname"), id); p != nil && id >= 0 && id < len(p.Queues) &&
			p.Queues[id].Stream.Load() != nil {
			return p.Queues[id]
		}
	}
	if t == nil {
		c.FailAfterSync(wire.TopicNotExist, "topic "+c.Cmd.Str("topic")+" does not exist")
	} else {
		c.FailAfterSync(wire.SystemError, fmt.Sprintf("invalid queueId %d: topic %s has no such queue on broker %s", id, t.Name,
			c.brokerName(c.Cmd.Get("bname"))))
	}
	return nil
}

// find asks the core where something is in a queue and answers with the offset.
func (c *Conn) find(q *topology.Queue, find core.Find, reply func(a remoting.Ask, found core.Found)) {
	c.findFor(c.Ask(), q, find, reply)
}

func (c *Conn) findFor(a remoting.Ask, q *topology.Queue, find core.Find,
	reply func(a remoting.Ask, found core.Found)) {
	told := false // guarded by the connection's lock
	s := q.Stream.Load()
	c.f.locate(s, find, func(found core.Found, err error) {
		c.Locked(func(core.Now) {
			switch {
			case told:
			case err != nil:
				c.FailTo(a, remoting.CodeOf(err), err.Error())
			default:
				reply(a, found)
			}
			told = true
		})
	})
	c.forTools(s, func() bool { return !told }, func() {
		told = true
		reply(a, core.Found{})
	})
}

// locate asks the core where something is in a stream. While only slaves can be
// asked, one of them tells its own first and last offset.
func (f *Front) locate(s *core.Stream, find core.Find, done func(core.Found, error)) {
	find.Stream = s.ID
	if find.Kind != core.FindStart && find.Kind != core.FindEnd || !f.orphaned(s) {
		f.core.Log().Find(find, done)
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: s.ID, From: math.MaxInt64}}, Copy: true} // returns only the offsets
	f.core.Log().Read(r, func(as []core.ReadAnswer) {
		a := &as[0]
		if a.Err != nil && core.KindOf(a.Err) != core.OutOfRange {
			done(core.Found{}, a.Err)
			return
		}
		found := core.Found{Offset: a.Start, Stamp: -1, Epoch: a.Epoch}
		if find.Kind == core.FindEnd {
			found.Offset = max(a.Committed, a.Start)
		}
		done(found, nil)
	})
}

func (c *Conn) replyOffset(a remoting.Ask, v int64) {
	if a.Oneway {
		return
	}
	c.AnswerTo(a, wire.Success, "").Int("offset", v)
	c.End()
}

// replyBoundary answers with the start or the end of a queue.
func (c *Conn) replyBoundary(a remoting.Ask, q *topology.Queue, kind core.FindKind) {
	c.findFor(a, q, core.Find{Kind: kind}, func(a remoting.Ask, found core.Found) { c.replyOffset(a, int64(found.Offset)) })
}

// maxOffset takes code 30: the offset that the next message gets.
func (c *Conn) maxOffset(core.Now) {
	if q := c.asked(); q != nil {
		c.replyBoundary(c.Ask(), q, core.FindEnd)
	}
}

// minOffset takes code 31.
func (c *Conn) minOffset(core.Now) {
	if q := c.asked(); q != nil {
		c.replyBoundary(c.Ask(), q, core.FindStart)
	}
}

// searchOffset takes code 29: the first message at or after a time, or the end.
func (c *Conn) searchOffset(core.Now) {
	q := c.asked()
	if q == nil {
		return
	}
	stamp := core.Stamp(c.Cmd.Int("timestamp", 0))
	if strings.EqualFold(c.Cmd.Str("boundaryType"), "upper") {
		c.searchUpperBoundary(q, stamp)
		return
	}
	if stamp < 0 { // "latest"
		c.replyBoundary(c.Ask(), q, core.FindEnd)
		return
	}
	c.find(q, core.Find{Kind: core.FindStamp, Stamp: stamp}, func(a remoting.Ask, found core.Found) {
		if found.Offset >= 0 {
			c.replyOffset(a, int64(found.Offset))
			return
		}
		c.replyBoundary(a, q, core.FindEnd)
	})
}

// searchUpperBoundary responds with the last message at or before a time, or with the queue's start if there is none.
func (c *Conn) searchUpperBoundary(q *topology.Queue, stamp core.Stamp) {
	replyPrevious := func(a remoting.Ask, next core.Found) {
		c.findFor(a, q, core.Find{Kind: core.FindStart}, func(a remoting.Ask, start core.Found) {
			c.replyOffset(a, int64(max(next.Offset-1, start.Offset)))
		})
	}
	later := min(max(stamp, 0), math.MaxInt64-1) + 1
	c.find(q, core.Find{Kind: core.FindStamp, Stamp: later}, func(a remoting.Ask, next core.Found) {
		if next.Offset < 0 {
			c.findFor(a, q, core.Find{Kind: core.FindEnd}, replyPrevious)
			return
		}
		replyPrevious(a, next)
	})
}

// earliestStamp takes code 32: when the first message was stored.
func (c *Conn) earliestStamp(core.Now) {
	q := c.asked()
	if q == nil {
		return
	}
	c.find(q, core.Find{Kind: core.FindStamp, Stamp: 0}, func(a remoting.Ask, found core.Found) {
		stamp := int64(found.Stamp)
		if found.Offset < 0 {
			stamp = -1
		}
		c.AnswerTo(a, wire.Success, "").Int("timestamp", stamp)
		c.End()
	})
}

// queryOffset takes code 14. A group without an offset starts at 0 where nothing
// was dropped yet, as with RocketMQ while a queue's head is in memory.
func (c *Conn) queryOffset(core.Now) {
	q := c.asked()
	if q == nil {
		return
	}
	group, a := c.Cmd.Str("consumerGroup"), c.Ask()
	zero := c.Cmd.Str("setZeroIfNotFound") != "false"
	none := func() {
		c.FailTo(a, wire.QueryNotFound,
			"offset not found; the group may be consuming for the first time")
	}
	answer := func(v core.Offset, known bool, err error) {
		c.Locked(func(core.Now) {
			switch {
			case err != nil:
				c.FailTo(a, wire.SystemError, err.Error())
			case known:
				c.replyOffset(a, int64(v))
			case !zero:
				none()
			default:
				// Only what is known to be so: a client that hears "not found" for a moment's trouble
				// begins at the queue's end, and never gets what waits there.
				c.findFor(a, q, core.Find{Kind: core.FindStart}, func(a remoting.Ask, found core.Found) {
					if found.Offset > 0 {
						none()
						return
					}
					c.replyOffset(a, 0)
				})
			}
		})
	}
	if len(c.updates.records) > 0 { // a commit arrived together with this query, or with a recent pull
		c.commit()
	}
	c.f.offsets.afterPendingCommits(func() {
		c.f.offsets.current(func(err error) {
			if err != nil {
				answer(0, false, err)
				return
			}
			c.f.offsets.resolve(group, q, answer)
		})
	})
}

// updateOffset takes code 15. Some clients send -1 for queues that they have not
// begun: that says nothing.
func (c *Conn) updateOffset(core.Now) {
	q := c.asked()
	if q == nil {
		return
	}
	group, a := c.Cmd.Get("consumerGroup"), c.Ask()
	at := c.Cmd.Int("commitOffset", -1)
	if at < 0 || len(group) == 0 {
		c.FailTo(a, wire.Success, "")
		return
	}
	if !topology.NamesGroup(group) {
		c.FailTo(a, wire.GroupNotExist, fmt.Sprintf("Group %.255s not exist!", group))
		return
	}
	if !c.f.offsets.knowsGenerations() || !c.inCurrentHistory(group, q) {
		c.f.offsets.commitInStoredHistory(string(group), q, core.Offset(at), func(err error) { c.Finish(a, err) })
		return
	}
	order := c.f.offsets.orderOf(group, q)
	if order.flags&orderPending != 0 { // RocketMQ also reports success
		c.FailTo(a, wire.Success, "")
		return
	}
	c.f.pops.Went(string(group), q, core.Offset(at))
	r := c.f.offsets.ordered(offsetRecord(group, q, core.Offset(at)), commitOrder{generation: order.generation})
	if a.Oneway {
		c.updates.add(r, nil)
		return
	}
	c.updates.add(r, func(err error) { c.Finish(a, err) })
}

// checkClient takes code 46: whether a subscription can be understood.
func (c *Conn) checkClient(core.Now) {
	var body struct {
		Data struct {
			Sub  string `json:"subString"`
			Kind string `json:"expressionType"`
		} `json:"subscriptionData"`
	}
	if err := json.Unmarshal(c.Cmd.Body, &body); err != nil {
		c.Fail(wire.SystemError, "invalid subscription in request body")
		return
	}
	if _, err := filter.New(body.Data.Sub, body.Data.Kind); err != nil {
		c.Fail(wire.SubscriptionParse, err.Error())
		return
	}
	c.OK()
}
