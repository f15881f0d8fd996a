package send

import (
	"cmp"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/delay"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/transaction"
	"trine/internal/protocol/rocketmq/wire"
)

// divert reports whether a message must not go directly to its queue q. In that case, it has appended the message to an
// internal topic or a dead-letter queue, or has failed the request.
func (s *Session) divert(now core.Now, h *header, p pendingSend, q *topology.Queue, m *message.Message) bool {
	level, _ := wire.ParseInt(m.Prop(wire.PropDelay))
	if level <= 0 && s.divertToTimer(now, p, q, m) { // a delay level overrides a delivery time
		return true
	}
	// Clients before 4.6.1 do not remove the transaction's property when they send a message back for a retry.
	if m.Transactional() && (h.reconsumeTimes <= 0 || level <= 0) {
		if p.broker.Settings.RejectTransactions {
			s.conn.Fail(wire.NoPermission, "the broker["+p.broker.Name+"] sending transaction message is forbidden")
			return true
		}
		p.transactionID = transaction.Prepare(m, q)
		s.appendTo(p, topology.HalfTopic, 0, m)
		return true
	}
	if group, isRetry := strings.CutPrefix(q.Topic, topology.RetryPrefix); isRetry {
		limit, enabled := s.retryLimit(group, h.maxReconsumeTimes)
		// An orderly consumer sends a message back only when it has given up.
		if h.reconsumeTimes > limit || !enabled || s.service.Members.Locks.Orderly(group, now.Wall) {
			m.SetDelayLevel(-1)
			s.appendTo(p, topology.DlqPrefix+group, 0, m)
			return true
		}
	}
	if level > 0 {
		m.Props = wire.WithoutProps(nil, m.Props, wire.PropDelaySeconds, wire.PropDelayMs, wire.PropDeliverMs)
		m.SetDestination(q.Topic, q.ID)
		p.delayed = delayedSend{q, now.Wall + core.Stamp(p.broker.Settings.Delays[p.broker.Settings.Level(level)])}
		s.appendTo(p, topology.ScheduleTopic, p.broker.Settings.Level(level), m)
	}
	return level > 0
}

// divertToTimer is the part of divert for a message with a delivery time.
func (s *Session) divertToTimer(now core.Now, p pendingSend, q *topology.Queue, m *message.Message) bool {
	limit := p.broker.Settings.TimerMaxMs
	at, valid := delay.DeliveryTime(m, now.Wall, limit)
	if !valid {
		s.conn.Fail(wire.MessageIllegal, fmt.Sprintf("timer message illegal, the delay time should not be bigger than the max delay %dms", limit))
		return true
	}
	if at == 0 || m.Transactional() { // in a transaction, the delay begins with the commit
		return false
	}
	delay.PrepareTimer(m, at, q.Topic, q.ID)
	if !strings.HasPrefix(q.Topic, topology.RetryPrefix) {
		p.recallHandle = delay.RecallHandle(m, q)
	}
	p.delayed = delayedSend{q, at}
	s.appendTo(p, topology.TimerTopic, 0, m)
	return true
}

// retryLimit returns how often a group's messages are retried, and whether the group has a retry queue. The consumer's own
// limit applies unless it is negative.
func (s *Session) retryLimit(group string, requested int64) (limit int64, enabled bool) {
	settings := s.service.Groups.Of(group)
	if requested < 0 {
		requested = int64(settings.RetryMax)
	}
	return requested, settings.RetryQueues > 0
}

// appendTo appends a message to a queue of another topic on the send's broker.
func (s *Session) appendTo(p pendingSend, topic string, id int, m *message.Message) {
	if err := m.CheckProps(topic); err != nil {
		s.fail(p, err)
		return
	}
	records := m.RecordIn(&s.arena)
	s.withQueue(p, topic, id, func(q *topology.Queue) {
		p.queue = q
		s.append(p, records)
	})
}

// withQueue calls do with a queue on the send's broker, after creating the topic if necessary. If that fails, so does the send.
func (s *Session) withQueue(p pendingSend, topic string, id int, do func(*topology.Queue)) {
	queues, broker := s.service.Store, p.broker.Name
	if q := queues.Queue(topic, broker, id); q != nil {
		do(q)
		return
	}
	s.arena.Retain()
	queues.CreateTopic(topic, broker, func(err error) {
		s.conn.Locked(func(now core.Now) {
			q := queues.Queue(topic, broker, id)
			if err == nil && q == nil {
				err = &core.Error{Op: "send", Name: topic, Kind: core.Unavailable, Detail: fmt.Sprintf("queue %d not found on broker %s", id, broker)}
			}
			if err != nil {
				s.fail(p, err)
				return
			}
			do(q)
			s.conn.Flush(now)
		})
	})
}

// sendBack handles SendMessageBack, by which a consumer reports that it has failed to process a stored message. A copy of
// the message reaches the group's retry topic after a delay, or its dead-letter queue after the last retry.
func (s *Session) sendBack(core.Now) {
	c, group := s.conn, s.conn.Cmd.Str("group")
	q, offset := s.service.Store.QueueAt(c.Cmd.Int("offset", -1))
	if q == nil {
		c.FailAfterSync(wire.SystemError, "look message by offset failed, "+c.Cmd.Str("offset"))
		return
	}
	if err := topology.CheckName(topology.RetryPrefix + group); err != nil || group == "" {
		c.Fail(wire.InvalidParameter, "cannot derive a valid retry topic name from the group name")
		return
	}
	p := pendingSend{Ask: c.Ask(), broker: s.service.Node.View.Group(q.Group), count: 1, origin: core.OriginMoved}
	level, limit, originID := c.Cmd.Int("delayLevel", 0), c.Cmd.Int("maxReconsumeTimes", -1), c.Cmd.Str("originMsgId")
	if originID == "" {
		originID = string(wire.AppendMessageID(nil, &c.Local, wire.PhysicalOf(q.Number, int64(offset))))
	}
	s.service.Store.Fetch(q.Stream.Load(), offset, func(m *message.Message, _ core.Stamp, err error) {
		c.Locked(func(now core.Now) {
			if err != nil {
				c.FailTo(p.Ask, wire.SystemError, "look message by offset failed: "+err.Error())
				return
			}
			reserved := c.Own(m.TakeReservation())
			p.onResult = func(err error) {
				c.Release(reserved)
				if err == nil {
					s.service.Node.Figures.SentBack(group, q)
				}
				c.Outcome(p.Ask, err)
			}
			setOrigin(m, q.Topic, originID)
			s.scheduleRetry(p, group, m, level, limit)
			c.Flush(now)
		})
	})
}

// setOrigin records a message's original topic and ID, unless an earlier retry has done that.
func setOrigin(m *message.Message, topic, id string) {
	props := wire.WithoutProps(nil, m.Props, wire.PropWait)
	if m.Prop(wire.PropRetryTopic) == nil {
		props = wire.AppendProp(props, wire.PropRetryTopic, topic)
	}
	props = wire.AppendProp(props, wire.PropWait, "false")
	if m.Prop(wire.PropOriginID) == nil {
		props = wire.AppendProp(props, wire.PropOriginID, id)
	}
	m.Props = props
}

// scheduleRetry appends a message that was sent back to a delay level, or to the dead-letter queue if level is negative or
// the retries are used up. Level 0 selects a delay that grows with each retry.
func (s *Session) scheduleRetry(p pendingSend, group string, m *message.Message, level, requestedLimit int64) {
	limit, enabled := s.retryLimit(group, requestedLimit)
	retries := int64(m.ReconsumeTimes)
	m.ReconsumeTimes++
	if retries >= limit || level < 0 || !enabled {
		m.SetDelayLevel(0)
		s.appendTo(p, topology.DlqPrefix+group, 0, m)
		return
	}
	level = cmp.Or(level, 3+retries)
	m.SetDelayLevel(level)
	m.SetDestination(topology.RetryPrefix+group, 0)
	// The retry topic does not exist yet if the group has never sent a heartbeat.
	s.withQueue(p, topology.RetryPrefix+group, 0, func(*topology.Queue) {
		s.appendTo(p, topology.ScheduleTopic, p.broker.Settings.Level(level), m)
	})
}
