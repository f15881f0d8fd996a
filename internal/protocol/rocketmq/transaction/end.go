package transaction

import (
	"math"
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/delay"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Prepare converts a message for q into a half message, and returns the ID of its transaction.
func Prepare(m *message.Message, q *topology.Queue) (id []byte) {
	id = append([]byte{}, m.Prop(wire.PropUniqueKey)...)
	m.SysFlag &^= wire.SysRollback
	m.Props = wire.WithoutProps(make([]byte, 0, len(m.Props)+64), m.Props, wire.PropTransactionID)
	m.Props = wire.AppendProp(m.Props, wire.PropTransactionID, id)
	m.SetDestination(q.Topic, q.ID)
	return id
}

// endTransaction handles EndTransaction. It commits or rolls back the transaction of a half message, after verifying that the
// request matches that message. If the producer does not know the result yet, the transaction stays open.
//
// Producers do not wait for the response and may disconnect immediately, so only the response needs the connection.
func (s *Service) endTransaction(c *conn.Conn, _ core.Now) {
	a, decision := c.Ask(), c.Cmd.Int("commitOrRollback", 0)
	if decision != wire.SysCommit && decision != wire.SysRollback {
		c.OK()
		return
	}
	q, offset := s.Store.QueueAt(c.Cmd.Int("commitLogOffset", -1))
	if q == nil || q.Topic != topology.HalfTopic {
		c.FailAfterSync(wire.SystemError, "find prepared transaction message failed")
		return
	}
	group, transactionID, messageID := c.Cmd.Str("producerGroup"), c.Cmd.Str("transactionId"), c.Cmd.Str("msgId")
	queueOffset, authorize, producerHost := core.Offset(c.Cmd.Int("tranStateTableOffset", int64(offset))), c.Authorizer(), c.Peer
	fail := func(remark string) { c.Locked(func(core.Now) { c.FailTo(a, wire.SystemError, remark) }) }
	respond := func(err error) { c.Finish(a, err) }
	s.Store.Fetch(q.Stream.Load(), offset, func(m *message.Message, stored core.Stamp, err error) {
		if err != nil {
			fail("find prepared transaction message failed: " + err.Error())
			return
		}
		key, now := string(m.Prop(wire.PropUniqueKey)), c.W.Now().Wall
		appendOp := func() { s.Store.Put(topology.OpTopic, q.Group, 0, newOp(offset, stored, now, producerHost), respond) }
		switch denial := authorize(string(m.Prop(wire.PropRealTopic)), auth.Write); {
		case denial != nil:
			c.Locked(func(core.Now) { acl.Deny(&c.Conn, a, denial) })
		case string(m.Prop(wire.PropProducerGroup)) != group:
			fail("the producer group wrong")
		case queueOffset != offset:
			fail("the transaction state table offset wrong")
		case key != "" && transactionID != "" && key != transactionID && key != messageID: // a lost message's offset is reused
			fail("find prepared transaction message failed: the offset belongs to another transaction")
		case decision == wire.SysRollback:
			appendOp()
		default:
			s.commit(q, offset, m, now, func(err error) {
				if err != nil {
					respond(err)
					return
				}
				appendOp()
			})
		}
	})
}

// newOp returns the op message that ends the transaction of the half message with the given offset and store time.
func newOp(half core.Offset, halfStored, now core.Stamp, born wire.Host) *message.Message {
	props := wire.AppendProp([]byte("TAGS\x01d\x02"), interop.PropHalfStored, strconv.FormatInt(int64(halfStored), 10))
	return &message.Message{Body: strconv.AppendInt(nil, int64(half), 10), Props: props, BornMs: int64(now), BornHost: born}
}

// commit stores a half message in its real topic, or in the timer queue if it has a delay, which begins now.
func (s *Service) commit(halfQueue *topology.Queue, offset core.Offset, m *message.Message, now core.Stamp, done func(error)) {
	topic, id := m.Destination()
	broker := halfQueue.Group
	m.Props = wire.WithoutProps(nil, m.Props, wire.PropRealTopic, wire.PropRealQueue, wire.PropCheckTimes)
	m.SysFlag = m.SysFlag&^wire.SysRollback | wire.SysCommit
	m.PreparedOffset = wire.PhysicalOf(halfQueue.Number, int64(offset))
	if at, valid := delay.DeliveryTime(m, now, math.MaxInt32*1000); valid && at > 0 {
		delay.PrepareTimer(m, at, topic, id)
		s.Store.Put(topology.TimerTopic, broker, 0, m, done)
		return
	}
	if t := s.Node.View.Topic([]byte(topic)); t != nil { // its queues may have changed since the send
		if p := t.Part(broker); p != nil {
			id = p.DeliveryQueue(id).ID
		} else if q := s.Available.DeliveryQueue(t, broker, id); q != nil {
			broker, id = q.Group, q.ID
		}
	}
	s.Store.Put(topic, broker, id, m, done)
}

// resumeCheck handles ResumeCheck. It reopens an abandoned transaction, by copying its message from topology.CheckMaxTopic to
// the half topic. Its checks then start over.
func (s *Service) resumeCheck(c *conn.Conn, _ core.Now) {
	a, id := c.Ask(), c.Cmd.Str("msgId")
	_, physical, err := wire.ParseMessageID([]byte(id))
	q, offset := s.Store.QueueAt(physical)
	if err != nil || q == nil || q.Topic != topology.CheckMaxTopic {
		if err != nil || !c.AfterSync() {
			c.Fail(wire.SystemError, "no half message that exceeded the transaction check limit has the ID "+id)
		}
		return
	}
	s.Store.Fetch(q.Stream.Load(), offset, func(m *message.Message, _ core.Stamp, err error) {
		if err != nil {
			c.Finish(a, err)
			return
		}
		s.Store.Put(topology.HalfTopic, q.Group, 0, m, func(err error) { c.Finish(a, err) })
	})
}
