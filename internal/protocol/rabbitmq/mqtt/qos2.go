package mqtt

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// This file keeps QoS 2 exactly-once where a message is refused, waits for a long time, or leaves its queue in flight.

// handleRepetition answers a QoS 2 packet whose message must not be routed again. It reports whether p is one.
func (c *conn) handleRepetition(p *wire.Publish) bool {
	st, in := &c.state, c.inbound
	switch {
	case st.received.Contains(p.PacketID) && st.earlier != session.OutboxDone:
		in.repeated = append(in.repeated, in.expect(p, 0))
	case st.received.Contains(p.PacketID):
		c.acknowledge(in.expect(p, 0), wire.Success)
	case p.Dup && c.version == wire.V5 && st.refused[anyQueue].Contains(p.PacketID):
		c.acknowledge(in.expect(p, 0), wire.QuotaExceeded)
	default:
		return false
	}
	return true
}

// refusals is session.State.Refused, by the name of a queue's stream. Before MQTT 5.0, a client sends a refused message
// until it is accepted, so each attempt goes only to the queues that lack it. With MQTT 5.0, it does so only if it has
// missed the refusal, which is then repeated.
type refusals map[string]session.PacketIDs

const (
	// anyQueue stands for queues that are not recorded. If such a message is routed again, all queues get it.
	anyQueue = ""
	// refusingQueuesMax limits the queues in refusals. Further ones count as anyQueue.
	refusingQueuesMax = 1000
)

func decodeRefusals(stored []session.Refusal) (all refusals) {
	for _, r := range stored {
		if all == nil {
			all = refusals{}
		}
		all[r.Queue] = session.DecodePacketIDs(r.Packets)
	}
	return all
}

func (all refusals) encode() (stored []session.Refusal) {
	for queue, ids := range all {
		stored = append(stored, session.Refusal{Queue: queue, Packets: ids.Encode()})
	}
	return stored
}

func (all *refusals) add(queue string, packetID uint16) {
	if *all == nil {
		*all = refusals{}
	}
	if _, known := (*all)[queue]; !known && len(*all) >= refusingQueuesMax {
		queue = anyQueue
	}
	ids := (*all)[queue]
	ids.Add(packetID)
	(*all)[queue] = ids
}

func (all refusals) contains(packetID uint16) bool {
	for _, ids := range all {
		if ids.Contains(packetID) {
			return true
		}
	}
	return false
}

// take forgets a packet ID, and reports whether it was refused. It returns the queues that lack its message, or nil if
// any queue may.
func (all refusals) take(packetID uint16) (queues []string, refused bool) {
	for queue, ids := range all {
		if ids.Contains(packetID) {
			queues = append(queues, queue)
		}
		if ids.Remove(packetID); len(ids) == 0 {
			delete(all, queue)
		}
	}
	if slices.Contains(queues, anyQueue) {
		return nil, true
	}
	return queues, len(queues) > 0
}

// identify sets the ID of a new QoS 2 message. A repetition of a refused one keeps its ID, because a queue that has
// rejected an attempt may have stored an earlier one, before a node failed.
func (st *sessionState) identify(m *mapping.Message) {
	queues, refused := st.refused.take(m.PacketID)
	if refused && m.Dup {
		m.ID, m.Only = st.repeats[m.PacketID], queues
	} else {
		delete(st.repeats, m.PacketID)
	}
	if m.ID == 0 {
		m.ID = randomID()
	}
}

// addRefusal records a refused message for the client's next attempt.
func (c *conn) addRefusal(r session.Rejection) {
	st := &c.state
	if c.version == wire.V5 || len(r.Queues) == 0 {
		r.Queues = []string{anyQueue}
	}
	for _, queue := range r.Queues {
		st.refused.add(queue, r.PacketID)
	}
	if c.version != wire.V5 {
		st.addRepeat(r)
	}
}

func (st *sessionState) addRepeat(r session.Rejection) {
	if st.repeats == nil {
		st.repeats = map[uint16]uint64{}
	}
	st.repeats[r.PacketID] = r.ID
}

// mergeRejections treats the refused messages of earlier connections like the connection's own.
func (c *conn) mergeRejections(rejected []session.Rejection) {
	st := &c.state
	for _, r := range rejected {
		if st.inherited.Contains(r.PacketID) {
			st.received.Remove(r.PacketID)
			c.addRefusal(r)
		}
	}
	st.inherited = nil
}

// noteRefusal implements model.PublisherOptions.OnRefusal.
func (c *conn) noteRefusal(tag uint64, q *model.Queue) {
	if in := c.inbound; in.ack(tag).outboxID != 0 {
		if in.refusing == nil {
			in.refusing = map[uint64][]string{}
		}
		in.refusing[tag] = append(in.refusing[tag], q.Stream.Name)
	}
}

// rememberRefusal adds a message that has failed to the session's refusals, if a queue has rejected it.
func (c *conn) rememberRefusal(tag uint64) {
	in := c.inbound
	if a, queues := in.ack(tag), in.refusing[tag]; len(queues) > 0 {
		delete(in.refusing, tag)
		c.addRefusal(session.Rejection{PacketID: a.packetID, ID: cmp.Or(c.state.repeats[a.packetID], a.outboxID), Queues: queues})
	}
}

// progressInterval is how long a message in the outbox may wait for a queue before its progress is committed. If the
// connection fails later, only that queue gets it again. The other subscribers may have forgotten its ID by then.
const progressInterval = 10 * core.Second

// watchProgress makes sure that commitProgressIfDue will look at the messages that are unacknowledged now.
func (c *conn) watchProgress() {
	if in := c.inbound; in.progressAt == 0 {
		in.progressAt, in.progressTag = c.wire.Now().Mono+progressInterval, in.firstTag+uint64(len(in.acks)-in.head)
		c.wire.TickAt(in.progressAt)
	}
}

// commitProgressIfDue starts a commit if a message has waited for long. It returns when to call it again, or 0.
func (c *conn) commitProgressIfDue(now core.Time) core.Time {
	in := c.inbound
	if in == nil || in.progressAt == 0 {
		return 0
	} else if now < in.progressAt {
		return in.progressAt
	}
	unrecorded := func(a pendingAck) bool { return a.outboxID != 0 && !a.done && !a.recorded }
	if in.progressAt = 0; c.stage != connected || !slices.ContainsFunc(in.acks[in.head:], unrecorded) {
		return 0
	}
	if in.firstTag < in.progressTag {
		in.progressDue = true
		c.afterCommit(func() {})
	}
	c.watchProgress()
	return in.progressAt
}

// progress returns session.Request.Progress. Only the final request has it unless commitProgressIfDue has asked for it.
func (c *conn) progress(final bool) (all []session.Progress) {
	in := c.inbound
	if in.empty() || !final && !in.progressDue {
		return nil
	}
	in.progressDue = false
	waiting := map[uint64][]string{}
	in.publisher.EachWaiting(func(tag uint64, q *model.Queue) {
		if a := in.ack(tag); a.outboxID != 0 && (final || !a.recorded) {
			waiting[tag] = append(waiting[tag], q.Stream.Name)
		}
	})
	for tag, queues := range waiting {
		in.ack(tag).recorded = true
		all = append(all, session.Progress{ID: in.ack(tag).outboxID, Queues: append(queues, in.refusing[tag]...)})
	}
	return all
}

// reservation is a range of offsets in the session's queue that may be sent with QoS 2. The next connection must know
// every packet ID that the client may hold, even if this node fails. Each PUBREC causes a commit anyway, which moves the
// range ahead, so only a message after a long gap waits.
type reservation struct {
	from, to core.Offset // every commit that may be the last one includes this range
	next     core.Offset // where the range of the next commit starts
	size     core.Offset // 0 until a message has needed one
	waiting  bool        // a commit was started for next
}

// reservationMin is the least size of a reservation. Each of its offsets can cause a needless PUBREL after a failure.
const reservationMin = 64

// reserve reports whether a message of the session's queue may be sent with QoS 2. If not, it starts a commit.
func (c *conn) reserve(offset core.Offset) bool {
	r := &c.outbound.reservation
	switch {
	case r.from <= offset && offset < r.to:
		r.next = offset + 1
		return true
	case r.size == 0 && !c.persistent():
		return true
	}
	if r.next, r.size = offset, max(2*core.Offset(c.window), reservationMin); !r.waiting {
		r.waiting = true
		c.afterCommit(func() { r.waiting = false })
	}
	return false
}

// renew returns the range for a commit that is about to start.
func (r *reservation) renew() (from, to uint64) {
	r.from, r.to = max(r.from, r.next), min(r.to, r.next+r.size)
	return uint64(r.next), uint64(r.next + r.size)
}

// committed takes the result of renew once it is committed.
func (r *reservation) committed(from, to uint64) { r.from, r.to = core.Offset(from), core.Offset(to) }

// inheritReservation adds the reservation of a connection that has failed to sentBefore.
func (o *outbound) inheritReservation(from, to core.Offset) {
	for offset := from; offset < to; offset++ {
		if o.sentBefore == nil {
			o.sentBefore = map[core.Offset]uint8{}
		}
		if _, listed := o.sentBefore[offset]; !listed {
			o.sentBefore[offset] = session.MaybeSent
		}
	}
}
