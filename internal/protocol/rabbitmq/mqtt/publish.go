package mqtt

import (
	"bytes"
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/service/auth"
)

// A connection's further packets wait while it has this many publishes, or bytes of them, that are not stored.
const (
	pendingPublishesMax = 4096
	pendingBytesMax     = 4 << 20
)

// inbound is the state of the messages that a client publishes.
type inbound struct {
	publisher *model.Publisher
	router    router
	aliases   map[uint16]string
	undecided int       // publishes that wait for a backend's decision
	pausedAt  core.Time // since when the socket is not read, or 0

	// A message is staged if the worker must commit something or update the metadata before it is routed, or if it
	// follows such a message.
	staged   []stagedPublish
	unrouted int // the staged messages, including those that the worker has taken

	repeated []uint64            // the tags of QoS 2 packets whose messages an earlier connection has left in the outbox
	refusing map[uint64][]string // by tag, the streams of the queues that have rejected a message in the outbox

	// At progressAt, the progress of the messages before progressTag is committed; see commitProgressIfDue.
	progressAt  core.Time
	progressTag uint64
	progressDue bool

	acks     []pendingAck // from acks[head] on, in the order of their publishes
	head     int
	firstTag uint64 // of acks[head]
	bytes    int    // of the messages that are staged or unacknowledged
}

type stagedPublish struct {
	message *mapping.Message
	tag     uint64
}

// pendingAck is the PUBACK or PUBREC of a publish. It also tracks a staged message with QoS 0.
type pendingAck struct {
	outboxID uint64 // 0 if the message is not in the session's outbox
	size     int32
	packetID uint16
	qos      uint8
	reason   wire.Reason
	done     bool
	recorded bool // its session.Progress was committed
}

func (in *inbound) full() bool {
	return in != nil && (len(in.acks)-in.head >= pendingPublishesMax || in.bytes >= pendingBytesMax)
}

func (in *inbound) empty() bool { return in == nil || in.head == len(in.acks) }

func (in *inbound) awaitsDecision() bool { return in != nil && in.undecided > 0 }

// takeStaged removes the staged messages that would not overtake those of earlier connections.
func (in *inbound) takeStaged(earlier session.OutboxState) (staged []stagedPublish) {
	if in == nil || earlier == session.OutboxUnrouted {
		return nil
	}
	staged, in.staged = in.staged, nil
	if earlier == session.OutboxWaiting {
		if i := slices.IndexFunc(staged, func(p stagedPublish) bool { return p.message.QoS == 2 }); i >= 0 {
			staged, in.staged = staged[:i], staged[i:]
		}
	}
	return staged
}

// expect adds an acknowledgment, and returns its tag.
func (in *inbound) expect(p *wire.Publish, size int) uint64 {
	if in.head == len(in.acks) || in.head >= pendingPublishesMax {
		in.acks, in.head = in.acks[:copy(in.acks, in.acks[in.head:])], 0
	}
	in.acks = append(in.acks, pendingAck{size: int32(size), packetID: p.PacketID, qos: p.QoS})
	in.bytes += size
	return in.firstTag + uint64(len(in.acks)-in.head-1)
}

func (in *inbound) ack(tag uint64) *pendingAck { return &in.acks[in.head+int(tag-in.firstTag)] }

func (c *conn) openInbound() *inbound {
	if c.inbound == nil {
		p := c.openChannel().NewPublisher(model.PublisherOptions{OnOutcomes: c.handleOutcomes, OnRefusal: c.noteRefusal,
			OnError: func(_ uint64, err error) { c.fail(err) }})
		p.RetryUnavailable()      // the failure of one subscriber's node must not disconnect the publisher
		if c.version == wire.V5 { // earlier versions have no negative acknowledgment
			p.ReportDownQueues()
		}
		c.inbound = &inbound{publisher: p}
	}
	return c.inbound
}

// checkLimits applies the limits of a message.
func (c *conn) checkLimits(p *wire.Publish) error {
	switch {
	case len(p.Payload) > c.Limits.MessageMax:
		return violation(wire.PacketTooLarge, "payload of %d bytes exceeds max_message_size (%d)", len(p.Payload), c.Limits.MessageMax)
	case topictree.TooDeep(p.Topic):
		return violation(wire.TopicNameInvalid, "a topic may have at most %d levels", topictree.LevelsMax)
	case c.version == wire.V5 && len(p.Topic)+p.Properties.Size() > mapping.MetadataMax:
		return violation(wire.PacketTooLarge, "the topic and the properties of a message may have at most %d bytes", mapping.MetadataMax)
	}
	return nil
}

// resolveAlias sets or uses the topic alias of a packet.
func (c *conn) resolveAlias(p *wire.Publish) error {
	in, alias := c.inbound, p.Properties.TopicAlias.Value
	switch limit := c.server.settings.TopicAliasMax; {
	case alias > limit:
		return violation(wire.TopicAliasInvalid, "topic alias %d exceeds mqtt.topic_alias_maximum (%d)", alias, limit)
	case p.Topic == "":
		if p.Topic = in.aliases[alias]; p.Topic == "" {
			return violation(wire.ProtocolError, "topic alias %d is not defined", alias)
		}
	case in.aliases == nil:
		in.aliases = map[uint16]string{alias: p.Topic}
	default:
		in.aliases[alias] = p.Topic
	}
	p.Properties.TopicAlias = wire.Optional[uint16]{}
	return nil
}

func (c *conn) handlePublish(now core.Now, flags byte, body []byte) error {
	var m mapping.Message
	in := c.openInbound()
	err := m.Decode(c.version, flags, body)
	if err == nil && m.Properties.TopicAlias.Present {
		err = c.resolveAlias(&m.Publish)
	}
	if err == nil {
		err = c.checkLimits(&m.Publish)
	}
	if err != nil {
		return err
	}
	if m.QoS == 2 && c.handleRepetition(&m.Publish) {
		return nil
	}
	if err := checkReservedTopic(m.Topic); err != nil {
		return c.deny(&m.Publish, err)
	}
	in.router.setTopic(c.server, m.Topic)
	if known, err := in.publisher.Authorize(&in.router.message); err != nil {
		if auth.PendingIn(err) != nil {
			c.publishAfterDecision(err, flags, bytes.Clone(body))
			return nil
		}
		return c.deny(&m.Publish, err)
	} else if !known {
		return declare.NoExchange(c.server.settings.Exchange, c.VHost())
	}
	m.OwnsPayload = len(c.input) > 0 && len(m.Payload) > backlogMax // it is not in the socket's buffer
	if c.subs.noLocal > 0 {
		m.Publisher = c.clientID
	}
	// An abandoned message is delivered, but must not replace a newer retained message. With QoS 2 in a persistent
	// session, the client's repetition will be acknowledged without being stored, so this attempt must be retained.
	if m.Retain && (m.QoS < 2 || !c.persistent()) && socket.Abandoned(c.wire, socket.OneWay) {
		m.Retain = false
	}
	if m.QoS == 2 {
		c.state.identify(&m)
		c.state.received.Add(m.PacketID)
	}
	switch {
	case m.Retain || m.QoS == 2 && c.persistent() || in.unrouted > 0 || m.QoS > 0 && !c.server.core.Cluster().Current(),
		c.state.earlier == session.OutboxUnrouted:
		return c.stagePublish(&m, len(body))
	case m.QoS == 0:
		in.router.route(in.publisher, &m, now, model.Unconfirmed, 0)
	default:
		in.router.route(in.publisher, &m, now, model.Confirmed, in.expect(&m.Publish, len(body)))
	}
	return nil
}

// publishAfterDecision handles a PUBLISH packet again once a backend has decided. Later packets wait until then.
func (c *conn) publishAfterDecision(pending error, flags byte, body []byte) {
	c.wire.Owe(len(body))
	c.inbound.undecided++
	c.start(&c.operation, func(ctx context.Context) error {
		err := acl.AwaitDecision(ctx, pending)
		c.locked(func() {
			c.inbound.undecided--
			if c.wire.Owe(-len(body)); err == nil && c.stage == connected {
				err = c.handlePublish(c.wire.Now(), flags, body)
			}
		})
		return err
	})
}

// deny handles a publish without permission. Before 5.0, the only choices are to close or to acknowledge.
func (c *conn) deny(p *wire.Publish, err error) error {
	if reasonFor(err) != wire.NotAuthorized || c.server.settings.DisconnectOnUnauthorized {
		return err
	}
	c.RecordRefusal("MQTT PUBLISH", err)
	if p.QoS > 0 {
		c.acknowledge(c.inbound.expect(p, 0), wire.NotAuthorized)
	}
	return nil
}

// stagePublish passes a copy of a message to the worker.
func (c *conn) stagePublish(m *mapping.Message, size int) error {
	in, packet := c.inbound, mapping.Pack(m.Publish)
	kept, err := mapping.Unpack(packet)
	if err != nil {
		return err
	}
	kept.ID, kept.Publisher, kept.Only = m.ID, m.Publisher, m.Only
	tag := in.expect(&m.Publish, size)
	if m.QoS == 2 && c.persistent() {
		msg := session.Message{ID: m.ID, Packet: packet, NoLocal: m.Publisher != "", Queues: m.Only, PacketID: m.PacketID}
		if c.state.repeats[m.PacketID] == m.ID { // the refused attempt may still be in the outbox
			msg.ID, msg.Repeats = randomID(), m.ID
		}
		in.ack(tag).outboxID = msg.ID
		changes := c.changes()
		changes.outbox = append(changes.outbox, msg)
		c.watchProgress()
	}
	in.staged = append(in.staged, stagedPublish{kept, tag})
	in.unrouted++
	c.wire.Owe(size)
	c.startWorker()
	return nil
}

// routeStaged routes the messages for which the worker has committed everything.
func (c *conn) routeStaged(staged []stagedPublish) {
	in, now := c.inbound, c.wire.Now()
	for _, p := range staged {
		c.wire.Owe(-int(in.ack(p.tag).size))
	}
	for _, p := range staged {
		m := p.message
		full := notRetained(m)
		if full {
			c.RecordRefusal("MQTT PUBLISH", errRetainedFull)
		}
		in.router.setTopic(c.server, m.Topic)
		switch {
		case m.QoS == 0:
			in.router.route(in.publisher, m, now, model.Unconfirmed, 0)
			c.acknowledge(p.tag, wire.Success)
		case full:
			c.acknowledge(p.tag, wire.QuotaExceeded)
		default:
			in.router.route(in.publisher, m, now, model.Confirmed, p.tag)
		}
	}
	in.unrouted -= len(staged)
}

// notRetained reports whether storeRetained has omitted a message because the store is full.
func notRetained(m *mapping.Message) bool { return m.Retain && m.Version == 0 && len(m.Only) == 0 }

var errRetainedFull = violation(wire.QuotaExceeded, "the virtual host has reached mqtt.retained_message_store.max_messages "+
	"or max_size_bytes")

func (c *conn) handleOutcomes(outcomes []model.Outcome) {
	wasFull := c.inbound.full()
	for _, o := range outcomes {
		switch o.Status {
		case model.Accepted:
			c.acknowledge(o.Tag, wire.Success)
		case model.Unroutable:
			c.acknowledge(o.Tag, wire.NoMatchingSubscribers)
		case model.QueueFull:
			c.acknowledge(o.Tag, wire.QuotaExceeded)
		default:
			if c.version == wire.V5 && o.Queue != nil {
				c.acknowledge(o.Tag, wire.ImplementationSpecificError) // as in RabbitMQ
			} else {
				c.close(wire.ServerBusy, "a queue is unavailable")
			}
		}
	}
	if wasFull && !c.inbound.full() { // not now, because the model is in the middle of its batch
		c.server.later(0, func() { c.locked(func() {}) })
	}
}

// acknowledge records the result of a publish, and sends the acknowledgments that are next in order.
func (c *conn) acknowledge(tag uint64, reason wire.Reason) {
	in := c.inbound
	a := in.ack(tag)
	if a.reason = reason; a.outboxID != 0 {
		changes := c.changes()
		changes.published = append(changes.published, a.outboxID)
	}
	if a.qos == 2 && reason.Failed() {
		if c.state.received.Remove(a.packetID); a.outboxID != 0 { // the client will reuse the ID without PUBREL
			c.rememberRefusal(tag)
			a.outboxID = 0
			c.afterCommit(func() { c.acknowledge(tag, reason) })
			return
		}
	}
	for a.done = true; in.head < len(in.acks) && in.acks[in.head].done; {
		a := in.acks[in.head]
		in.head, in.firstTag, in.bytes = in.head+1, in.firstTag+1, in.bytes-int(a.size)
		switch {
		case a.qos == 0:
		case a.reason == wire.QuotaExceeded && c.version != wire.V5:
			c.close(a.reason, "a queue or the store of retained messages is full")
		case a.qos == 1:
			c.sendAck(wire.TypePuback, a.packetID, a.reason)
		default:
			c.sendAck(wire.TypePubrec, a.packetID, a.reason)
		}
	}
}

// handleRelease handles PUBREL. The client may reuse the packet ID after PUBCOMP, so that must wait for the commit.
func (c *conn) handleRelease(packetID uint16) {
	st, reason := &c.state, wire.Success
	// After a node failure, a full queue can refuse the repetition of a message that was already acknowledged.
	if _, refused := st.refused.take(packetID); !refused && !st.received.Contains(packetID) {
		reason = wire.PacketIDNotFound
	}
	st.inherited.Remove(packetID)
	delete(st.repeats, packetID)
	if st.received.Remove(packetID); c.persistent() {
		c.afterCommit(func() { c.sendAck(wire.TypePubcomp, packetID, reason) })
	} else {
		c.sendAck(wire.TypePubcomp, packetID, reason)
	}
}
