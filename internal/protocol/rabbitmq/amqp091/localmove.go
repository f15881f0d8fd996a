package amqp091

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/bulk"
	"trine/internal/util/ctxtime"
	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

const (
	// The number of messages in a batch of Move grows from moveFirst to moveMax, as far as a bulk.Sizer allows.
	moveFirst  = 8
	moveGrowth = 8
	moveMax    = 8192

	moveCopies = 3 // of a batch that are in memory while it is published

	roomPollInterval = 20 * time.Millisecond
)

// Move takes up to most messages out of a queue, publishes each to another one, and acknowledges it once
// that is confirmed: what is interrupted in between is in both. It counts those that it moved, and begins
// with no others after until. A message that the other queue refuses or cannot hold stays, and causes an error.
// A message keeps its CC header or x-cc annotation, but is not copied to the queues that they name.
func (d *LocalConn) Move(ctx context.Context, from, to string, most int, until time.Time) (moved int, err error) {
	return d.inBatches(ctx, from, to, most, &until, func(ms []LocalMessage, room queueRoom) (int, error) {
		return d.moveBatch(ctx, from, to, ms, room.bytes)
	})
}

// inBatches takes up to most messages out of a queue, and adds up the results of handle. Each batch fits into the queue
// to, unless that is empty. No batch begins after until, which handle may change.
func (d *LocalConn) inBatches(ctx context.Context, from, to string, most int, until *time.Time,
	handle func([]LocalMessage, queueRoom) (int, error)) (moved int, err error) {
	d.wire.Lock()
	c := d.c.(*conn)
	c.envelopes, c.moving = true, true
	c.Flow.ExemptFromRate() // a move does not pause, so counting it would only stall the tenant's publishers
	account := c.f.Budget().Account()
	d.wire.Unlock()
	var sizer bulk.Sizer
	for n := moveFirst; moved < most && uptime.Now().Before(*until); {
		began := uptime.Now()
		room, err := d.awaitRoom(ctx, to, *until)
		if err != nil {
			return moved, err
		} else if room.messages == 0 { // its consumers have been too slow for this call
			break
		}
		ms, err := d.getBatch(ctx, from, int(min(int64(n), int64(most-moved), room.messages)))
		if err != nil || len(ms) == 0 {
			return moved, err
		}
		size := 0
		for i := range ms {
			size += len(ms[i].Properties) + len(ms[i].Body)
		}
		account.Add(memory.Admin, moveCopies*size)
		done, err := handle(ms, room)
		account.Add(memory.Admin, -moveCopies*size)
		if moved += done; err != nil {
			return moved, err
		}
		sizer.Observe(size, uptime.Since(began))
		if account.Available(memory.Admin) == 0 {
			sizer.Reset()
		}
		limit := min(sizer.Bytes(), account.Limit(memory.Admin)/moveCopies)
		n = max(min(moveMax, moveGrowth*n, limit*len(ms)/max(size, 1)), 1)
	}
	return moved, nil
}

// queueRoom is what a queue can take without exceeding its length limits.
type queueRoom struct{ messages, bytes int64 }

// awaitRoom returns the room in a queue, because a full one may drop its oldest messages instead of rejecting new ones.
// If the queue is full, it waits for the queue's consumers until the given time, and fails if there are none.
func (d *LocalConn) awaitRoom(ctx context.Context, queue string, until time.Time) (room queueRoom, err error) {
	d.wire.Lock()
	c := d.c.(*conn)
	q := c.f.View().Queue(c.VHost(), queue)
	d.wire.Unlock()
	if q == nil || q.Stream.Queue == nil || q.Stream.Queue.LengthMax == 0 && q.Stream.Queue.BytesMax == 0 {
		return queueRoom{math.MaxInt64, math.MaxInt64}, nil
	}
	for {
		info, err := front.Await(ctx, func(done func(core.QueueInfo, error)) { c.f.Core().Queue().Inspect(q.Stream.ID, done) })
		if err != nil {
			return queueRoom{}, err
		}
		room.messages, room.bytes = q.Stream.Queue.Room(&info)
		switch {
		case room.messages > 0 && room.bytes > 0:
			return room, nil
		case len(info.Consumers) == 0 || info.Ready == 0:
			return queueRoom{}, destinationFull(queue)
		case uptime.Now().After(until):
			return queueRoom{}, nil
		}
		if err := ctxtime.Sleep(ctx, roomPollInterval); err != nil {
			return queueRoom{}, err
		}
	}
}

func destinationFull(queue string) error {
	return &core.Error{Op: "move messages", Name: queue, Kind: core.Full,
		Detail: "the destination queue has reached its length limit; the other messages remain in the source"}
}

// moveBatch publishes as many messages to a queue as fit into bytesMax, and then settles all of them. It returns how many
// it moved.
func (d *LocalConn) moveBatch(ctx context.Context, from, to string, ms []LocalMessage, bytesMax int64) (int, error) {
	fitting := 0
	for i := range ms {
		ms[i].Key = to
		ms[i].Properties, ms[i].Body = unsigned(ms[i].Properties, ms[i].Body)
		if bytesMax -= int64(len(ms[i].Body)); bytesMax >= 0 {
			fitting++
		}
	}
	if fitting == 0 {
		_, err := d.settle(ctx, from, ms, make([]confirmation, len(ms)))
		return 0, cmp.Or(err, destinationFull(to))
	}
	confirmations, err := d.publish(ctx, "", ms[:fitting])
	if err != nil {
		return 0, err
	}
	confirmations = append(confirmations, make([]confirmation, len(ms)-fitting)...)
	if slices.ContainsFunc(confirmations, func(c confirmation) bool { return c.returned }) {
		clear(confirmations) // the destination was deleted, together with the messages that it had accepted
	}
	done, err := d.settle(ctx, from, ms, confirmations)
	if err == nil && done < fitting {
		err = &core.Error{Op: "move messages", Name: to, Kind: core.Full, Detail: "the destination queue rejected a message"}
	}
	return done, err
}

// getBatch takes up to n messages with one request to the queue's leader, and acknowledges none.
func (d *LocalConn) getBatch(ctx context.Context, queue string, n int) (ms []LocalMessage, err error) {
	d.wire.Lock()
	d.c.(*conn).getBatch = n
	d.wire.Unlock()
	for ask := wire.AppendMethod(nil, 1, &wire.BasicGet{Queue: queue}); ; ask = nil {
		r, err := d.await(ctx, ask)
		if err != nil {
			return nil, err
		}
		ok, got := r.method.(*wire.BasicGetOk)
		if !got {
			return ms, nil
		}
		ms = append(ms, LocalMessage{Tag: ok.DeliveryTag, Properties: r.props, Body: r.body})
	}
}

// settle acknowledges what was taken elsewhere, and counts it; the rest goes back. It waits until that is so.
func (d *LocalConn) settle(ctx context.Context, queue string, ms []LocalMessage, confirmations []confirmation) (done int, err error) {
	var b []byte
	for i := range ms {
		if confirmations[i].acked {
			done++
			b = append(b, wire.AppendMethod(nil, 1, &wire.BasicAck{DeliveryTag: ms[i].Tag})...)
		} else {
			b = append(b, wire.AppendMethod(nil, 1, &wire.BasicReject{DeliveryTag: ms[i].Tag, Requeue: true})...)
		}
	}
	// The answer to a declaration comes after all that was settled.
	_, err = d.await(ctx, append(b, wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: queue, Passive: true})...))
	return done, err
}

// unsigned returns a message without its user ID, because another user publishes it now.
func unsigned(p wire.Properties, body []byte) (wire.Properties, []byte) {
	var f wire.Fields
	_, err := f.Read(p)
	switch {
	case message.IsEnvelope(&f):
		return p, message.WithoutUserID(body)
	case err != nil || f.Flags&wire.HasUserID == 0:
		return p, body
	}
	f.Flags &^= wire.HasUserID
	return f.Append(nil), body
}
