package flow

import (
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/limits"
)

// The reasons for which a message is refused.
var (
	ErrNoReplica    = core.Fail("publish", core.Unavailable, "the queue's node is down")
	ErrQueueDown    = core.Fail("publish", core.Unavailable, "too many messages are waiting for a queue that is down")
	ErrDiskFull     = core.Fail("publish", core.Full, "the queue's disk is full")
	ErrLimitReached = core.Fail("publish", core.Full, "the virtual host has reached its limit "+limits.MaxBytes)
	ErrBacklogFull  = core.Fail("publish", core.Full, "a replica of the queue has no memory for a larger backlog")
)

// Client is the connection that a Conn controls.
type Client interface {
	// ReportBlocked tells the peer why it is blocked, or with "" that it no longer is. It returns false if the
	// connection is not open.
	ReportBlocked(reason string) bool
	HasConsumers() bool
	IsClosed() bool
	// Abort closes the connection with an error.
	Abort(*wire.Error)
	// Locked returns a function that runs fn with the lock held, and then submits the batch and wakes the socket.
	Locked(fn func()) func()
}

// Conn is the flow control of one connection. The lock of its socket.Wire guards it.
type Conn struct {
	node   *Node
	wire   socket.Wire
	batch  *batch.Batch
	client Client

	alarm             alarm
	charges           charges
	transactionMemory transactionMemory
	stallCheckAt      core.Time // see watchStalls; 0 if no check is due
	pausedUntil       core.Time // see LimitRate; 0 if the connection is not paused
	exempt            bool      // see ExemptFromRate
}

// NewConn returns the flow control for a connection that collects its messages in b.
func (n *Node) NewConn(w socket.Wire, b *batch.Batch, c Client) Conn {
	return Conn{node: n, wire: w, batch: b, client: c}
}

// Receive must be called once for each message, before it is passed to Publish or Admit for each of its queues.
func (c *Conn) Receive(now core.Time, bodySize int) {
	c.checkClusterDisks(now)
	c.charges.bodyBytes += bodySize
}

// Publish adds a record to the batch and returns its group, or returns why the queue cannot take it now. If the
// publisher will not learn of that error, it must set unconfirmed. The record is then parked, or dropped with a warning.
func (c *Conn) Publish(now core.Time, q *topology.Queue, r *core.Record, u batch.Urgency, unconfirmed bool) (*batch.Group, error) {
	if err := c.checkQueue(now, q); err != nil {
		if unconfirmed {
			c.park(q, *r, err)
		}
		return nil, err
	}
	if g := c.Admit(q, r, u); g != nil {
		if c.node.Limits.Active() {
			c.LimitRate(now, q, r.SizeBound())
		}
		return g, nil
	}
	if unconfirmed {
		c.logDropped(q, 1, ErrQueueDown)
	}
	return nil, ErrQueueDown
}

// LimitRate counts bytes for a queue against the rate of its virtual host, and pauses the connection if that is exceeded.
func (c *Conn) LimitRate(now core.Time, q *topology.Queue, bytes int) {
	if c.exempt {
		return
	}
	if pause := c.node.Limits.Charge(now, q.Stream.ID, bytes); pause > 0 {
		c.pausedUntil = now + pause
		c.wire.TickAt(c.pausedUntil)
		c.updateHold()
	}
}

// ExemptFromRate stops counting the connection's messages against the rate of its virtual host.
func (c *Conn) ExemptFromRate() { c.exempt = true }

// PausedUntil returns the end of the pause that LimitRate has set, or 0.
func (c *Conn) PausedUntil() core.Time { return c.pausedUntil }

// checkQueue blocks the connection if a queue lacks disk space or memory. It returns an error if the current message
// cannot be stored either.
//
// While memory is only low, the messages that were already read are stored. A connection with consumers is not blocked
// at that stage, because its acknowledgments may be what frees the memory. For other connections, see backlogGrowth.
func (c *Conn) checkQueue(now core.Time, q *topology.Queue) error {
	shortages := c.node.fullDisksAt(now)
	if c.checkQueueDisk(now, q, shortages.nodes) {
		return ErrDiskFull
	}
	if c.checkLimit(now, q) {
		return ErrLimitReached
	}
	low, full := shortages.backlogState(q.Stream.ID)
	blocks := full && q.Stream.Queue != nil
	if low && q.Stream.Queue != nil && !c.client.HasConsumers() {
		allowed := c.countGrowth(now, q.Stream.ID)
		blocks = full || !allowed
	}
	if blocks {
		c.raiseBacklogAlarm(now, q)
		if full {
			c.alarm.fullAt = now
			return ErrBacklogFull
		}
	}
	if len(c.alarm.parked) > 0 {
		if p := c.alarm.parked[q.Stream.ID]; p != nil { // the message must not overtake those
			return p.cause
		}
	}
	return nil
}

// Admit is like Publish, but applies only the limit of a stalled queue. It returns nil if it refuses the record.
func (c *Conn) Admit(q *topology.Queue, r *core.Record, u batch.Urgency) *batch.Group {
	if !c.node.isStalled(q) {
		return c.batch.Add(q, r, u)
	}
	now := c.wire.Now().Mono
	state, hasRoom := c.node.assessQueue(q, now, now)
	switch {
	case state == queueDown && !hasRoom:
		return nil
	case state == queueSlow || !hasRoom:
		return c.batch.Add(q, r, u)
	}
	g := c.batch.Add(q, new(message.Detach(*r)), u)
	c.setAside(g, now)
	return g
}

// CheckAppend returns why a queue cannot take a batch.AddAppend now. Such an append is never parked.
func (c *Conn) CheckAppend(now core.Time, q *topology.Queue) error {
	c.checkClusterDisks(now)
	switch {
	case c.node.LacksReplica(q):
		return ErrNoReplica
	case c.node.isStalled(q) && c.node.CheckDown(q, now, now) != nil:
		return ErrQueueDown
	case c.checkQueueDisk(now, q, c.node.fullDisksAt(now).nodes):
		return ErrDiskFull
	case c.node.Limits.CheckWrite(q.Stream.ID) != nil:
		return ErrLimitReached
	}
	return nil
}

// Finish takes back the charges of an append that has its result. Call it before the group's waiters are answered.
func (c *Conn) Finish(g *batch.Group, err error) {
	c.uncharge(g)
	if aside := &c.charges.of(g).aside; aside.charge > 0 {
		c.releaseAside(g.Queue, aside.charge, err)
		*aside = asidePart{}
	}
	if err != nil && core.KindOf(err) == core.Unknown && len(g.Records) > len(g.Waiters) && !g.Queue.Relay {
		c.logDropped(g.Queue, len(g.Records)-len(g.Waiters), err)
	}
}

// Tick ends the waits that are over. Submit the batch afterward, and then call NextTick.
func (c *Conn) Tick(now core.Time) {
	c.checkAlarms(now)
	c.checkTransactionWait(now)
	c.checkStalls(now)
	if c.pausedUntil != 0 && now >= c.pausedUntil {
		c.pausedUntil = 0
		c.updateHold()
	}
}

// NextTick returns when to call Tick, or 0 for never.
func (c *Conn) NextTick() (next core.Time) {
	for _, t := range [...]core.Time{c.alarm.lowMemoryAt, c.alarm.recheckAt, c.transactionMemory.deadline, c.stallCheckAt, c.pausedUntil} {
		if t != 0 && (next == 0 || t < next) {
			next = t
		}
	}
	return next
}

// SocketClosed moves the charges of the remaining messages to the node, and releases the memory of open transactions.
func (c *Conn) SocketClosed() {
	c.orphanAppends()
	c.orphanParked()
	c.ReleaseTransaction(c.transactionMemory.needed)
}

// SetPace records whether the node reads the socket. See socket.Paced.
func (c *Conn) SetPace(now core.Now, p socket.Pace) {
	a := &c.alarm
	if p == socket.Paused && c.AwaitsTransactionMemory() {
		p = socket.Short
	}
	a.pace, a.lowMemoryAt, a.lowMemory = p, 0, a.lowMemory && p == socket.Short
	if p == socket.Short && !a.lowMemory {
		a.lowMemoryAt = now.Mono + lowMemoryDelay
		c.wire.TickAt(a.lowMemoryAt)
	}
	c.watchStalls()
	c.reportAlarm()
}

// Throttled reports whether the node has stopped reading the socket. Missing heartbeats are then not the peer's fault.
func (c *Conn) Throttled() bool { return c.alarm.pace != socket.Flowing }

// Blocked reports whether the peer has been notified that it is blocked.
func (c *Conn) Blocked() bool { return c.alarm.blocked }

// Parked reports whether the connection waits for disk space or memory. The socket is not read meanwhile.
func (c *Conn) Parked() bool {
	return c.alarm.uncharged > 0 || c.alarm.held || c.AwaitsTransactionMemory()
}

// HoldInput sets whether the protocol has a reason of its own not to read the socket. Call it instead of Wire.Hold,
// which would also resume a connection that is Parked.
func (c *Conn) HoldInput(on bool) {
	c.alarm.inputHeld = on
	c.updateHold()
}

func (c *Conn) updateHold() {
	c.wire.Hold(c.alarm.inputHeld || !c.client.IsClosed() && (c.Parked() || c.pausedUntil != 0))
}
