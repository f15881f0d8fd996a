package amqp10

import "trine/internal/core"

// Most client libraries write each transfer and each disposition with its own system call. The connection reads such
// frames in batches while they arrive quickly, but only from a client that keeps so many messages in flight that it
// does not notice the delay.
const (
	pipelinedUnconfirmed = 32          // messages of a publisher that show a deep pipeline
	pipelinedWindow      = 128         // the same for a consumer's credit and unsettled messages
	pipelinedFor         = core.Second // how long that observation counts

	coalesceGapMax    = 200 * core.Microsecond // between two reads, to start
	coalesceFramesMin = 4                      // in a delayed read, to continue
	coalesceBytesMax  = 16 << 10               // a larger read is efficient already
)

// coalescer decides whether to delay the next read.
type coalescer struct {
	pipelinedUntil core.Time
	frames         int // in the current read
	active         bool
}

// observe records a read of size bytes, which came gap after the previous one.
func (co *coalescer) observe(now, gap core.Time, size int) {
	streaming := gap <= coalesceGapMax || co.active && co.frames >= coalesceFramesMin
	co.active, co.frames = streaming && size < coalesceBytesMax && now < co.pipelinedUntil, 0
}

// sawPipeline records that the client keeps many messages in flight.
func (c *conn) sawPipeline() { c.coalescer.pipelinedUntil = c.now.Mono + pipelinedFor }

// Coalesce implements socket.Coalescer.
func (c *conn) Coalesce() bool { return c.coalescer.active }
