package socket

import (
	"time"

	"trine/internal/core"
)

// A response can contain parts of mapped files (core.MappedBatches). Sending them may wait for the disk, so only the
// connection's own reader or writer does it, without the lock. It takes three steps:
//
//  1. Send everything before the last mapped byte, or as much as the client accepts within mappedWaitMax.
//  2. Detach: copy the unsent parts, and check that the files still have all of the data.
//  3. Send the rest like any other output.
//
// If the second step fails, the connection closes before the response is complete, so the client discards it.

// mappedWaitMax is how long a response refers to mapped files while it waits for the client.
const mappedWaitMax = 500 * time.Millisecond

// mappedWriter is a connection that can send from mapped files.
type mappedWriter interface {
	WriteMapped(parts [][]byte, n int, wait bool) (sent int)
}

// mappedOutput describes the mapped parts of the output.
type mappedOutput struct {
	end     int // unsent bytes up to the end of the last mapped part
	sources []core.MappedBatches
}

// AcceptsMapped reports whether the next response may use Output.ShareMapped. That requires plain TCP, and no other
// unsent output. Call it with the lock held.
func AcceptsMapped(w Wire) bool {
	c, ok := w.(*socket)
	if ok {
		_, ok = c.nc.(mappedWriter)
	}
	return ok && c.out.framing == nil && c.out.Len()+c.writing == 0
}

// ShareMapped is like Share for a part of source. See AcceptsMapped.
func (o *Output) ShareMapped(b []byte, source core.MappedBatches) {
	if len(b) == 0 {
		return
	}
	o.Share(b)
	if o.mapped == nil {
		o.mapped = new(mappedOutput)
	}
	m := o.mapped
	if m.end = o.size; len(m.sources) == 0 || m.sources[len(m.sources)-1] != source {
		m.sources = append(m.sources, source)
	}
}

// tryWrite sends as much of c.parts as the socket accepts at once, and returns its size. It leaves errors to the writer.
func (c *socket) tryWrite() (n int) {
	if c.mapped != nil {
		if n = c.writeMapped(false); c.mapped.end > 1 || c.detach() != nil {
			return n
		}
	}
	return n + c.skipSent(c.now.TryWrite(c.parts...))
}

// finishMapped takes the first two steps for the writer. Call it with the lock held, which it releases meanwhile.
func (c *socket) finishMapped() error {
	if c.mapped == nil {
		return nil
	}
	if !c.ending {
		_ = c.nc.SetWriteDeadline(time.Now().Add(mappedWaitMax))
	}
	c.Unlock()
	c.writeMapped(true)
	err := c.detach()
	c.Lock()
	if !c.ending {
		_ = c.nc.SetWriteDeadline(time.Time{})
	}
	return err
}

func (c *socket) writeMapped(wait bool) int {
	n := c.skipSent(c.nc.(mappedWriter).WriteMapped(c.parts, c.mapped.end-1, wait))
	c.mapped.end -= n
	return n
}

func (c *socket) detach() error {
	for _, source := range c.mapped.sources {
		if err := source.Detach(c.parts); err != nil {
			return err
		}
	}
	c.mapped = nil
	return nil
}

// skipSent removes the first n bytes from c.parts, and returns n.
func (c *socket) skipSent(n int) int {
	for i, left := 0, n; left > 0; i++ {
		k := min(left, len(c.parts[i]))
		c.parts[i], left = c.parts[i][k:], left-k
	}
	return n
}
