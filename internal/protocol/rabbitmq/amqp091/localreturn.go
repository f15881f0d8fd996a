package amqp091

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/util/uptime"
)

// returnTimeMax is how long Return takes messages at most, including those that it skips.
const returnTimeMax = 7 * time.Second

// Returned is the result of [LocalConn.Return].
type Returned struct {
	Moved   int
	Skipped map[string]int // by the reason

	kept []LocalMessage // the tags of the skipped messages, which stay unacknowledged so that they are not taken again
}

func (r *Returned) skip(reason string, ms ...LocalMessage) {
	for i := range ms {
		r.Skipped[reason]++
		r.kept = append(r.kept, LocalMessage{Tag: ms[i].Tag})
	}
}

// Return is like Move, but publishes each message to the queue in which it was first dead-lettered. A message stays in
// its place if it names no such queue, or if that is deleted or full. Every call must skip those messages again, so the time
// limit starts only with the first message that it returns.
func (d *LocalConn) Return(ctx context.Context, from string, most int, limit time.Duration) (*Returned, error) {
	r := &Returned{Skipped: map[string]int{}}
	until := uptime.Now().Add(returnTimeMax)
	_, err := d.inBatches(ctx, from, "", most, &until, func(ms []LocalMessage, _ queueRoom) (int, error) {
		byQueue := map[string][]LocalMessage{}
		for _, m := range ms {
			m.Key = message.OriginalQueue(m.Properties, m.Body)
			m.Properties, m.Body = unsigned(m.Properties, m.Body)
			byQueue[m.Key] = append(byQueue[m.Key], m)
		}
		for to, letters := range byQueue {
			if err := d.returnTo(ctx, from, to, letters, r); err != nil {
				return 0, err
			}
		}
		if end := uptime.Now().Add(limit); r.Moved > 0 && end.Before(until) {
			until = end
		}
		return len(ms), nil
	})
	if err == nil {
		_, err = d.settle(ctx, from, r.kept, make([]confirmation, len(r.kept)))
	}
	return r, err
}

// returnTo publishes the messages that belong to one queue, as far as they fit, and acknowledges those that it confirms.
func (d *LocalConn) returnTo(ctx context.Context, from, to string, ms []LocalMessage, r *Returned) error {
	switch {
	case to == "", len(to) > math.MaxUint8: // a longer routing key would be cut to the name of another queue
		r.skip("not a dead letter", ms...)
		return nil
	case to == from:
		r.skip("this is the original queue", ms...)
		return nil
	}
	room, err := d.awaitRoom(ctx, to, time.Time{})
	if err != nil && core.KindOf(err) != core.Full {
		return err
	}
	fitting := 0
	for ; fitting < len(ms) && int64(fitting) < room.messages; fitting++ {
		if room.bytes -= int64(len(ms[fitting].Body)); room.bytes < 0 {
			break
		}
	}
	r.skip(fmt.Sprintf("queue %q is full", to), ms[fitting:]...)
	confirmations, err := d.publish(ctx, "", ms[:fitting])
	if err != nil {
		return err
	}
	if slices.ContainsFunc(confirmations, func(c confirmation) bool { return c.returned }) {
		r.skip(fmt.Sprintf("queue %q does not exist", to), ms[:fitting]...)
		return nil
	}
	var stored []LocalMessage
	for i, c := range confirmations {
		if c.acked {
			stored = append(stored, ms[i])
		} else {
			r.skip(fmt.Sprintf("queue %q rejects messages", to), ms[i])
		}
	}
	moved, err := d.settle(ctx, from, stored, slices.Repeat([]confirmation{{acked: true}}, len(stored)))
	r.Moved += moved
	return err
}
