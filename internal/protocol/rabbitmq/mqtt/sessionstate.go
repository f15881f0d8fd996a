package mqtt

import (
	"context"
	"maps"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/retained"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// lazyCommitDelay is how long a change that nothing waits for may stay uncommitted. It usually joins the next commit.
const lazyCommitDelay = 200 * core.Millisecond

// sessionState is a connection's part of its session in the registry. The QoS 2 state of a session that ends with its
// connection is never committed.
type sessionState struct {
	session.State        // without the lists of packets, which are in inbound and outbound
	requestedExpiry bool // the interval in CONNECT was not 0
	loaded          bool // the registry has answered CONNECT
	failed          bool // a worker has failed, so no other may start

	received session.PacketIDs // see State.Received
	changes  *stateChanges     // not committed yet, or nil
	commitAt core.Time         // when they are committed at the latest, or 0
	worker   *task             // or nil

	refused refusals
	repeats map[uint16]uint64 // see State.Repeats

	earlier   session.OutboxState // of the messages of earlier connections, which later ones must not overtake
	inherited session.PacketIDs   // those of received that are from earlier connections, until earlier is OutboxDone
	watcher   *task               // updates earlier, or is nil
}

// stateChanges is what has happened since the last commit began.
type stateChanges struct {
	outbox    []session.Message
	published []uint64
	delivered session.Delivered
	waiting   []func() // called after the commit, with the lock held
}

func (c *conn) persistent() bool { return c.state.Expiry > 0 }

func (c *conn) loadState(a *session.Answer) {
	st, out := &c.state, &c.outbound
	st.Durable, st.HasQueue, st.loaded = a.State.Durable, a.State.HasQueue, true
	st.received, out.knowsSent = session.DecodePacketIDs(a.State.Received), a.State.SentComplete || !st.HasQueue
	for _, id := range a.State.Released {
		out.released = append(out.released, uint16(id))
	}
	for _, entry := range a.State.Sent {
		if out.sentBefore == nil {
			out.sentBefore = map[core.Offset]uint8{}
		}
		out.sentBefore[core.Offset(entry>>2)] = uint8(entry & 3)
	}
	out.removed, out.resubscribed = removedSubscriptions{list: a.State.Removed}, len(a.State.Removed) > 0
	out.inheritReservation(core.Offset(a.State.ReservedFrom), core.Offset(a.State.ReservedTo))
	for _, id := range a.Delivered {
		c.rememberDelivered(id, 0)
	}
	st.refused, out.paged.stored = decodeRefusals(a.State.Refused), a.State.Replay
	for _, r := range a.State.Repeats {
		st.addRepeat(r)
	}
	st.inherited = maps.Clone(st.received)
	c.setEarlier(a.Outbox, a.Rejected)
}

// resetState forgets the packets of a session that cannot be resumed.
func (c *conn) resetState() {
	c.state.received, c.outbound.released, c.outbound.sentBefore, c.outbound.knowsSent = nil, nil, nil, true
	c.state.refused, c.state.repeats, c.state.inherited, c.outbound.paged.stored = nil, nil, nil, nil
	c.outbound.removed = removedSubscriptions{}
	c.setEarlier(c.state.earlier, nil)
}

// full reports whether too many packets wait for a commit.
func (st *sessionState) full() bool {
	return st.changes != nil && len(st.changes.waiting) >= pendingPublishesMax
}

// changes returns the uncommitted changes of a persistent session, and makes sure that they will be committed.
func (c *conn) changes() *stateChanges {
	st := &c.state
	if st.changes == nil {
		st.changes, st.commitAt = &stateChanges{}, c.wire.Now().Mono+lazyCommitDelay
		c.wire.TickAt(st.commitAt)
	}
	return st.changes
}

// afterCommit calls then, with the lock held, once the current state is committed.
func (c *conn) afterCommit(then func()) {
	changes := c.changes()
	changes.waiting = append(changes.waiting, then)
	c.startWorker()
}

// commit returns once the current state is committed. The caller does not hold the lock.
func (c *conn) commit(ctx context.Context) error {
	return front.AwaitDone(ctx, func(done func(error)) { c.locked(func() { c.afterCommit(func() { done(nil) }) }) })
}

// commitIfDue starts a lazy commit, and returns when to call it again, or 0.
func (c *conn) commitIfDue(now core.Time) core.Time {
	st := &c.state
	if st.commitAt != 0 && now >= st.commitAt {
		st.commitAt = 0
		c.afterCommit(func() {})
	}
	return st.commitAt
}

// stateRequest returns the request that stores the current state and the uncommitted changes.
func (c *conn) stateRequest(op session.Op) *session.Request {
	st, out := &c.state, &c.outbound
	r := &session.Request{Op: op, Key: c.key(), Owner: c.owner, State: st.State, KeepState: !st.loaded,
		DiscardWill: op == session.Disconnect && (c.discardWill || c.Orphaned()), Merged: st.loaded && st.earlier == session.OutboxDone}
	if c.persistent() || st.earlier != session.OutboxDone { // the registry reports only the rejections of received packets
		r.State.Received = st.received.Encode()
	}
	if c.persistent() {
		for packetID, id := range st.repeats {
			r.State.Repeats = append(r.State.Repeats, session.Rejection{PacketID: packetID, ID: id})
		}
		for _, id := range out.released {
			r.State.Released = append(r.State.Released, uint32(id))
		}
		r.State.Sent, r.State.SentComplete = out.sent(op == session.Disconnect), op == session.Disconnect && out.knowsSent
		r.State.Refused, r.State.Replay, r.State.Removed = st.refused.encode(), out.paged.encode(), out.removed.list
		if op == session.Update {
			r.State.ReservedFrom, r.State.ReservedTo = out.reservation.renew()
		}
	}
	r.Progress = c.progress(op == session.Disconnect)
	if ch := st.changes; ch != nil {
		r.Outbox, r.Published, r.Delivered = ch.outbox, ch.published, &ch.delivered
	}
	return r
}

// startWorker makes sure that the waiting changes are committed, and the staged publishes are routed.
func (c *conn) startWorker() {
	if st := &c.state; st.worker == nil && !st.failed {
		c.start(&st.worker, func(ctx context.Context) error {
			for {
				if more, err := c.work(ctx); !more || err != nil {
					return err
				}
			}
		})
	}
}

// work does one round of the worker: it commits the session's state, stores the retained messages, and routes. It
// reports whether there was anything to do. If not, it has already given up being the worker.
func (c *conn) work(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	st := &c.state
	var changes *stateChanges
	var request *session.Request
	var staged []stagedPublish
	var sender session.Node
	if err := c.awaitDiskSpace(ctx); err != nil {
		return false, err
	}
	reserved, err := c.reserveStaged(ctx)
	if err != nil {
		return false, err
	}
	defer reserved.Release()
	c.locked(func() {
		reserved.Resize(senderCopies * c.inbound.stagedRequestBytes()) // more may have been staged meanwhile
		staged, sender = c.inbound.takeStaged(st.earlier), c.owner.Node
		if ch := st.changes; ch != nil && len(ch.waiting)+len(ch.outbox) > 0 {
			changes, request = ch, c.stateRequest(session.Update)
			st.changes, st.commitAt = nil, 0
		} else if len(staged) == 0 {
			st.worker = nil
		}
	})
	err = c.commitChanges(ctx, request, changes)
	if err == nil && len(staged) > 0 && !c.server.core.Cluster().Current() {
		err = c.server.sync(ctx) // this node may have missed a subscription
	}
	if err == nil && len(staged) > 0 {
		messages := make([]*mapping.Message, len(staged))
		for i := range staged {
			messages[i] = staged[i].message
		}
		if err = c.server.storeRetained(ctx, c.VHost(), &retained.Request{Sender: uint64(sender)}, messages); err == nil {
			c.locked(func() { c.routeStaged(staged) })
		}
	}
	if err != nil { // later messages must not overtake these
		c.locked(func() { st.failed = true })
	}
	return changes != nil || len(staged) > 0, err
}

var errDisksFull = core.Fail("publish", core.Unavailable, "all disks are low on space")

// awaitDiskSpace holds back the messages that the worker would write during a disk alarm.
func (c *conn) awaitDiskSpace(ctx context.Context) error {
	err := retry(ctx, func() (err error) {
		if c.Broker().DisksFull() {
			c.locked(func() {
				if c.inbound != nil && len(c.inbound.staged) > 0 {
					err = errDisksFull
				}
			})
		}
		return err
	})
	if err != nil {
		c.locked(func() { c.state.failed = true })
	}
	return err
}

var errTakenOver = violation(wire.SessionTakenOver, "another connection has taken over the session")

// commitChanges sends a request, which may be nil. If that fails, it keeps the changes for the final one.
func (c *conn) commitChanges(ctx context.Context, r *session.Request, changes *stateChanges) error {
	if r == nil {
		return nil
	}
	a, err := c.server.askRegistry(ctx, r)
	if err == nil && a.Code == session.Fenced {
		err = errTakenOver
	}
	c.locked(func() {
		if err != nil {
			later := c.changes()
			later.outbox, later.published = append(changes.outbox, later.outbox...), append(changes.published, later.published...)
			later.delivered.IDs = append(changes.delivered.IDs, later.delivered.IDs...)
			later.delivered.Stamp = max(later.delivered.Stamp, changes.delivered.Stamp)
			return
		}
		c.outbound.reservation.committed(r.State.ReservedFrom, r.State.ReservedTo)
		for _, then := range changes.waiting {
			then()
		}
		c.pump()
	})
	return err
}
