package client

import (
	"bufio"
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/memory"
)

const (
	closeTimeout   = time.Second
	writeBufferMax = 512 << 10 // larger buffers are not reused
)

// ErrClosed is the error of a connection or channel that the caller closed.
var ErrClosed = errors.New("the connection was closed")

var errMalformed = errors.New("the server sent a malformed or unexpected frame")

// Conn is an open connection. Its methods are safe for concurrent use.
type Conn struct {
	URI              URI
	ServerProperties wire.Table

	socket     net.Conn
	in         *bufio.Reader
	frame      []byte // the reader's buffer for one frame
	account    *memory.Account
	reserved   memory.Reservation // for retained; guarded by mu
	spool      *Spool
	frameMax   int
	channelMax int
	heartbeat  time.Duration
	blocked    atomic.Bool

	done     chan struct{}
	queued   chan struct{} // wakes the writer
	released chan struct{} // wakes the reader when it waits for memory

	mu       sync.Mutex // also guards the mutable fields of the channels
	err      error
	closing  bool
	channels map[uint16]*Channel
	out      []byte        // frames that the writer has not taken yet
	written  chan struct{} // closed when out has been written; nil until Flush needs it
	retained int           // bytes of received messages that have not been released

	pausedAt  time.Time // when the reader last waited for memory
	stalledAt time.Time // when it last waited because it could not spool a message
	slowSince time.Time // when it first waited since it last received progressBytes into memory, or zero
	progress  int       // bytes that it has received into memory since then
}

// LocalName returns the name under which the server lists a connection to the local cluster.
func (c *Conn) LocalName() string {
	return c.socket.LocalAddr().String() + " -> " + c.socket.RemoteAddr().String()
}

// ChannelMax returns how many channels can be open at once.
func (c *Conn) ChannelMax() int { return c.channelMax }

// Done returns a channel that is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns why the connection ended, or nil.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Blocked reports whether the server has stopped accepting messages because of a resource alarm.
func (c *Conn) Blocked() bool { return c.blocked.Load() }

// Close ends the connection. It waits briefly for the server to process what was sent before.
func (c *Conn) Close() {
	c.mu.Lock()
	if !c.closing {
		c.queue(0, &wire.ConnectionClose{Code: wire.ReplySuccess, Text: "OK"})
		c.closing = true
	}
	c.mu.Unlock()
	signal(c.released)
	select {
	case <-c.done:
	case <-time.After(closeTimeout):
		c.fail(ErrClosed)
	}
}

// fail ends the connection and its channels. Only the first call has an effect.
func (c *Conn) fail(err error) {
	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return
	}
	c.err, c.closing, c.out = err, true, nil
	for _, ch := range c.channels {
		ch.end(err)
	}
	c.retain(-c.retained)
	close(c.done)
	c.mu.Unlock()
	_ = c.socket.Close()
}

// retain changes the number of bytes that count against the memory budget. The caller holds c.mu.
func (c *Conn) retain(n int) {
	c.retained += n
	c.reserved.Resize(c.retained)
}

// Channel opens a channel.
func (c *Conn) Channel(ctx context.Context) (*Channel, error) {
	ch := &Channel{Conn: c, done: make(chan struct{}), ready: make(chan struct{}, 1), id: 1}
	c.mu.Lock()
	for c.channels[ch.id] != nil && int(ch.id) < c.channelMax {
		ch.id++
	}
	err := c.err
	if err == nil && c.channels[ch.id] != nil {
		err = errors.New("no free channel: channel_max is too low")
	}
	if err == nil {
		c.channels[ch.id] = ch
	}
	c.mu.Unlock()
	if err == nil {
		_, err = ch.Call(ctx, &wire.ChannelOpen{})
	}
	if err != nil {
		return nil, err
	}
	return ch, nil
}

// Try calls a method on a temporary channel. Use it if a refusal is expected, because that closes the channel.
func (c *Conn) Try(ctx context.Context, m wire.Method) (wire.Method, error) {
	ch, err := c.Channel(ctx)
	if err != nil {
		return nil, err
	}
	reply, err := ch.Call(ctx, m)
	_, _ = ch.Call(ctx, &wire.ChannelClose{Code: wire.ReplySuccess}) // frees the channel; fails if it is closed already
	return reply, err
}

// Flush waits until everything that was sent before has been written to the socket.
func (c *Conn) Flush(ctx context.Context) error {
	c.mu.Lock()
	if c.written == nil {
		c.written = make(chan struct{})
	}
	written := c.written
	c.mu.Unlock()
	signal(c.queued)
	select {
	case <-written:
		return nil
	case <-c.done:
		return c.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// queue passes a method to the writer. The caller holds c.mu.
func (c *Conn) queue(channel uint16, m wire.Method) {
	if !c.closing {
		c.out = wire.AppendMethod(c.out, channel, m)
		signal(c.queued)
	}
}

func (c *Conn) writeLoop() {
	var beat <-chan time.Time
	if c.heartbeat > 0 {
		ticker := time.NewTicker(c.heartbeat / 2)
		defer ticker.Stop()
		beat = ticker.C
	}
	var buffer []byte
	for {
		beatDue := false
		select {
		case <-c.done:
			return
		case <-c.queued:
		case <-beat:
			beatDue = true
		}
		c.mu.Lock()
		buffer, c.out = c.out, buffer[:0]
		written := c.written
		c.written = nil
		c.mu.Unlock()
		if beatDue && len(buffer) == 0 {
			buffer = wire.AppendHeartbeat(buffer)
		}
		if err := c.write(buffer); err != nil {
			c.failAfterReading(socketError(err))
			return
		}
		if written != nil {
			close(written)
		}
		if cap(buffer) > writeBufferMax || beatDue {
			buffer = nil
		}
	}
}

func (c *Conn) write(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	c.account.Add(memory.Links, len(b))
	defer c.account.Add(memory.Links, -len(b))
	_, err := c.socket.Write(b)
	return err
}

// failAfterReading ends the connection after a failed write. The reader may still find the server's reason.
func (c *Conn) failAfterReading(err error) {
	select {
	case <-c.done:
	case <-time.After(closeTimeout):
		c.fail(err)
	}
}

// signal wakes the receiver of a channel with capacity 1.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// replyError converts the reply in channel.close or connection.close to an error.
func replyError(code uint16, text string) *wire.Error {
	e := wire.Errorf(code, "")
	e.Text = strings.TrimPrefix(text, e.Error())
	return e
}

// IsCode reports whether err is a reply from the server with the given code.
func IsCode(err error, code uint16) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == code
}
