package flow

import (
	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

const (
	// transactionBytesMin is the size that a transaction can reach even on the smallest node.
	transactionBytesMin = 64 << 20
	// transactionWaitMax limits a wait for memory. The transaction with the overdraft never waits for the node, but its
	// application may be idle, or may itself be blocked on a waiting connection.
	transactionWaitMax = 5 * core.Minute
)

// transactionMemory is the memory of a connection's open transactions. The socket is not read while they need more than
// is reserved, so the difference is at most the input that had already arrived.
type transactionMemory struct {
	needed   int
	reserved memory.Reservation
	waiter   *memory.Waiter
	deadline core.Time // of the waiter, or 0
}

// ReserveTransaction reserves n more bytes for the connection's open transactions. If they do not fit, the connection is
// Parked until they do, so call it before a large message has been read. An error must close the connection.
func (c *Conn) ReserveTransaction(n int) error {
	t := &c.transactionMemory
	if limit := transactionBytesMin + int(c.node.account.Budget()/2); t.needed+n > limit {
		return wire.Errorf(wire.ResourceError, "open transactions exceed the connection's limit of %d bytes; commit more often", limit)
	}
	t.needed += n
	c.adjustTransactionMemory()
	return nil
}

// ReleaseTransaction returns n bytes of ReserveTransaction. SocketClosed returns all that remain.
func (c *Conn) ReleaseTransaction(n int) {
	t := &c.transactionMemory
	t.needed = max(t.needed-n, 0)
	c.adjustTransactionMemory()
}

// AwaitsTransactionMemory reports whether ReserveTransaction has parked the connection. The protocol must then announce
// no further input to Wire.Gathered, or it would keep the node from reading the large messages of other clients.
func (c *Conn) AwaitsTransactionMemory() bool { return c.transactionMemory.waiter != nil }

// adjustTransactionMemory resizes the reservation to what is needed, or starts to wait for that.
func (c *Conn) adjustTransactionMemory() {
	t := &c.transactionMemory
	missing, ok := t.needed-t.reserved.Bytes(), true
	switch {
	case missing <= 0:
		t.reserved.Resize(t.needed)
		c.endTransactionWait()
	case t.waiter != nil:
	case t.reserved.Bytes() == 0:
		t.reserved, ok = c.node.account.TryReserve(memory.Transactions, missing)
	default:
		ok = t.reserved.TryGrow(missing)
	}
	if !ok {
		c.beginTransactionWait(missing)
	}
}

func (c *Conn) beginTransactionWait(missing int) {
	t := &c.transactionMemory
	// The grant will absorb the reservation, so it must cover a part in the headroom, and be small only if the sum is.
	size := min(t.needed, missing+memory.Small)
	target := t.needed
	var waiter *memory.Waiter
	waiter = c.node.account.Wait(memory.Transactions, size, size, func(granted memory.Reservation) {
		defer socket.CloseOnPanic(c.wire)
		c.client.Locked(func() {
			if t.waiter != waiter {
				granted.Release()
				return
			}
			granted.Resize(target)
			t.reserved.Release()
			t.reserved = granted
			c.endTransactionWait()
			c.adjustTransactionMemory()
		})()
	})
	t.waiter, t.deadline = waiter, c.wire.Now().Mono+transactionWaitMax
	c.updateHold()
	c.wire.TickAt(t.deadline)
}

func (c *Conn) endTransactionWait() {
	t := &c.transactionMemory
	if t.waiter == nil {
		return
	}
	t.waiter.Cancel()
	t.waiter, t.deadline = nil, 0
	c.updateHold()
	c.wire.TickAt(c.wire.Now().Mono) // the protocol continues with its buffered input
}

// checkTransactionWait closes a connection that has waited for too long.
func (c *Conn) checkTransactionWait(now core.Time) {
	if deadline := c.transactionMemory.deadline; deadline == 0 || now < deadline {
		return
	}
	c.ReleaseTransaction(c.transactionMemory.needed)
	c.client.Abort(wire.Errorf(wire.ResourceError, "timed out waiting for memory: open transactions exceed the limit of %d bytes "+
		"for all connections of the node; commit more often or raise --memory-max", c.node.account.Limit(memory.Transactions)))
}
