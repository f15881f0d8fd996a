package stomp

import (
	"strings"

	"trine/internal/protocol/rabbitmq/model"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

const (
	// The memory that an entry uses in addition to its data.
	messageOverhead, entryOverhead = 768, 128
)

// transaction holds messages and acknowledgments until COMMIT.
type transaction struct {
	messages    []*outgoing
	routes      []model.SavedRoute // of the messages that the commit has routed so far
	settlements []settlement
	bytes       int
}

// transactionOf returns the transaction that a frame names, or nil if it has no such header.
func (c *conn) transactionOf(r *request) (tx *transaction) {
	if id, named := r.Lookup("transaction"); named {
		if tx = c.transactions[id]; tx == nil {
			r.failf("Bad transaction", "Invalid transaction identifier: %q\n", amqp.Short(id))
		}
	}
	return tx
}

// charge counts memory toward the limit of the connection's transactions.
func (c *conn) charge(tx *transaction, size int) error {
	covered := min(size, c.reservedInput)
	err := c.Flow.ReserveTransaction(size - covered)
	if err == nil {
		tx.bytes += size
		c.reservedInput -= covered
	}
	return err
}

// reserveInput counts a large frame as part of the open transactions while it arrives. Otherwise, each connection that
// waits for their memory would keep a whole frame.
func (c *conn) reserveInput() (err error) {
	size := 0
	if len(c.transactions) > 0 && len(c.in) > memory.Small {
		size = len(c.in)
	}
	if size > c.reservedInput {
		err = c.Flow.ReserveTransaction(size - c.reservedInput)
	} else if size < c.reservedInput {
		c.Flow.ReleaseTransaction(c.reservedInput - size)
	}
	if err == nil {
		c.reservedInput = size
	}
	return err
}

func (c *conn) controlTransaction(r *request) error {
	id := r.require("transaction", "Missing transaction")
	if r.Command == "BEGIN" && r.err == nil {
		if c.transactions[id] != nil {
			return errorf("Bad transaction", "Transaction %q has already begun\n", amqp.Short(id)).closing()
		}
		c.transactions[strings.Clone(id)] = &transaction{}
		return c.charge(c.transactions[id], len(id)+entryOverhead)
	}
	if tx := c.transactionOf(r); tx != nil {
		delete(c.transactions, id)
		c.Flow.ReleaseTransaction(tx.bytes)
		if r.Command == "COMMIT" {
			c.commit(tx)
		}
	}
	return r.err
}

// addMessage adds a message to a transaction. It checks the exchange and the permissions now, so that the error
// refers to this frame. The message's receipt is sent with the commit.
func (c *conn) addMessage(tx *transaction, m *outgoing) error {
	known, err := c.publisher.Authorize(&m.Message)
	if err != nil {
		c.channel.RetryOrFail(err, func() { c.fail(c.addMessage(tx, m)) }, c.fail)
		return nil
	}
	if !known {
		c.channel.FindTargetExchange(string(m.Exchange), step(c, func(*model.Exchange) error { return c.addMessage(tx, m) }))
		return nil
	}
	size := len(m.body) + 2*len(m.Properties) + len(m.Exchange) + len(m.Key) + len(c.replies.current.id)
	if err := c.charge(tx, size+messageOverhead); err != nil {
		return err
	}
	m.receipt = c.takeReceipt()
	tx.messages = append(tx.messages, m)
	return nil
}

// commit routes all messages of a transaction before it stores the first one. Routing can wait or fail, and a connection
// that closes in the meantime must not leave a part of the messages behind.
func (c *conn) commit(tx *transaction) {
	if tx.routes == nil {
		tx.routes = make([]model.SavedRoute, 0, len(tx.messages))
	}
	for i := len(tx.routes); i < len(tx.messages); i++ {
		tx.routes = tx.routes[:i+1]
		m := tx.messages[i]
		m.Mode, m.Now, m.SaveRoute = model.Transactional, c.w.Now(), &tx.routes[i]
		c.route(m)
		if c.stage != connected {
			return
		}
		if c.suspended() {
			c.then = func() { c.commit(tx) }
			return
		}
	}
	c.storeTransaction(tx)
}

// storeTransaction publishes the routed messages of a transaction, and applies its acknowledgments once all of them are
// stored. If one is rejected, the connection closes, which requeues the deliveries.
func (c *conn) storeTransaction(tx *transaction) {
	for i, m := range tx.messages {
		c.prepare(m, true)
		c.publisher.PublishSaved(&m.Message, &tx.routes[i])
		if c.stage != connected {
			return
		}
	}
	tx.messages, tx.routes = nil, nil
	if len(tx.settlements) == 0 {
		return // the receipt follows the replies of the messages
	}
	c.channel.CommitBarrier(func() {
		if c.stage == connected {
			c.settle(tx.settlements...)
		}
	})
}
