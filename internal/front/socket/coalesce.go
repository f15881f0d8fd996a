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
	coalesceDelayMin = time.Millisecond // the runtime rounds shorter sleeps up
	coalesceDelayMax = 2 * time.Millisecond
	// coalesceLowWater is the amount of unread data below which the kernel wakes no thread during the delay.
	coalesceLowWater = 32 << 10

	coalesceInFlightMin = 32                     // messages that show a deep pipeline
	coalesceGapMax      = 125 * core.Microsecond // mean time between messages
	coalesceBytesMax    = 16 << 10               // a larger read is efficient already

	baselineMin   = 40 * core.Millisecond
	baselineMax   = 2 * core.Second
	trialLength   = core.Second
	trialRateMin  = 0.8                   // as a fraction of the baseline's rate
	trialStallMax = 10 * core.Millisecond // in addition
)

// coalescing decides whether to delay a connection's next read. Delays would slow down a client that exhausts its
// window meanwhile, or that waits after each batch. Two phases therefore alternate: a baseline measures the client's
// rate without delays, and a trial allows them. If the rate drops, the trial ends, and the next baseline is longer.
type coalescing struct {
	lastRead core.Time
	gap      core.Time // before the last read
	size     int       // of the last read
	delayed  bool      // the last read followed a delay

	trial    bool
	began    core.Time // the current phase
	messages int       // in the current phase
	window   int       // the most messages in flight since the last baseline began
	baseline core.Time // the length of the baseline phase
	rate     float64   // of the last baseline, in messages per unit of core.Time
}

// observe records a read of size bytes.
func (co *coalescing) observe(now core.Time, size int) {
	co.lastRead, co.gap, co.size = now, now-co.lastRead, size
}

// decide reports whether to delay the next read. Its arguments are the results of Coalescer.Pipeline.
func (co *coalescing) decide(received, inFlight int) bool {
	co.messages, co.window = co.messages+received, max(co.window, inFlight)
	switch elapsed := co.lastRead - co.began; {
	case co.gap > baselineMin: // an idle period would distort the rate
		co.begin(false, co.baseline)
	case !co.trial && elapsed >= co.baseline:
		co.rate = float64(co.messages) / float64(max(elapsed, 1))
		co.begin(true, co.baseline)
	case co.trial && float64(co.messages) < co.rate*(trialRateMin*float64(elapsed)-float64(trialStallMax)):
		co.begin(false, 2*co.baseline)
	case co.trial && elapsed >= trialLength:
		co.begin(false, baselineMin)
	}
	co.delayed = co.trial && (co.delayed || inFlight >= coalesceInFlightMin) &&
		co.gap <= core.Time(received)*coalesceGapMax && co.size < coalesceBytesMax
	return co.delayed
}

// begin starts the next phase.
func (co *coalescing) begin(trial bool, baseline core.Time) {
	co.trial, co.began, co.messages = trial, co.lastRead, 0
	co.baseline = min(max(baseline, baselineMin), baselineMax)
	if !trial {
		co.window = 0
	}
}

// delay returns the longer delay only if the client is known to send no more than half of its window meanwhile.
func (co *coalescing) delay() time.Duration {
	if co.rate*float64(coalesceDelayMax) <= float64(co.window)/2 {
		return coalesceDelayMax
	}
	return coalesceDelayMin
}

// coalesce lets data accumulate in the socket, if that is worthwhile. It releases the lock meanwhile.
func (c *socket) coalesce() {
	conn, ok := c.conn.(Coalescer)
	if !ok {
		return
	}
	transport, ok := withoutTLS(c.nc).(tcp)
	if !c.coalescing.decide(conn.Pipeline()) || !ok || c.ending {
		return
	}
	delay := c.coalescing.delay()
	c.Unlock()
	setLowWater(transport, coalesceLowWater) // sleeping is not enough, because each packet wakes the runtime's poller
	time.Sleep(delay)
	setLowWater(transport, 1)
	c.Lock()
}

func setLowWater(conn syscall.Conn, n int) {
	if raw, err := conn.SyscallConn(); err == nil { // otherwise the next read fails
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, n) })
	}
}
