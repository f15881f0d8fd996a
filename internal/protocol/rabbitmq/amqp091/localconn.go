package amqp091

import (
	"context"
	"slices"
	"sync/atomic"

	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// A local connection has no socket. The HTTP API uses one to run AMQP methods with the same checks and replies
// that a client gets.
//
//	caller ──▶ Feed ──▶ socket.Conn ──▶ Out ──▶ frames ──▶ caller

// LocalConn is one connection in a virtual host. It has one channel, which is in confirm mode. It is
// not listed, and is not safe for concurrent use.
type LocalConn struct {
	c        socket.Conn
	wire     *socket.Socketless
	frameMax int
	in       []byte // the beginning of a frame whose end has not been taken
	replies  []reply

	published uint64 // the delivery tag of the last published message
}

// reply is one method that came back, with its content.
type reply struct {
	method wire.Method
	props  wire.Properties
	body   []byte
	size   int // of the body; -1: the header has not come
}

// open numbers the connections of this process; the numbers of sockets are below.
var open atomic.Uint64

// OpenLocal makes a connection for a user who was let in already, in a virtual host that
// he may enter.
func OpenLocal(f *Front, who auth.Principal, vhost string, client socket.Info) *LocalConn {
	d := &LocalConn{frameMax: f.FrameMax()}
	client.ID = model.LocalSpace | open.Add(1)
	d.wire = socket.NewSocketless(client, f.Clock())
	c := newConn(f, d.wire)
	c.Client = f.ConnectLocal(d.wire, c, who, vhost)
	c.stage, c.frameMax, c.chanMax, c.local = running, d.frameMax, 1, true
	_ = c.openChannel(1) // no limit applies to a local connection
	c.channels[1].mode = model.Confirmed
	d.c = c
	return d
}

// Close closes the connection. Its unacknowledged messages are requeued without counting a delivery.
func (d *LocalConn) Close() {
	d.releaseUnacked()
	d.wire.Close(d.c)
}

func (d *LocalConn) releaseUnacked() {
	d.wire.Lock()
	defer d.wire.Unlock()
	c := d.c.(*conn)
	if ch := c.channels[1]; ch != nil && ch.Active() {
		ch.releaseUnacked()
		c.endTurn()
	}
}

// Client describes the connection for the list of clients. It is safe for concurrent use.
func (d *LocalConn) Client() socket.Client {
	info := d.wire.Info()
	client := socket.Client{ID: info.ID, Protocol: "amqp", Address: info.Remote.String(), Server: info.Local.String(), TLS: info.TLS != nil}
	d.wire.Lock()
	defer d.wire.Unlock()
	d.c.(*conn).Tell(&client)
	return client
}

// Call sends a method and waits for its answer. Where the broker closes the channel
// or the connection the error is its *wire.Error.
func (d *LocalConn) Call(ctx context.Context, m wire.Method) (wire.Method, error) {
	r, err := d.await(ctx, wire.AppendMethod(nil, 1, m))
	if err != nil {
		return nil, err
	}
	return r.method, nil
}

// Run starts an operation of the model on the connection's channel, and waits for its result.
func (d *LocalConn) Run(ctx context.Context, start func(ch *model.Channel, done func(error))) error {
	return front.AwaitDone(ctx, func(done func(error)) {
		d.wire.Lock()
		defer d.wire.Unlock()
		start(d.c.(*conn).channels[1].Channel, done)
	})
}

// LocalMessage is one message taken out of a queue.
type LocalMessage struct {
	Exchange, Key string
	Tag           uint64
	Redelivered   bool
	Ready         int // messages that remain
	Properties    wire.Properties
	Body          []byte
	Origin        Origin // used only by PublishAll
}

// Get takes one message, or none.
func (d *LocalConn) Get(ctx context.Context, queue string, noAck bool) (*LocalMessage, error) {
	r, err := d.await(ctx, wire.AppendMethod(nil, 1, &wire.BasicGet{Queue: queue, NoAck: noAck}))
	if err != nil {
		return nil, err
	}
	ok, got := r.method.(*wire.BasicGetOk)
	if !got {
		return nil, nil
	}
	return &LocalMessage{Exchange: string(ok.Exchange), Key: string(ok.RoutingKey), Tag: ok.DeliveryTag,
		Redelivered: ok.Redelivered, Ready: int(ok.Messages), Properties: r.props, Body: r.body}, nil
}

// Reject gives up a message of a queue, or gives it back, and waits until that is so.
func (d *LocalConn) Reject(ctx context.Context, queue string, tag uint64, requeue bool) error {
	b := wire.AppendMethod(nil, 1, &wire.BasicReject{DeliveryTag: tag, Requeue: requeue})
	// The answer to a declaration counts what is there after all that was settled.
	_, err := d.await(ctx, wire.AppendMethod(b, 1, &wire.QueueDeclare{Queue: queue, Passive: true}))
	return err
}

// AckThrough acknowledges the messages of a queue up to and including a tag, and waits until they are removed.
func (d *LocalConn) AckThrough(ctx context.Context, queue string, tag uint64) error {
	b := wire.AppendMethod(nil, 1, &wire.BasicAck{DeliveryTag: tag, Multiple: true})
	_, err := d.await(ctx, wire.AppendMethod(b, 1, &wire.QueueDeclare{Queue: queue, Passive: true}))
	return err
}

// Release requeues the unacknowledged messages that Get has returned, without counting a delivery attempt.
func (d *LocalConn) Release(ctx context.Context, queue string) {
	d.releaseUnacked()
	_, _ = d.Call(ctx, &wire.QueueDeclare{Queue: queue, Passive: true}) // if it fails, the messages return later
}

// await sends bytes and waits for the next method.
func (d *LocalConn) await(ctx context.Context, b []byte) (reply, error) {
	d.wire.Feed(d.c, b)
	for {
		for len(d.replies) > 0 && d.replies[0].whole() {
			r := d.replies[0]
			d.replies = d.replies[1:]
			switch m := r.method.(type) {
			case *wire.ChannelClose:
				return r, d.replyError(m.Code, m.Text)
			case *wire.ConnectionClose:
				return r, d.replyError(m.Code, m.Text)
			}
			return r, nil
		}
		if err := d.take(ctx); err != nil {
			return reply{}, err
		}
	}
}

// replyError takes a reply's text apart again.
func (d *LocalConn) replyError(code uint16, text string) *wire.Error {
	e := wire.Errorf(code, "")
	e.Text = text[min(len(e.Error()), len(text)):]
	if c, ok := d.c.(*conn); ok && (code == wire.AccessRefused || code == wire.NotAllowed) {
		d.wire.Lock()
		defer d.wire.Unlock()
		e.Cause = c.denial
	}
	return e
}

func (r *reply) whole() bool {
	switch r.method.(type) {
	case *wire.BasicReturn, *wire.BasicGetOk, *wire.BasicDeliver:
		return r.size >= 0 && len(r.body) == r.size
	}
	return true
}

// take waits until the connection says something, and reads it.
func (d *LocalConn) take(ctx context.Context) (err error) {
	if d.in, err = d.wire.Await(ctx, d.c, d.in); err != nil {
		return err
	}
	for {
		f, n, err := wire.Cut(d.in, d.frameMax)
		if err != nil || n == 0 {
			return err
		}
		if err := d.frame(f); err != nil {
			return err
		}
		d.in = d.in[n:]
	}
}

// frame takes one frame of the connection's.
func (d *LocalConn) frame(f wire.Frame) error {
	switch f.Type {
	case wire.FrameMethod:
		m, err := wire.ParseMethod(append([]byte(nil), f.Payload...))
		if err != nil {
			return err
		}
		d.replies = append(d.replies, reply{method: m, size: -1})
	case wire.FrameHeader:
		var fields wire.Fields
		h, err := wire.ParseHeader(f.Payload, &fields)
		if err != nil {
			return err
		}
		r := &d.replies[len(d.replies)-1]
		r.size, r.props = int(h.BodySize), append(wire.Properties(nil), h.Raw...)
	case wire.FrameBody:
		r := &d.replies[len(d.replies)-1]
		r.body = append(slices.Grow(r.body, max(r.size-len(r.body), 0)), f.Payload...)
	}
	return nil
}
