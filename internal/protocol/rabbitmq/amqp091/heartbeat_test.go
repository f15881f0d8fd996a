package amqp091

import (
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/wire"
)

// A client that gives up after 1.5 times the timeout outlasts a pause as long as the timeout only if the connection
// was silent for less than half of it before.
func TestIdleConnectionIsSilentForLessThanHalfOfTheHeartbeatTimeout(t *testing.T) {
	const timeout, step = 10 * time.Second, 100 * time.Millisecond
	h := newHand(t)
	h.feed(helloBlocked())
	h.said()
	var silence time.Duration
	for elapsed := step; elapsed < 3*timeout; elapsed += step {
		h.b.Advance(step)
		h.feed(wire.AppendHeartbeat(nil))
		if silence += step; len(h.said()) > 0 {
			silence = 0
		}
		if silence+step >= timeout/2 {
			t.Fatalf("no frame for %v after %v", silence, elapsed)
		}
	}
}
