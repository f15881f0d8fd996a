package client

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
)

// callTimeout limits the wait for the reply to a method.
const callTimeout = time.Minute

// contentHeaderSize is the size of a content header's payload without the properties.
const contentHeaderSize = 12

// Message is a delivered message.
type Message struct {
	Exchange, RoutingKey string
	Redelivered          bool
	Tag                  uint64 // the delivery tag
	Properties           wire.Properties
	Body                 []byte

	// Err is set if the message was too large to receive. It then has no properties and no body.
	Err error

	size    int             // bytes that count against the memory budget
	spooled *spooledContent // nil if the content is in memory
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
	missing   int                // bytes of its content; -1 before its header
	confirms  []Confirm
	noAck     bool // a consumer receives messages without acknowledgments

	messages     []*Message // in memory, and not yet returned by Messages
	spooled      []*Message // these follow messages
	spooledCount atomic.Int64
	segment      *segment // of the last spooled message
	polling      bool     // a timer will signal ready
	retained     int      // this channel's part of Conn.retained
	unreleased   int      // messages that have arrived and were not released
	safePrefetch int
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
		ch.err, ch.calls = err, nil
		ch.dropBacklog()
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
	if consume, ok := m.(*wire.BasicConsume); ok && consume.NoAck {
		ch.noAck = true
	}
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
	if size := contentHeaderSize + len(m.Properties); size > c.frameMax { // the server would close the whole connection
		ch.abort(wire.Errorf(wire.PreconditionFailed, "the properties of a message need a frame of %d bytes, but frame_max is %d",
			size, c.frameMax))
	}
	if ch.err == nil && !ch.closeSent && !c.closing {
		c.out = wire.AppendMethod(c.out, ch.id, &wire.BasicPublish{Exchange: []byte(m.Exchange),
			RoutingKey: []byte(m.RoutingKey), Mandatory: mandatory})
		c.out = wire.AppendContent(c.out, ch.id, m.Properties, m.Body, c.frameMax)
	}
}

// Ready returns a channel that receives a value when messages or confirms have arrived.
func (ch *Channel) Ready() <-chan struct{} { return ch.ready }

// Confirms returns the confirms that have arrived since the last call.
func (ch *Channel) Confirms() (confirms []Confirm) {
	ch.Conn.mu.Lock()
	defer ch.Conn.mu.Unlock()
	confirms, ch.confirms = ch.confirms, nil
	return confirms
}
