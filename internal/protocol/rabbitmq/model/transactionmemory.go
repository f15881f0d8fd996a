package model

import (
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

// transactionBytesMin is the size that a transaction can reach even on the smallest node.
const transactionBytesMin = 64 << 20

// ReserveTransaction reserves n more bytes for the connection's open transactions. An error must close the connection.
// It does not wait, because other clients can keep their transactions open for as long as they like.
func (c *Client) ReserveTransaction(n int) error {
	account, r := c.broker.Budget().Account(), &c.transactionMemory
	if limit := transactionBytesMin + int(account.Budget()/2); r.Bytes()+n > limit {
		return wire.Errorf(wire.ResourceError, "open transactions exceed the connection's limit of %d bytes; commit more often", limit)
	}
	var ok bool
	if r.Bytes() == 0 {
		*r, ok = account.TryReserve(memory.Transactions, n)
	} else {
		ok = r.TryGrow(n)
	}
	if !ok {
		return wire.Errorf(wire.ResourceError, "open transactions exceed the limit of %d bytes for all connections of the node; "+
			"retry later, commit more often or raise --memory-max", account.Limit(memory.Transactions))
	}
	return nil
}

// ReleaseTransaction returns n bytes of ReserveTransaction. Closed returns all that remain.
func (c *Client) ReleaseTransaction(n int) {
	c.transactionMemory.Resize(max(c.transactionMemory.Bytes()-n, 0))
}
