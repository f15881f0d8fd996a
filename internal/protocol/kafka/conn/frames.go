package conn

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/wire"
)

const (
	// A frame that arrives in pieces first gets frameInitial bytes of memory, and then frameStep, so that a client cannot
	// reserve much by announcing a size. frameStep is enough for a batch of the default maximum size.
	frameInitial = 64 << 10
	frameStep    = 1<<20 + frameInitial
	// frameMin is the size of the shortest request, which has a key, a version and a correlation ID.
	frameMin = 8
	// decodedBytesMax limits all requests but Produce, because they take many times their size when they are decoded.
	decodedBytesMax = 8 << 20
	// waitingMax limits the requests of a connection that have not started.
	waitingMax = 1000
)

// framer has the frame that is being received.
type framer struct {
	prefix     [4]byte // its size
	prefixSize int     // how much of prefix has arrived
	size       int
	partial    []byte // its bytes so far, if it arrives in pieces
}

// grow makes room for at least n more bytes.
func (f *framer) grow(n int) {
	f.partial = record.AppendBytes(record.UnclearedBuffer(min(f.size, max(frameStep, 2*cap(f.partial)+n))), f.partial)
}

// fill takes the frame's next bytes from b. It returns the rest of b, and the frame if it is now complete.
func (f *framer) fill(b []byte) (rest, frame []byte, complete bool) {
	if f.partial == nil && len(b) >= f.size { // the usual case
		f.prefixSize = 0
		return b[f.size:], bytes.Clone(b[:f.size]), true
	}
	if f.partial == nil {
		f.partial = record.UnclearedBuffer(min(f.size, max(frameInitial, 2*len(b))))
	}
	n := min(len(b), f.size-len(f.partial))
	if cap(f.partial)-len(f.partial) < n {
		f.grow(n)
	}
	added := f.partial[len(f.partial) : len(f.partial)+n]
	if &added[0] != &b[0] { // b is not in the ReceiveBuffer
		copy(added, b)
	}
	f.partial = f.partial[:len(f.partial)+n]
	if len(f.partial) < f.size {
		return nil, nil, false
	}
	frame, f.partial, f.prefixSize = f.partial, nil, 0
	return b[n:], frame, true
}

// readFrames queues the requests that b completes.
func (c *Conn) readFrames(now core.Time, b []byte) error {
	f := &c.frames
	for len(b) > 0 && !c.stopping && !c.rejected {
		if f.prefixSize < len(f.prefix) {
			n := copy(f.prefix[f.prefixSize:], b)
			f.prefixSize, b = f.prefixSize+n, b[n:]
			if f.prefixSize < len(f.prefix) {
				return nil
			}
			size := int32(binary.BigEndian.Uint32(f.prefix[:]))
			if least, most := c.session.Sizes(frameMin, c.server.cfg.RequestBytesMax); size < least || int(size) > most {
				return c.invalid("read frame", "request size %d is outside the allowed range of %d to %d bytes", size, least, most)
			}
			f.size = int(size)
			continue
		}
		rest, frame, complete := f.fill(b)
		if !complete {
			return nil
		}
		if err := c.enqueue(now, frame); err != nil {
			return err
		}
		b = rest
	}
	return nil
}

// ReceiveBuffer implements socket.Receiver. A frame with more memory than frameInitial counts against the node's budget,
// which has admitted it by the time of this call.
func (c *Conn) ReceiveBuffer() []byte {
	f := &c.frames
	if cap(f.partial) <= frameInitial {
		return nil
	}
	if cap(f.partial) < min(f.size, frameStep) || len(f.partial) == cap(f.partial) {
		f.grow(0)
		c.w.Gathered(cap(f.partial), f.size)
	}
	return f.partial[len(f.partial):cap(f.partial)]
}

// enqueue reads the header of a complete request, and adds the request to c.waiting.
func (c *Conn) enqueue(now core.Time, frame []byte) error {
	if c.session.Bare() {
		c.receiveBareToken(frame)
		return nil
	}
	r := &Request{conn: c, Size: len(frame), Received: now}
	r.Key = kmsg.Key(binary.BigEndian.Uint16(frame))
	r.Version = int16(binary.BigEndian.Uint16(frame[2:]))
	r.correlationID = int32(binary.BigEndian.Uint32(frame[4:]))
	if r.api = c.server.API(r.Key); r.api == nil {
		return c.invalid("read request", "unsupported API key %d (version %d)", r.Key, r.Version)
	}
	if r.Version < r.api.Oldest || r.Version > r.api.Max {
		if r.Key != kmsg.ApiVersions {
			return c.invalid("read request", "%s version %d is not supported", r.Key.Name(), r.Version)
		}
		r.response, r.Version = c.server.listVersions(0, errcode.UnsupportedVersion), 0
	}
	if r.Key != kmsg.Produce && r.Size > decodedBytesMax {
		return c.invalid("read request", "%s request of %d bytes exceeds the limit of %d", r.Key.Name(), r.Size, decodedBytesMax)
	}
	if r.response == nil && r.readHeader(frame) != nil {
		return c.invalid("read request", "%s, version %d: malformed header", r.Key.Name(), r.Version)
	}
	if len(c.waiting) >= waitingMax {
		return c.invalid("read request", "too many pending requests (%d)", len(c.waiting))
	}
	if r.ClientID != c.clientID {
		c.clientID = strings.Clone(r.ClientID)
	}
	if c.session.Admitted() {
		if err := c.countConnection(); err != nil {
			return err
		}
		c.w.Ready()
	}
	c.needsQuorum = c.needsQuorum || r.api.Flags&Coordinated != 0
	c.w.Owe(r.Size)
	c.waiting = append(c.waiting, r)
	return nil
}

// readHeader reads the fields between the correlation ID and the body.
func (r *Request) readHeader(frame []byte) error {
	in := wire.Reader{Reader: kbin.Reader{Src: frame[frameMin:]}}
	if id := in.UnsafeNullableString(); id != nil {
		r.ClientID = *id
	}
	r.Flexible = r.Version >= r.api.FirstFlexible
	in.Flexible = r.Flexible
	in.Tags(nil)
	r.body = in.Src
	return in.Complete()
}
