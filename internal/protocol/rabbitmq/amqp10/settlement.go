package amqp10

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
)

// unsettled is a delivery from a queue that the client has not settled. Deliveries from streams are not tracked,
// because their outcomes have no effect.
type unsettled struct {
	number      uint64       // the delivery ID, without wrapping around
	source      *queueSource // nil once it is settled
	offset      core.Offset
	sentAt      core.Time
	annotations []byte // from earlier modified outcomes
	timedOut    bool   // the message is back in its queue
}

// unsettledList contains a session's unsettled deliveries in the order in which they were sent.
type unsettledList struct {
	entries []unsettled // at least half of those from head on are not settled
	head    int
	count   int // of entries that are not settled
	skipped int // settled entries that dispositions have visited since the last compaction
}

func (u *unsettledList) add(d unsettled) {
	u.entries = append(u.entries, d)
	u.count++
}

// between returns the entries with numbers from first through last, including settled ones.
func (u *unsettledList) between(first, last uint64) []unsettled {
	entries := u.entries[u.head:]
	search := func(number uint64) int {
		if len(entries) == 0 || number <= entries[0].number {
			return 0
		}
		if i := number - entries[0].number; i < uint64(len(entries)) && entries[i].number == number {
			return int(i)
		}
		i, _ := slices.BinarySearchFunc(entries, number, func(d unsettled, n uint64) int { return cmp.Compare(d.number, n) })
		return i
	}
	return entries[search(first):search(last+1)]
}

// remove marks an entry as settled. Call compact afterward.
func (u *unsettledList) remove(d *unsettled) {
	d.source, d.annotations = nil, nil
	u.count--
}

func (u *unsettledList) compact() {
	for u.head < len(u.entries) && u.entries[u.head].source == nil {
		u.head++
	}
	switch {
	case u.count == 0 && cap(u.entries) > queueCreditMax:
		*u = unsettledList{}
	case len(u.entries) > 2*u.count || u.skipped > len(u.entries):
		u.skipped = 0
		u.entries, u.head = slices.DeleteFunc(u.entries, func(d unsettled) bool { return d.source == nil }), 0
	}
}

func (u *unsettledList) removeLink(l *outgoingLink) {
	for i := range u.entries {
		if d := &u.entries[i]; d.source != nil && d.source.link == l {
			u.abandon(d)
		}
	}
	u.compact()
}

// removeAll empties the list when its session ends.
func (u *unsettledList) removeAll() {
	for i := range u.entries {
		if d := &u.entries[i]; d.source != nil {
			u.abandon(d)
		}
	}
	*u = unsettledList{}
}

// abandon removes an entry that the client will not settle, and leaves it to its source to requeue the message.
func (u *unsettledList) abandon(d *unsettled) {
	if q := d.source; !d.timedOut && q.link.queue.Kind == topology.Quorum {
		q.abandoned = append(q.abandoned, d.offset)
	}
	u.remove(d)
}

func (s *session) onDisposition(d *wire.Disposition) {
	if d.Role == wire.Sender { // the server settles incoming deliveries first
		return
	}
	if s.unsettled.count > 0 {
		if err := s.settle(d); err != nil {
			s.fail(err)
			return
		}
	}
	if d.Last == d.First {
		s.conn.CountSettlement(s.unsettled.count)
	}
	if !d.Settled {
		d.Role, d.Settled = wire.Sender, true
		s.sendDisposition(d)
	}
}

// settle applies an outcome. Its cost depends on the number of unsettled deliveries in the range, not on its size.
func (s *session) settle(d *wire.Disposition) *wire.Error {
	outcome, known := outcomeOf(&d.State)
	if !known {
		return wire.Errorf(wire.InvalidField, "Unrecognised state in DISPOSITION: expected accepted, rejected, "+
			"released or modified")
	}
	first := int64(s.deliveries) + int64(int32(d.First-uint32(s.deliveries)))
	last := first + int64(d.Last-d.First)
	if last < 0 || int32(d.Last-d.First) < 0 && d.Last < d.First {
		return nil
	}
	entries := s.unsettled.between(uint64(max(first, 0)), uint64(last))
	for i := range entries {
		u := &entries[i]
		if u.source == nil {
			s.unsettled.skipped++
			continue
		}
		if err := u.source.settle(u, outcome, d.State.Annotations); err != nil {
			return err
		}
		s.unsettled.remove(u)
	}
	s.unsettled.compact()
	return nil
}

func outcomeOf(state *wire.State) (outcome core.Outcome, known bool) {
	modified := state.Kind == encoding.Modified
	switch {
	case state.Kind == encoding.Accepted:
		return core.Accept, true
	case state.Kind == encoding.Rejected, modified && state.UndeliverableHere && state.DeliveryFailed:
		return core.RejectFailed, true
	case modified && state.UndeliverableHere:
		return core.Reject, true
	case modified && state.DeliveryFailed:
		return core.Return, true
	}
	return core.Requeue, modified || state.Kind == encoding.Released
}

// settle passes an outcome to the queue. The annotations are those of a modified outcome, or null.
func (q *queueSource) settle(u *unsettled, outcome core.Outcome, annotations encoding.Value) *wire.Error {
	switch {
	case u.timedOut:
		if q.timedOut--; q.timedOut == 0 {
			q.consumer.SetPaused(false)
		}
	case annotations.IsNull() || q.link.queue.Kind != topology.Quorum:
		q.consumer.Settle(u.offset, outcome)
	default:
		merged, err := message.MergeAnnotations(u.annotations, annotations)
		if err != nil {
			return wire.Errorf(wire.InvalidField, "invalid modified outcome: %v", err)
		}
		v, _ := annotations.Get("x-opt-delivery-time")
		notBefore, isTimestamp := v.Timestamp()
		if !isTimestamp {
			notBefore, _ = v.Int()
		}
		q.consumer.SettleWith(core.Verdict{From: u.offset, To: u.offset, Outcome: outcome,
			Modify: &core.Modification{Annotations: merged, NotBefore: core.Stamp(max(notBefore, 0))}})
	}
	return nil
}

// deliveryTimeout returns how long a delivery may stay unsettled, or 0 for no limit. Only quorum queues have one.
func (q *queueSource) deliveryTimeout() core.Time {
	if q.link.queue.Kind != topology.Quorum || q.link.settled {
		return 0
	}
	return cmp.Or(q.timeout, q.consumer.Timeout)
}

// timeoutCheckInterval is the shortest time between two checks for consumer timeouts, which visit every delivery.
const timeoutCheckInterval = 50 * core.Millisecond

func (c *conn) checkTimeoutsAt(t core.Time) {
	if c.timeoutsDue == 0 || t+timeoutCheckInterval < c.timeoutsDue {
		c.timeoutsDue = t
		c.wire.TickAt(t)
	}
}

// checkConsumerTimeouts requeues the deliveries that have timed out. It returns when to call it again, or 0.
func (c *conn) checkConsumerTimeouts(now core.Time) core.Time {
	if c.timeoutsDue == 0 || now < c.timeoutsDue {
		return c.timeoutsDue
	}
	c.timeoutsDue = 0
	for _, s := range c.sortedSessions() {
		if next := s.requeueTimedOut(now); next != 0 {
			c.timeoutsDue = max(now+timeoutCheckInterval, min(next, cmp.Or(c.timeoutsDue, next)))
		}
	}
	return c.timeoutsDue
}

// requeueTimedOut releases the deliveries that have timed out, and pauses their consumers until the client has settled
// them. It returns the time of the next timeout, or 0.
func (s *session) requeueTimedOut(now core.Time) (next core.Time) {
	var notices []wire.Disposition
	for i := range s.unsettled.entries {
		u := &s.unsettled.entries[i]
		q := u.source
		if q == nil || u.timedOut || q.deliveryTimeout() == 0 {
			continue
		}
		if due := u.sentAt + q.deliveryTimeout(); due > now {
			next = min(due, cmp.Or(next, due))
			continue
		}
		if q.timedOut++; q.timedOut == 1 {
			q.consumer.SetPaused(true)
			s.conn.Broker().Log().Warn("consumer timed out; requeuing its messages", "front", "amqp",
				"client", s.conn.wire.Info().Remote, "vhost", s.conn.VHost(), "queue", q.link.queue.Name)
		}
		u.timedOut = true
		q.consumer.Settle(u.offset, core.Requeue)
		if id, n := uint32(u.number), len(notices); n > 0 && notices[n-1].Last+1 == id {
			notices[n-1].Last = id
		} else {
			notices = append(notices, wire.Disposition{Role: wire.Sender, First: id, Last: id,
				State: wire.State{Kind: encoding.Released}})
		}
	}
	for i := range notices {
		s.sendDisposition(&notices[i])
	}
	return next
}
