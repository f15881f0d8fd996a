package socket

import (
	"fmt"
	"slices"

	"trine/internal/core"
)

// Framing carries a Conn's bytes in messages, as WebSocket does. Its methods are called with the Wire's lock held.
type Framing interface {
	// Decode returns the Conn's bytes among those that have arrived, and may overwrite b. An error ends the connection
	// after the payload was fed.
	Decode(b []byte) (payload []byte, err error)
	// Header returns what precedes a message. The result is valid until the next call of any method.
	Header(message ...[]byte) []byte
	// Close appends the connection's last bytes to its Output. err is the reason why it ends.
	Close(err error)
}

// overheadBeforeLoginMax limits the headers and control frames before the login. Without it, a client could keep
// extending its time for the login with bytes that the Conn never sees.
const overheadBeforeLoginMax = 32 << 10

var errOverhead = fmt.Errorf("client sent more than %d bytes of WebSocket frame headers and control frames before logging in",
	overheadBeforeLoginMax)

// Upgrade replaces the Conn of a listener's Wire with the one that open returns, and puts f between the two. What is
// in the Output already is sent without framing. Call it from Feed, pass the bytes that follow the handshake as rest,
// and return its result. proxied is whether the handshake came through an HTTP proxy.
//
// The new Conn and the Wire are not wrapped, so each sees the other's optional interfaces.
func Upgrade(w Wire, f Framing, open func(Wire) Conn, rest []byte, proxied bool) error {
	c, isSocket := w.(*socket)
	core.Assert(isSocket, "socket.Upgrade called with a Wire that is not a client socket")
	c.out.framing, c.out.framed = f, c.out.Len()
	c.info.WebSocket, c.info.Proxied = true, c.info.Proxied || proxied
	c.conn = open(c)
	c.tick()
	return c.deliver(c.Now(), rest)
}

// deliver passes received bytes to the Conn. Call it with the lock held.
func (c *socket) deliver(now core.Now, b []byte) error {
	if c.out.framing == nil {
		return c.conn.Feed(now, b)
	}
	// finishFeed acts on the error once the Conn wants more input, which is when it would see the end of a plain socket.
	var payload []byte
	payload, c.framingErr = c.out.framing.Decode(b)
	if len(payload) > 0 && !c.ending {
		if err := c.conn.Feed(now, payload); err != nil {
			return err
		}
	}
	if !c.ready {
		if c.overhead += len(b) - len(payload); c.overhead > overheadBeforeLoginMax {
			return errOverhead
		}
	}
	return nil
}

// EndMessage makes one WebSocket message of what was added since the last call. On other connections it does nothing.
// A protocol whose clients expect one frame in each message calls it after each frame. Otherwise, a message is
// whatever is waiting when the socket is written. Positions in B are invalid afterward.
func (o *Output) EndMessage() {
	if o.framing != nil && o.framed < o.Len() {
		o.insertHeader()
	}
}

func (o *Output) insertHeader() {
	if o.framed >= o.size { // the message has no shared parts
		at := o.from + o.framed - o.size
		o.B = slices.Insert(o.B, at, o.framing.Header(o.B[at:])...)
		o.framed = o.Len()
		return
	}
	o.cut()
	first, start := len(o.parts), o.size
	for start > o.framed {
		first--
		start -= len(o.parts[first])
	}
	earlier := o.parts[first][:o.framed-start]
	o.parts[first] = o.parts[first][len(earlier):]
	header := slices.Clone(o.framing.Header(o.parts[first:]...))
	if o.parts = slices.Insert(o.parts, first, header); len(earlier) > 0 {
		o.parts = slices.Insert(o.parts, first, earlier)
	}
	o.size += len(header)
	o.framed = o.size
}

// Control adds a Framing's own bytes, which get no header.
func (o *Output) Control(b []byte) {
	o.EndMessage()
	o.B = append(o.B, b...)
	o.framed = o.Len()
}
