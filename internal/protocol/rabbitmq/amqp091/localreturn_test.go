package amqp091

import (
	"strings"
	"testing"
	"time"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
)

// addDeadLetters publishes messages that name their original queue to the queue "dead".
func (b *backlog) addDeadLetters(origin string, count int) {
	b.t.Helper()
	fields := wire.Fields{Flags: wire.HasHeaders, Headers: wire.Table{}.PutString("x-first-death-queue", origin)}
	for range count {
		if _, err := b.Publish(b.ctx, "", "dead", fields.Append(nil), nil); err != nil {
			b.t.Fatal(err)
		}
	}
}

func TestTimeLimitOfReturnStartsAfterSkippedMessages(t *testing.T) {
	const skipped, letters = 2 * moveFirst, 200
	b := newBacklog(t, socket.NodeBytesMax)
	b.fill("orders", nil, 0, nil)
	b.fill("dead", nil, skipped, func(int) int { return 4 })
	b.addDeadLetters("orders", letters)
	r, err := b.Return(b.ctx, "dead", skipped+letters, 0)
	if err != nil || r.Moved == 0 || r.Moved == letters || r.Skipped["not a dead letter"] != skipped {
		t.Errorf("returned %d messages and skipped %v (%v), want one batch and %d", r.Moved, r.Skipped, err, skipped)
	}
}

func TestReturnDoesNotShortenTheNameOfAQueue(t *testing.T) {
	longest := strings.Repeat("q", 255)
	b := newBacklog(t, socket.NodeBytesMax)
	b.fill(longest, nil, 0, nil)
	b.fill("dead", nil, 0, nil)
	b.addDeadLetters(longest, 1)
	b.addDeadLetters(longest+"2", 1)
	r, err := b.Return(b.ctx, "dead", 2, time.Minute)
	if err != nil || r.Moved != 1 || r.Skipped["not a dead letter"] != 1 {
		t.Errorf("returned %d messages and skipped %v (%v), want one of each", r.Moved, r.Skipped, err)
	}
}
