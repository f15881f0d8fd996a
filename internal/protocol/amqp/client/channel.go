package client

import (
	"context"
	"fmt"
	"time"

	"trine/internal/protocol/amqp/wire"
)

// callTimeout limits the wait for the reply to a method.
const callTimeout = time.Minute

// Message is a delivered message.
type Message struct {
	Exchange, RoutingKey string
	Redelivered          bool
	Tag                  uint64 // the delivery tag
	Properties           wire.Properties
	Body                 []byte

	size int // bytes that count against the memory budget
}

// Confirm is the server's basic.ack or basic.nack for published messages.
type Confirm struct {
	Tag            uint64
	Multiple, Nack bool
}

// Channel is an open channel. Its methods are safe for concurrent use.
type Channel struct {
	Conn *Conn

	id    uint16
	done  chan struct{}
	ready chan struct{}

	err       error
	closeSent bool
	calls     []chan wire.Method // callers that wait for a reply, oldest first
	incoming  *Message           // a message whose content has not arrived completely
	messages  []*Message
	confirms  []Confirm
	retained  int // this channel's part of Conn.retained
}

// Done returns a channel that is closed when ch or its connection has ended.
func (ch *Channel) Done() <-chan struct{} { return ch.done }

// Err returns why the channel ended, or nil. If the server closed it, the error is a *wire.Error.
func (ch *Channel) Err() error {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	return ch.err
}

// Close ends the channel without waiting for the server.
func (ch *Channel) Close() {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	ch.abort(ErrClosed)
}

// abort closes the channel with an error. The caller holds Conn.mu.
func (ch *Channel) abort(err error) {
	ch.send(&wire.ChannelClose{Code: wire.ReplySuccess})
	ch.end(err)
}

// end records that the channel has ended. The caller holds Conn.mu.
func (ch *Channel) end(err error) {
	if ch.err == nil {
		ch.err, ch.messages, ch.calls = err, nil, nil
		ch.retain(-ch.retained)
		close(ch.done)
	}
}

func (ch *Channel) retain(n int) {
	ch.retained += n
	ch.Conn.retain(n)
}

// send queues a method unless the channel is closed. The caller holds Conn.mu.
func (ch *Channel) send(m wire.Method) {
	if ch.err == nil && !ch.closeSent {
		ch.closeSent = m.ID() == wire.IDChannelClose
		ch.Conn.queue(ch.id, m)
	}
}

// Send sends a method that has no reply.
func (ch *Channel) Send(m wire.Method) {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	ch.send(m)
}

// Call sends a method and returns the server's reply.
func (ch *Channel) Call(ctx context.Context, m wire.Method) (wire.Method, error) {
	reply := make(chan wire.Method, 1)
	ch.Conn.mu.Lock()
	ch.calls = append(ch.calls, reply)
	ch.send(m)
	ch.Conn.mu.Unlock()
	for {
		select {
		case r := <-reply:
			if r.ID().Class() != m.ID().Class() || r.ID() != m.ID()+1 && r.ID() != wire.IDExchangeUnbindOk {
				return nil, errMalformed
			}
			return r, nil
		case <-ch.done:
			return nil, ch.Err()
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(callTimeout):
		}
		// While the reader waits for memory, the reply is behind unread messages. Giving up would requeue them, and
		// a long alarm at the destination would exhaust the delivery limit of a quorum queue.
		if !ch.Conn.pausedWithin(callTimeout) {
			return nil, fmt.Errorf("no reply to %s within %s", m.ID().Name(), callTimeout)
		}
	}
}

// Publish buffers a message. Call Conn.Flush to send it.
func (ch *Channel) Publish(m *Message, mandatory bool) {
	c := ch.Conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if ch.err == nil && !ch.closeSent && !c.closing {
		c.out = wire.AppendMethod(c.out, ch.id, &wire.BasicPublish{Exchange: []byte(m.Exchange),
			RoutingKey: []byte(m.RoutingKey), Mandatory: mandatory})
		c.out = wire.AppendContent(c.out, ch.id, m.Properties, m.Body, c.frameMax)
	}
}

// Ready returns a channel that receives a value when messages or confirms have arrived.
func (ch *Channel) Ready() <-chan struct{} { return ch.ready }

// Messages returns the messages that have arrived since the last call. Pass each of them to Release when it is no
// longer needed: the connection stops reading while too many are outstanding.
func (ch *Channel) Messages() (messages []*Message) {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	messages, ch.messages = ch.messages, nil
	return messages
}

// Release returns the memory of a message to the budget.
func (ch *Channel) Release(m *Message) {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	if ch.err == nil {
		ch.retain(-m.size)
		signal(ch.Conn.released)
	}
}

// Idle reports whether every message that has arrived was released.
func (ch *Channel) Idle() bool {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	return ch.retained == 0
}

// Confirms returns the confirms that have arrived since the last call.
func (ch *Channel) Confirms() (confirms []Confirm) {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	confirms, ch.confirms = ch.confirms, nil
	return confirms
}
