package socket

import (
	"syscall"
	"time"

	"trine/internal/core"
)

// Coalescer is a Conn whose client may write a stream of small frames without waiting for answers. Waking up for each
// of them costs several times as much as processing it.
type Coalescer interface {
	// Pipeline is called after Feed, with the lock held. It returns the number of messages that this Feed has published
	// or settled, and the number that the client keeps in flight.
	Pipeline() (received, inFlight int)
}

const (
	coalesceDelay = 2 * time.Millisecond
	// coalesceLowWater is the amount of unread data below which the kernel wakes no thread during the delay.
	coalesceLowWater = 32 << 10

	coalesceInFlightMin = 32                     // messages that show a deep pipeline
	coalesceGapMax      = 200 * core.Microsecond // mean time between messages
	coalesceBytesMax    = 16 << 10               // a larger read is efficient already
	coalescePauseMax    = core.Second            // see coalescing.pause
)

// coalescing decides whether to delay a connection's next read. It does so only for a client that keeps sending
// throughout the delay. A client that exhausts its window, or that waits after each batch, would be slowed down.
type coalescing struct {
	lastRead core.Time
	gap      core.Time // before the last read
	size     int       // of the last read
	delayed  bool      // the last read followed a delay

	pause       core.Time // without delays, after the client has been found waiting; doubles each time
	pausedUntil core.Time
}

// observe records a read of size bytes.
func (co *coalescing) observe(now core.Time, size int) {
	co.lastRead, co.gap, co.size = now, now-co.lastRead, size
}

// decide reports whether to delay the next read. sending reports whether data has arrived since the last one.
func (co *coalescing) decide(received, inFlight int, sending func() bool) bool {
	switch {
	case !co.delayed:
	case sending():
		co.pause = 0
	default:
		co.pausedUntil = co.lastRead + co.pause
		co.pause = min(2*co.pause+core.Time(coalesceDelay), coalescePauseMax)
	}
	co.delayed = inFlight >= coalesceInFlightMin && co.gap <= core.Time(received)*coalesceGapMax &&
		co.size < coalesceBytesMax && co.lastRead >= co.pausedUntil
	return co.delayed
}

// coalesce lets data accumulate in the socket, if that is worthwhile. It releases the lock meanwhile.
func (c *socket) coalesce() {
	conn, ok := c.conn.(Coalescer)
	if !ok {
		return
	}
	received, inFlight := conn.Pipeline()
	transport, ok := withoutTLS(c.nc).(tcp)
	if !ok || c.ending || !c.coalescing.decide(received, inFlight, func() bool { return unread(transport) }) {
		return
	}
	c.Unlock()
	setLowWater(transport, coalesceLowWater) // sleeping is not enough, because each packet wakes the runtime's poller
	time.Sleep(coalesceDelay)
	setLowWater(transport, 1)
	c.Lock()
}

func setLowWater(conn syscall.Conn, n int) {
	if raw, err := conn.SyscallConn(); err == nil { // otherwise the next read fails
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, n) })
	}
}
