package remoting

import (
	"encoding/binary"
	"errors"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
)

// part is what is known of a frame whose end has not arrived.
type part struct {
	began core.Time // when it was known to be large; 0: it is not
	size  int
	left  int // bytes yet to come that nobody wants: it was answered
}

// pass drops what nobody wants.
func (p *part) pass(b []byte) []byte {
	n := min(p.left, len(b))
	p.left -= n
	return b[n:]
}

// The field that names who signed a request.
const accessKey = "AccessKey"

var errNameless = errors.New("read frame: authentication required: the client address is not in --anonymous-from")

// partly takes note that a frame is large. Who has yet to prove who he is must have said it by now:
// his signature can be judged only with all that it signs.
func (c *Conn) partly(size int) error {
	if size <= inKeepMax || c.part.began != 0 {
		return nil
	}
	if c.Stranger {
		head, ok := c.headOnly()
		switch {
		case !ok && len(c.in) < inKeepMax:
			return nil
		case !ok:
			return errNameless
		case len(head.Get(accessKey)) == 0:
			c.failHead(head, wire.NoPermission, "username cannot be null.")
			return errNameless
		}
	}
	c.part = part{began: max(c.heard, 1), size: size}
	return nil
}

// headOnly gives the request that is arriving, without its body.
func (c *Conn) headOnly() (*wire.Command, bool) {
	end := wire.FrameBytesMin + int(binary.BigEndian.Uint32(c.in[4:])&0xFFFFFF)
	if end > len(c.in) {
		return nil, false
	}
	frame := append([]byte(nil), c.in[:end]...)
	binary.BigEndian.PutUint32(frame, uint32(end-4))
	head := new(wire.Command)
	return head, head.Parse(frame) == nil && !head.IsAnswer()
}

func (c *Conn) failHead(head *wire.Command, code int, why string) {
	c.Open++
	c.FailTo(Ask{form: head.Form, Oneway: head.IsOneway(), opaque: head.Opaque, code: head.Code, user: head.Str(accessKey)}, code, why)
	if head.IsOneway() {
		c.Open--
	}
}

// lateMax is how long a large request may wait to be read: clients wait 3 s for its answer. Who was
// told to try again is not read for lateRest: it may do so at once.
const (
	lateMax  = 2 * core.Second
	lateRest = core.Second
)

// SetPace is socket.Paced: a client whose request waits because memory is short is told to try again,
// as long as it listens.
func (c *Conn) SetPace(now core.Now, p socket.Pace) {
	if c.short = p == socket.Short; c.short && c.part.began != 0 {
		c.W.TickAt(c.part.began + lateMax)
	}
}

// refuseLate answers a large request that has waited for too long, and wants nothing more of it. It
// says when it is to be called again; 0: there is none.
func (c *Conn) refuseLate(now core.Time) core.Time {
	if !c.short || c.part.began == 0 {
		return 0
	}
	if due := c.part.began + lateMax; now < due {
		return due
	}
	head, ok := c.headOnly()
	if !ok || head.IsOneway() { // nobody would send it again
		return 0
	}
	c.failHead(head, wire.ServiceNotAvailable, "the broker is low on memory; retry later")
	c.part = part{left: c.part.size - len(c.in)}
	c.in = nil
	c.W.Gathered(0, 0)
	c.W.Hold(true)
	c.At(now+lateRest, func(core.Now) { c.W.Hold(false) })
	return now + lateRest
}
