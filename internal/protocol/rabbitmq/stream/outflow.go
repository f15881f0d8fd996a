package stream

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/util/memory"
)

// These limits bound the memory of a connection, however many subscriptions it has and however slowly it reads.
const (
	// outputBytesMax is the unsent output above which no further chunk is added.
	outputBytesMax = 2 << 20
	// pendingBytesMax is how much of what was read may wait for credit or for the socket. More is read again later.
	pendingBytesMax = 4 << 20
	// backlogReadsMax limits concurrent reads of subscriptions that are behind the end of their stream.
	backlogReadsMax = 8

	// readBytes is how much of a stream is read at once. It yields about one full chunk.
	readBytes = 512 << 10
	// largeReadBytes replaces it while a connection has no other backlog in memory. Larger reads cost less per message,
	// but their second chunk may have to wait for credit.
	largeReadBytes = 1 << 20

	// copyBytesMax is the size up to which frames are copied to the output, so that their buffer is free at once.
	// Larger frames are also copied if their buffer far exceeds the connection's allowance.
	copyBytesMax = 32 << 10
)

// outflow shares a connection's output among its subscriptions.
type outflow struct {
	ready        []*subscription // have credit and wait for their turn, oldest first
	pendingBytes int
	backlogReads int
}

// readable collects and delivers the result of a read, and schedules the next one. Call it whenever the subscription
// may be able to continue.
func (s *subscription) readable() {
	c := s.conn
	if s.chunker == nil || s.consumer.Reading() {
		return
	}
	s.endBacklogRead()
	if f := s.chunker.take(); f != nil {
		crowded := c.outflow.pendingBytes >= pendingBytesMax || !c.CanKeep(cap(f.buf))
		s.pending, s.next = f, 0
		c.addPending(cap(f.buf))
		s.deliver()
		if s.pending != nil && crowded {
			s.consumer.Rewind(f.chunks[s.next].first)
			s.dropPending()
		}
	}
	s.enqueue()
	c.serveSubscriptions()
}

func (s *subscription) enqueue() {
	if s.credit > 0 && !s.queued && (s.group == nil || !s.group.paused) {
		s.queued = true
		s.conn.outflow.ready = append(s.conn.outflow.ready, s)
	}
}

// serveSubscriptions lets the ready subscriptions deliver and read, as far as the limits allow.
func (c *conn) serveSubscriptions() {
	o, served := &c.outflow, 0
	for ; served < len(o.ready) && !c.OutputFull() && o.backlogReads < backlogReadsMax; served++ {
		s := o.ready[served]
		if s.queued = false; s.chunker == nil || s.consumer.Reading() {
			continue
		}
		if s.deliver(); s.pending != nil || c.OutputFull() {
			s.enqueue()
		} else if s.credit > 0 {
			s.read()
		}
	}
	o.ready = slices.Delete(o.ready, 0, served)
}

func (s *subscription) read() {
	o, size := &s.conn.outflow, readBytes
	if !s.catching && s.consumer.Behind() {
		if o.pendingBytes == 0 && o.backlogReads == 0 && s.conn.CanKeep(largeReadBytes) {
			size = largeReadBytes
		}
		s.catching = true
		o.backlogReads++
	}
	allowance := socket.Allowance(s.conn.w)
	s.chunker.frameMax, s.chunker.bytesMax = min(s.conn.frameMax, chunkBytesMax, allowance), min(chunkerBytesMax, allowance)
	s.consumer.SetReadBytes(size)
	s.consumer.Read()
}

func (s *subscription) endBacklogRead() {
	if s.catching {
		s.catching = false
		s.conn.outflow.backlogReads--
	}
}

// deliver sends pending chunks while there is credit and room in the output.
func (s *subscription) deliver() {
	f, out := s.pending, s.conn.w.Out()
	if f == nil || s.group != nil && !s.mayDeliver() {
		return
	}
	for ; s.next < len(f.chunks) && s.credit > 0 && out.Len() < outputBytesMax; s.next++ {
		k := &f.chunks[s.next]
		frame := f.buf[k.start:k.end]
		if len(frame) <= copyBytesMax || len(frame) <= chunkBytesMax && socket.Allowance(s.conn.w) < cap(f.buf)/2 {
			out.B = append(out.B, frame...)
		} else {
			out.Share(frame)
			f.shared = true
		}
		s.credit--
		s.delivered = k.first + core.Offset(k.messages) - 1
		s.consumer.CountDelivered(k.messages, k.size)
	}
	if s.next == len(f.chunks) {
		s.dropPending()
	}
}

// dropPending releases the pending frames, whose buffer is reused once the output no longer refers to it.
func (s *subscription) dropPending() {
	f := s.pending
	if f == nil {
		return
	}
	s.pending = nil
	s.conn.addPending(-cap(f.buf))
	if f.shared {
		s.conn.w.Out().Lent(&core.Lent{Back: []func(){f.recycle}})
	} else {
		f.recycle()
	}
}

func (c *conn) addPending(n int) {
	c.outflow.pendingBytes += n
	c.server.opts.Budget.Account().Add(memory.Reads, n)
}
