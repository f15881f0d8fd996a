package mqtt

import (
	"cmp"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
)

// A redelivery must have its original packet ID, even from another node, so the ID is derived from the offset. The
// session's queue has the IDs up to sessionIDs, and the queues of groups share the rest, except for the last
// replayIDs.
const (
	sessionIDs = 48 << 10
	replayIDs  = 256
	sharedIDs  = 1<<16 - 1 - sessionIDs - replayIDs
)

const (
	// A relay drops messages beyond mqtt.mailbox_soft_limit only if the client is also slowOutputBytes behind, and
	// without that setting at relayOutputMax.
	slowOutputBytes = 1 << 20
	relayOutputMax  = 64 << 20
	// While memory is low, it drops them if the client is backloggedOutputMax behind.
	backloggedOutputMax = 128 << 10

	sharedPayloadMin = 8 << 10 // larger payloads are sent without being copied
)

// outbound is the state of the messages that a client receives.
type outbound struct {
	pending  []delivery // from pending[head] on: received from queues, and not sent
	head     int
	inFlight map[uint16]inFlight // sent, and neither PUBACK nor PUBREC has arrived
	released []uint16            // see session.State.Released; in the order of their PUBREC packets
	leaving  []*model.Consumer   // see detachLeft
	paused   bool                // while the subscriptions change
	requeued bool                // the session's queue has taken back pending messages, and has sent none since
	resumed  bool
	awaited  awaitedID

	// sentBefore has the QoS of deliveries that an earlier connection has started, by their offsets. They are completed
	// even if their subscription has changed. It is complete if knowsSent is set.
	sentBefore   map[core.Offset]uint8
	knowsSent    bool
	resubscribed bool // a subscription has changed, so commits include the unacknowledged deliveries with QoS 1
	reservation  reservation
	removed      removedSubscriptions
	next         core.Offset // after the last message of the session's queue that this connection has sent or discarded

	aliasMax uint16
	aliases  map[string]uint16
	unsent   int // relayed messages since the output was last empty

	delivered deliveredIDs
	replay    replayState
	paged     pagedReplay

	resuming, replaying *task // or nil
}

// delivery is a message from a queue, or a retained one.
type delivery struct {
	consumer *model.Consumer
	shared   string // the filter of a shared subscription, or empty
	lend     core.Lend
	retained *pagedMessage // if set, the other fields are not
}

func (d *delivery) packetID() uint16 {
	if d.shared != "" {
		return uint16(sessionIDs + 1 + d.lend.Offset%sharedIDs)
	}
	return sessionPacketID(d.lend.Offset)
}

func sessionPacketID(offset core.Offset) uint16 { return uint16(1 + offset%sessionIDs) }

type inFlight struct {
	consumer *model.Consumer // nil for a pagedMessage
	offset   core.Offset     // or its index
	id       uint64          // of a message with QoS 2
	stamp    core.Stamp
	qos      uint8
}

// idle reports whether no message is pending, requeued or in flight.
func (o *outbound) idle() bool {
	return o.head == len(o.pending) && !o.requeued && len(o.inFlight) == 0
}

// sent returns session.State.Sent.
func (o *outbound) sent(final bool) (entries []uint64) {
	for offset, qos := range o.sentBefore {
		entries = append(entries, uint64(offset)<<2|uint64(qos))
	}
	for packetID, f := range o.inFlight {
		if packetID <= sessionIDs && (final || o.resubscribed || f.qos == 2) {
			entries = append(entries, uint64(f.offset)<<2|uint64(f.qos))
		}
	}
	return entries
}

// unacknowledged returns the offsets of a consumer's messages that are in flight.
func (o *outbound) unacknowledged(consumer *model.Consumer) (offsets []core.Offset) {
	for _, f := range o.inFlight {
		if f.consumer == consumer {
			offsets = append(offsets, f.offset)
		}
	}
	slices.Sort(offsets)
	return offsets
}

func (c *conn) enqueue(d delivery) {
	o := &c.outbound
	if o.head == len(o.pending) && c.maySend() && c.deliver(&d) {
		return
	}
	if o.head > len(o.pending)/2 {
		o.pending, o.head = slices.Delete(o.pending, 0, o.head), 0
	}
	o.pending = append(o.pending, d)
}

// requeuePending returns a consumer's unsent messages to its queue.
func (o *outbound) requeuePending(consumer *model.Consumer) {
	remaining := o.pending[:o.head]
	for _, d := range o.pending[o.head:] {
		if d.consumer == consumer {
			consumer.Requeue(&d.lend)
			o.requeued = o.requeued || d.shared == ""
		} else {
			remaining = append(remaining, d)
		}
	}
	clear(o.pending[len(remaining):])
	o.pending = remaining
}

func (c *conn) maySend() bool {
	return c.stage == connected && !c.outbound.paused && !c.inputEnded && c.stillAuthorized()
}

// pump sends the waiting deliveries, as far as the client can take them.
func (c *conn) pump() {
	if c.channel != nil {
		c.channel.ResumeConsumers()
	}
	o := &c.outbound
	for o.head < len(o.pending) && c.maySend() && c.deliver(&o.pending[o.head]) {
		o.pending[o.head] = delivery{}
		o.head++
	}
	if o.head == len(o.pending) {
		if o.pending, o.head = o.pending[:0], 0; len(o.inFlight) == 0 {
			o.pending = nil
		}
	}
}

// deliver sends a message or discards it. It returns false if the message must wait.
func (c *conn) deliver(d *delivery) bool {
	o, consumer, l := &c.outbound, d.consumer, &d.lend
	if d.retained != nil {
		return c.deliverPaged(d.retained)
	} else if consumer.Detached() {
		return true
	}
	if d.shared == "" {
		o.requeued = false
		o.removed.advance(l.Offset)
		if o.delivered.queueStamp = l.Record.Stamp; len(o.sentBefore) > 0 {
			c.releaseLost(l.Offset)
		}
	}
	var m mapping.Stored
	m.Load(&l.Record, consumer.Queue.Name)
	to, now := c.matchDelivery(d, &m), mapping.AgedTime(c.wire.Now(), l.Record.Stamp)
	p := wire.Publish{QoS: min(m.QoS, to.qos), PacketID: d.packetID(), Dup: l.Again && d.shared == "" && !o.knowsSent}
	started, listed := o.sentBefore[l.Offset]
	wasSent := listed && d.shared == "" && started != session.MaybeSent
	if wasSent {
		p.QoS, p.Dup, to.found = started, true, true
	}
	outcome := core.Accept
	switch {
	case !to.found, p.QoS == 2 && o.delivered.contains(m.ID), !wasSent && o.replay.outdated(&m):
	case m.Expired(now) && !(p.Dup && p.QoS == 2):
		outcome = core.Reject
	case p.QoS > 0 && !c.assignPacketID(&p, p.QoS == 2 && c.persistent()), p.QoS == 2 && !listed && !c.reserve(l.Offset):
		return false
	case !c.sendPublish(&p, &m, &to, now):
		outcome = core.Reject
	default:
		outcome = 0
	}
	if o.replay.passed(&m); d.shared == "" {
		if mayHold := outcome != 0 && m.QoS == 2 && l.Again; !mayHold { // otherwise, releaseLost frees its packet ID
			delete(o.sentBefore, l.Offset)
		}
		o.knowsSent, o.next = o.knowsSent || !l.Again, l.Offset+1
	}
	if outcome != 0 {
		consumer.Skipped(l)
		consumer.Settle(l.Offset, outcome)
		return true
	}
	if consumer.Delivered(l); p.QoS == 0 {
		consumer.AcceptWhenWritten(l.Offset)
		return true
	}
	if o.addInFlight(p.PacketID, inFlight{consumer, l.Offset, m.ID, l.Record.Stamp, p.QoS}); p.QoS == 2 {
		c.rememberDelivered(m.ID, l.Record.Stamp)
	}
	return true
}

func (o *outbound) addInFlight(packetID uint16, f inFlight) {
	if o.inFlight == nil {
		o.inFlight = map[uint16]inFlight{}
	}
	o.inFlight[packetID] = f
}

// releaseLost ends the earlier deliveries that are far behind an offset. They have left the queue, for example by
// expiring. The client would take the next QoS 2 message with such a packet ID for a duplicate.
func (c *conn) releaseLost(current core.Offset) {
	o := &c.outbound
	for offset, qos := range o.sentBefore {
		if current-offset < sessionIDs/2 {
			continue
		}
		if delete(o.sentBefore, offset); qos == 2 || qos == session.MaybeSent {
			c.releasePacketID(sessionPacketID(offset))
		}
	}
}

// releasePacketID completes a delivery with QoS 2 that the client may have received, but that cannot be repeated.
func (c *conn) releasePacketID(packetID uint16) {
	if o := &c.outbound; !slices.Contains(o.released, packetID) {
		o.released = append(o.released, packetID)
		c.sendAck(wire.TypePubrel, packetID, wire.Success)
	}
}

// matchDelivery returns the subscriptions for which a message from a queue is sent. A binding can match more than its
// filter, for example a topic that starts with $.
func (c *conn) matchDelivery(d *delivery, m *mapping.Stored) (to match) {
	switch {
	case d.shared != "":
		_, filter, _ := mqtttopic.SplitShared(d.shared)
		if sub := c.subs.get(d.shared); sub != nil {
			to = matchShared(sub, filter, m)
		}
	case m.Replayed():
		c.subs.each(m.Topic, func(sub *subscription) {
			if m.ReplayedFor(sub.Filter) {
				to.add(sub)
			}
		})
		return to
	default:
		own := string(m.Publisher) == c.clientID
		to = c.subs.matchMessage(m, own)
		to.found = to.queued // otherwise, the relay delivers it
		if removed := &c.outbound.removed; !to.found && len(removed.list) > 0 {
			to = removed.match(m, own)
		}
	}
	// An operator can bind the queue to other exchanges, and an AMQP client can publish to it directly.
	if !to.found && string(m.Exchange) != c.server.settings.Exchange && !strings.HasPrefix(m.Topic, "$") {
		to = match{found: true, qos: 1}
	}
	return to
}

// sendPublish completes p from a message and sends it. It returns false if the packet is too large for the client.
func (c *conn) sendPublish(p *wire.Publish, m *mapping.Stored, to *match, now core.Stamp) bool {
	p.Topic, p.Payload, p.Dup = cmp.Or(to.topic, m.Topic), m.Payload, p.Dup && p.QoS > 0
	p.Retain = m.Replayed() || m.Retain && to.retainAsPublished
	if c.version == wire.V5 {
		p.Properties = m.Properties(now, c.server.settings.Exchange)
		p.Properties.SubscriptionIDs = to.ids
	}
	return c.writePublish(p)
}

func (c *conn) writePublish(p *wire.Publish) bool {
	o, topic := &c.outbound, p.Topic
	alias, known := o.aliases[topic]
	if known {
		p.Topic, p.Properties.TopicAlias = "", wire.Some(alias)
	} else if len(o.aliases) < int(o.aliasMax) && len(topic) <= mapping.KeyMax {
		p.Properties.TopicAlias = wire.Some(uint16(len(o.aliases) + 1))
	}
	if c.packetMax != 0 && p.Size(c.version) > int(c.packetMax) {
		if p.Topic, p.Properties.TopicAlias = topic, (wire.Optional[uint16]{}); p.Size(c.version) > int(c.packetMax) {
			return false
		}
	}
	if p.Properties.TopicAlias.Present && !known {
		if o.aliases == nil {
			o.aliases = map[string]uint16{}
		}
		o.aliases[topic] = p.Properties.TopicAlias.Value
	}
	out := c.wire.Out()
	if len(p.Payload) < sharedPayloadMin {
		out.B = p.Append(c.version, out.B)
	} else if p.QoS > 0 { // each session has its own copy
		out.B = p.AppendHead(c.version, out.B)
		socket.ShareBody(c.wire, p.Payload)
	} else {
		out.B = p.AppendHead(c.version, out.B)
		socket.ShareCommon(c.wire, p.Payload)
	}
	out.EndMessage()
	return true
}

// sendRelayed sends the messages at the given indexes with QoS 0. The caller does not hold the lock.
func (c *conn) sendRelayed(messages []mapping.Stored, indexes []int32) {
	c.wire.Lock()
	defer c.wire.Unlock()
	if c.stage != connected || c.inputEnded || !c.stillAuthorized() {
		c.wire.Wake()
		return
	}
	o, limit, sent := &c.outbound, c.server.settings.MailboxSoftLimit, 0
	var now core.Stamp
	behind := c.wire.Out().Len() // before this batch, which the socket has had no chance to take
	if behind == 0 {
		o.unsent = 0
	}
	if limit > 0 && o.unsent >= limit && behind >= slowOutputBytes || behind >= relayOutputMax {
		c.server.droppedQoS0.Add(uint64(len(indexes)))
		return
	}
	for _, i := range indexes {
		m := &messages[i]
		to := c.subs.matchMessage(m, string(m.Publisher) == c.clientID)
		if !to.found || to.queued || m.Replayed() {
			continue
		}
		if max(behind, len(c.wire.Out().B)) >= backloggedOutputMax && socket.ResponsesExhausted(c.wire) {
			c.server.droppedQoS0.Add(1)
			continue
		}
		if c.version == wire.V5 && now == 0 {
			now = c.wire.Now().Wall
		}
		var p wire.Publish
		if o.replay.passed(m); c.sendPublish(&p, m, &to, now) {
			sent++
		}
	}
	o.unsent += sent
	c.CountRelayed(sent)
	c.wire.Wake()
}

func (c *conn) handleAck(p *wire.Ack) {
	o, packetID := &c.outbound, p.PacketID
	f, isInFlight := o.inFlight[packetID]
	switch {
	case p.Type == wire.TypePubrel:
		c.handleRelease(packetID)
	case p.Type == wire.TypePubcomp:
		if i := slices.Index(o.released, packetID); i >= 0 {
			if o.released = slices.Delete(o.released, i, i+1); c.persistent() {
				c.afterCommit(func() {}) // at once, because some clients disconnect if a failover repeats the PUBREL
			}
		}
	case !isInFlight:
		c.handleStrayAck(p)
	case (p.Type == wire.TypePubrec) != (f.qos == 2):
		c.fail(violation(wire.ProtocolError, "%s for a message with QoS %d", p.Type, f.qos))
	case p.Reason.Failed():
		delete(o.inFlight, packetID)
		c.settle(f, core.Reject)
	case f.qos == 1:
		delete(o.inFlight, packetID)
		c.settle(f, core.Accept)
		c.CountSettlement(len(o.inFlight))
	default:
		c.handleReceived(packetID, f)
	}
	c.pump()
}

func (c *conn) settle(f inFlight, outcome core.Outcome) {
	if f.consumer == nil {
		c.finishPaged(int(f.offset))
	} else if !f.consumer.Detached() {
		f.consumer.Settle(f.offset, outcome)
	}
	if len(c.outbound.leaving) > 0 {
		c.detachLeft()
	}
}

// handleReceived handles PUBREC. After PUBREL, the client would take a redelivery for a new message, so the session must
// first remember that the message was delivered.
func (c *conn) handleReceived(packetID uint16, f inFlight) {
	o := &c.outbound
	delete(o.inFlight, packetID)
	o.released = append(o.released, packetID)
	finish := func() {
		if f.consumer != nil {
			c.settle(f, core.Accept)
		}
		c.sendAck(wire.TypePubrel, packetID, wire.Success)
	}
	if f.consumer == nil {
		c.finishPaged(int(f.offset))
	} else if c.persistent() {
		d := &c.changes().delivered
		d.IDs, d.Stamp = append(d.IDs, f.id), f.stamp
	}
	if c.persistent() {
		c.afterCommit(finish)
	} else {
		finish()
	}
}

// handleStrayAck handles PUBACK or PUBREC for a packet that is not in flight.
func (c *conn) handleStrayAck(p *wire.Ack) {
	packetID, reason := p.PacketID, wire.Success
	if !slices.Contains(c.outbound.released, packetID) {
		// In a resumed session, the packet may be about to be sent again. PUBREL would turn that into a duplicate.
		if reason = wire.PacketIDNotFound; c.outbound.resumed {
			return
		}
	}
	switch {
	case p.Type != wire.TypePubrec || p.Reason.Failed():
	case c.persistent():
		c.afterCommit(func() { c.sendAck(wire.TypePubrel, packetID, reason) })
	default:
		c.sendAck(wire.TypePubrel, packetID, reason)
	}
}

// Drained implements socket.Conn.
func (c *conn) Drained(now core.Now) {
	c.outbound.wakeReplay()
	c.Client.Drained(now)
}
