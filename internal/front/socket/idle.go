package socket

import (
	"errors"
	"iter"
	"os"
	"sync"
	"time"

	"trine/internal/core"
)

// A connection is idle or busy. An idle one keeps no buffers and no writer, and waits for input on a goroutine whose
// stack has not grown. That costs a few microseconds for each read and write. A busy one avoids this cost by keeping
// everything, and has a read deadline at which it checks whether it is still busy.
const (
	activityPeriod = time.Second
	busyOperations = 16 // reads and writes in one period
)

// inputWaiter is a connection that can wait for input without a buffer.
type inputWaiter interface{ WaitForInput() }

// errIdle ends a reader that has nothing to read, so that its stack is freed.
var errIdle = errors.New("connection is idle")

var (
	smallReadBuffers = sync.Pool{New: func() any { return new([readBytesMin]byte) }}
	largeReadBuffers = sync.Pool{New: func() any { return new([readBytesMax]byte) }}
)

func smallReadBuffer() []byte { return smallReadBuffers.Get().(*[readBytesMin]byte)[:] }
func largeReadBuffer() []byte { return largeReadBuffers.Get().(*[readBytesMax]byte)[:] }

func freeReadBuffer(b []byte) {
	if len(b) == readBytesMin {
		smallReadBuffers.Put((*[readBytesMin]byte)(b))
	} else {
		largeReadBuffers.Put((*[readBytesMax]byte)(b))
	}
}

const (
	sharedReadersMax = 128 // that a listener keeps while they are not in use
	// wakeupsMax is how often an idle connection's goroutine is used before it is replaced. Its stack may be large,
	// because the runtime sizes new stacks by the average of the existing ones.
	wakeupsMax = 16
)

// sharedReader is a coroutine on whose stack idle connections call read. Switching to it bypasses the scheduler, whereas
// starting or waking a goroutine wakes another thread, which costs more than answering a ping.
type sharedReader struct {
	socket *socket
	read   func() (error, bool)
	stop   func()
}

func newSharedReader() *sharedReader {
	r := &sharedReader{}
	r.read, r.stop = iter.Pull(func(yield func(error) bool) {
		for yield(r.socket.read()) {
		}
	})
	return r
}

// readWhenReady is the goroutine of an idle connection. While it uses shared readers, it must fit into the smallest stack.
func (c *socket) readWhenReady() {
	err := errIdle
	for i := 0; i < wakeupsMax && err == errIdle; i++ {
		c.waiter().WaitForInput()
		var r *sharedReader
		select {
		case r = <-c.s.readers:
		default:
			r, i = newSharedReader(), wakeupsMax // that may have grown this goroutine's stack
		}
		r.socket = c
		err, _ = r.read()
		if r.socket = nil; err == errReplaced { // the connection may have ended, and Shutdown with it
			r.stop()
			break
		}
		select {
		case c.s.readers <- r:
		default:
			r.stop()
		}
	}
	c.endReading(err)
}

// stopReaders ends the shared readers. Call it after all connections have ended.
func (s *Server) stopReaders() {
	for {
		select {
		case r := <-s.readers:
			r.stop()
		default:
			return
		}
	}
}

// waiter returns nil if the reader must always wait in Read.
func (c *socket) waiter() inputWaiter {
	w, _ := withoutTLS(c.nc).(inputWaiter)
	return w
}

// countOperation records a read or a write. Call it with the lock held.
func (c *socket) countOperation(now core.Time) {
	if c.busy.Load() {
		c.operations++
		return
	}
	if now-c.periodStart >= core.Time(activityPeriod) {
		c.periodStart, c.operations = now, 0
	}
	// In the other states, the read deadline has another purpose.
	if c.operations++; c.operations >= busyOperations && c.ready && !c.ending && !c.gone && !c.cutting {
		c.operations = 0
		c.busy.Store(true)
		c.restoreReadDeadline()
	}
}

// restoreReadDeadline sets the read deadline of a connection in normal operation. Call it with the lock held.
func (c *socket) restoreReadDeadline() {
	var deadline time.Time
	if c.busy.Load() {
		deadline = time.Now().Add(activityPeriod)
	}
	_ = c.nc.SetReadDeadline(deadline)
}

// periodEnded reports whether a read may have failed because of a busy connection's deadline, and then begins the next
// period. If another deadline has replaced that one, it stays in place, and the next read meets it.
func (c *socket) periodEnded(err error) bool {
	c.Lock()
	defer c.Unlock()
	if !c.busy.Load() || !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	c.busy.Store(c.operations >= busyOperations && !c.ending && !c.gone)
	if c.operations = 0; c.busy.Load() {
		c.s.o.Budget.admission.noteBusyClient()
	}
	if !c.gone && !c.cutting {
		c.restoreReadDeadline()
	}
	c.writable.Signal() // a waiting writer exits if the connection is idle
	c.releaseOutput()
	return true
}

// releaseOutput frees the output buffers of a connection that has sent everything, unless it is busy and the account has
// room for them. Call it with the lock held.
func (c *socket) releaseOutput() {
	if c.writing > 0 || c.out.Len() > 0 {
		return
	}
	size := 0
	if c.busy.Load() {
		size = cap(c.memory) + cap(c.out.B)
	}
	fits := c.keepBuffers(size)
	if !fits || !c.busy.Load() {
		c.parts, c.memory, c.out.B, c.out.parts = nil, nil, nil, nil
	}
}

// retireWriter records that the writer exits while the connection continues. Call it with the lock held.
func (c *socket) retireWriter() {
	c.noWriter = true
	if !c.ending {
		_ = c.nc.SetWriteDeadline(time.Time{}) // once it has passed, sendNow would leave everything to a writer
	}
}

// wakeWriter makes the writer look for work, and starts it if necessary. Call it with the lock held.
func (c *socket) wakeWriter() {
	if c.noWriter {
		c.noWriter = false
		go c.writeToEnd() // Shutdown waits for the connection's end, which follows that of its last writer
		return
	}
	c.writable.Signal()
}
