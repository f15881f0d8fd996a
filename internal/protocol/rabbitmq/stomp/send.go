package stomp

import (
	"bytes"
	"cmp"
	"strings"

	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// outgoing is the message of a SEND frame.
type outgoing struct {
	model.Message
	fields  amqp.Fields
	body    []byte
	receipt receipt
}

// keepBody returns a frame's body for use in a record. The input buffer is never overwritten, so a large body at the
// end of that buffer needs no copy.
func keepBody(body []byte) []byte {
	const keptMin = 64 << 10
	if len(body) > keptMin && cap(body)-len(body) < len(body)/8 {
		return body
	}
	return bytes.Clone(body)
}

func (c *conn) send(r *request) error {
	m := &outgoing{fields: r.properties(), body: keepBody(r.Body)}
	d, tx := r.destination(c.settings), c.transactionOf(r)
	var tempQueue string
	if replyTo := r.Get("reply-to"); strings.HasPrefix(replyTo, tempQueuePrefix) {
		tempQueue = tempQueuePrefix + r.parseDestination(replyTo).key
	}
	if err := cmp.Or(r.err, c.Limits.CheckSize(uint64(len(m.body))), c.CheckProperties(&m.fields)); err != nil {
		return err
	}
	if c.publisher == nil {
		c.publisher = c.channel.NewPublisher(model.PublisherOptions{OnOutcomes: c.confirm, OnError: c.publishFailed})
	}
	m.Exchange, m.Key, m.Fields = []byte(d.exchange), []byte(d.key), &m.fields
	return c.withQueue(r, d, func(model.QueueStatus) error {
		if tempQueue == "" {
			return c.accept(m, tx)
		}
		return c.withTempQueue(tempQueue, func(s *subscription) error {
			m.fields.ReplyTo = []byte(s.Queue.Name)
			return c.accept(m, tx)
		})
	})
}

// withTempQueue passes the subscription of a /temp-queue to next. The first use creates the queue and subscribes to it.
func (c *conn) withTempQueue(id string, next func(*subscription) error) error {
	if s := c.subscriptions[idTag+id]; s != nil {
		return next(s)
	}
	declaration := &amqp.QueueDeclare{Exclusive: true, AutoDelete: true, NoWait: true}
	c.channel.DeclareQueue(declaration, step(c, func(q model.QueueStatus) error {
		(&subscription{conn: c, tag: idTag + id}).start(q.Name, step(c, next))
		return nil
	}))
	return nil
}

// accept publishes a message, or adds it to tx if that is not nil.
func (c *conn) accept(m *outgoing, tx *transaction) error {
	if m.Properties = m.fields.Append(nil); tx != nil {
		return c.addMessage(tx, m)
	}
	m.receipt = c.takeReceipt()
	c.prepare(m, m.receipt.wanted)
	c.route(m)
	return nil
}

// prepare builds the record of a message. With confirm, later replies wait until its queues have stored it.
func (c *conn) prepare(m *outgoing, confirm bool) {
	if confirm {
		m.Mode, m.Tag = model.Confirmed, c.queueReply(reply{receipt: m.receipt, pending: true})
	}
	m.Now = c.w.Now()
	m.Record = c.Slab.Record(m.Now.Wall, m.Exchange, m.Key, message.WithoutBCC(m.Properties, m.Fields), m.Fields, m.body)
}

// route publishes a message, or only finds its queues if m.SaveRoute is set.
func (c *conn) route(m *outgoing) {
	m.Synced = c.synced
	c.publisher.Publish(&m.Message)
	if c.channel.Synchronizing() {
		c.synced, c.syncedBytes = true, len(c.in)
	}
}

func (c *conn) confirm(outcomes []model.Outcome) {
	for _, o := range outcomes {
		c.resolve(o.Tag, rejection(o))
	}
	c.sendReplies()
}

// rejection returns the error for a message that a queue did not store, or nil.
func rejection(o model.Outcome) error {
	switch {
	case !o.Status.Refused():
		return nil
	case o.Status == model.QueueFull:
		return errorf("Message rejected", "%s has reached its length limit", declare.OfQueue(o.Queue)).closing()
	case o.Queue == nil:
		return errorf("Message rejected", "the cluster is temporarily unavailable; the message may have been stored").closing()
	}
	return errorf("Message rejected", "%s is unavailable, read-only or out of disk space; the message may have been stored",
		declare.OfQueue(o.Queue)).closing()
}

// publishFailed handles an error that prevented routing. The tag is 0 for a message without a reply.
func (c *conn) publishFailed(tag uint64, err error) {
	if tag == 0 {
		c.fail(err)
		return
	}
	c.resolve(tag, err)
	c.sendReplies()
}
