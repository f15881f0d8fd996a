package node

import (
	"bufio"
	"context"
	"fmt"
	"math"
	"net"
	"runtime/trace"
	"sync"

	"trine/internal/core"
	wire "trine/internal/peerwire"
)

const (
	// pendingMax is how much may wait to be written on all of a link's lanes together. If more waits for
	// longer than pendingGrace, the link is closed, because the peer has evidently stopped reading. A burst, such as
	// one message for many queues, only needs the writers to run.
	pendingMax   = 256 << 20
	pendingGrace = core.Second

	// messageWeightMax is the most that one message counts toward pendingMax. A few very large messages do not
	// indicate a stalled peer, and would only be sent again on the next link.
	messageWeightMax = 4 << 20

	inlineMax = 64 << 10 // the most that tryWrite sends

	// shallowBytes limits the unsent data in a socket while it carries a large message. The kernel would otherwise
	// accept megabytes of fragments, which no other message can pass.
	shallowBytes = wire.BulkMax
)

// add queues m. The caller must then call tryWrite or wakeWriter.
func (l *lane) add(m core.Message) error {
	if pending := l.link.pending.Load(); pending > l.link.pendingLimit() && l.link.staysFull() {
		return fmt.Errorf("send buffer is full (%d bytes pending); the peer is not reading", pending)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending.Limit = l.link.limit
	err := l.pending.Add(m)
	l.count(l.pending.Len())
	return err
}

// pendingLimit returns pendingMax, or less on a node with little memory.
func (k *link) pendingLimit() int64 { return min(pendingMax, 2*k.n.queueLimit()) }

// staysFull is called while the link exceeds its limit. It reports whether that has lasted for pendingGrace.
func (k *link) staysFull() bool {
	now := int64(k.n.mono())
	if k.fullAt.CompareAndSwap(0, now) {
		return false
	}
	since := k.fullAt.Load()
	return since != 0 && now-since > int64(pendingGrace)
}

func (l *lane) wakeWriter() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// tryWrite writes the queued messages if they are small, as far as the socket accepts them without waiting. It
// reports whether all that was queued before the call has been written.
func (l *lane) tryWrite() bool {
	if l.raw == nil || !l.writeMu.TryLock() {
		return false
	}
	defer l.writeMu.Unlock()
	defer trace.StartRegion(context.Background(), l.writerRegion).End()
	if len(l.unwritten) > 0 || !l.take(inlineMax) {
		return false
	}
	if len(l.unwritten) > 0 {
		l.unwritten = skipBytes(l.unwritten, l.raw.TryWrite(l.unwritten...)) // the writer meets any error again
	}
	if len(l.unwritten) > 0 {
		return false
	}
	l.release()
	return true
}

// skipBytes returns parts without their first n bytes.
func skipBytes(parts [][]byte, n int) [][]byte {
	for len(parts) > 0 && n >= len(parts[0]) {
		parts, n = parts[1:], n-len(parts[0])
	}
	if n > 0 {
		parts[0] = parts[0][n:]
	}
	return parts
}

// take turns the next batch of queued messages into l.unwritten, unless the queue exceeds limit. The caller holds
// writeMu, and has released what it took before.
func (l *lane) take(limit int) bool {
	l.mu.Lock()
	queued := l.pending.Len()
	if queued > limit {
		l.mu.Unlock()
		return false
	}
	l.pending.Take(&l.sending)
	left := l.pending.Len()
	l.mustCount = l.taken(queued - left)
	l.mu.Unlock()
	if left > 0 {
		l.wakeWriter()
	}
	if l.shallow != l.sending.HasFragments() {
		l.shallow = !l.shallow
		limitUnsent(socketOf(l.conn), l.shallow)
	}
	l.unwritten = l.sending.Seal()
	size := 0
	for _, part := range l.unwritten {
		size += len(part)
	}
	l.bytesWritten.Add(uint64(size))
	return true
}

// release frees what was taken, once it has been written.
func (l *lane) release() {
	if l.mustCount {
		l.sent(false)
	}
	l.sending.Reset()
	l.unwritten, l.mustCount = nil, false
}

// write is the lane's writer. It runs until the link ends.
func (l *lane) write() {
	defer l.link.of.wait.Done()
	defer l.sent(true)
	for {
		select {
		case <-l.wake:
		case <-l.link.done:
			return
		}
		if err := l.writeAll(); err != nil {
			l.link.end(err)
			return
		}
	}
}

// writeAll writes what tryWrite has left over, and then the next batch.
func (l *lane) writeAll() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	defer trace.StartRegion(context.Background(), l.writerRegion).End()
	if err := l.writeTaken(); err != nil {
		return err
	}
	l.take(math.MaxInt)
	return l.writeTaken()
}

// tlsWriters gather the slices for a TLS connection, which would send each one in a record of its own.
var tlsWriters = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 64<<10) }}

// writeTaken writes l.unwritten, and waits for the peer if necessary. After an error nothing is released, so that
// tryWrite cannot send anything behind a partial frame.
func (l *lane) writeTaken() (err error) {
	switch {
	case len(l.unwritten) == 0:
	case len(l.unwritten) == 1:
		_, err = l.conn.Write(l.unwritten[0])
	case l.raw != nil:
		_, err = (*net.Buffers)(&l.unwritten).WriteTo(l.raw.TCPConn)
	default:
		w := tlsWriters.Get().(*bufio.Writer)
		w.Reset(l.conn)
		for _, part := range l.unwritten {
			w.Write(part) // Flush returns the first error
		}
		err = w.Flush()
		w.Reset(nil)
		tlsWriters.Put(w)
	}
	if err == nil {
		l.release()
	}
	return err
}
