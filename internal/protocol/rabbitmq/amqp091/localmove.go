package amqp091

import (
	"context"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/bulk"
	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

const (
	// The number of messages in a batch of Move grows from moveFirst to moveMax, as far as a bulk.Sizer allows.
	moveFirst  = 8
	moveGrowth = 8
	moveMax    = 8192

	moveCopies = 3 // of a batch that are in memory while it is published
)

// Move takes up to most messages out of a queue, publishes each to another one, and acknowledges it once
// that is confirmed: what is interrupted in between is in both. It counts those that it moved, and begins
// with no others after until. What the other queue refuses stays, and is the error.
// A message keeps its CC header or x-cc annotation, but is not copied to the queues that they name.
func (d *LocalConn) Move(ctx context.Context, from, to string, most int, until time.Time) (moved int, err error) {
	d.wire.Lock()
	c := d.c.(*conn)
	c.envelopes, c.moving = true, true
	account := c.f.Budget().Account()
	d.wire.Unlock()
	var sizer bulk.Sizer
	for n := moveFirst; moved < most && uptime.Now().Before(until); {
		began := uptime.Now()
		ms, err := d.getBatch(ctx, from, min(n, most-moved))
		if err != nil || len(ms) == 0 {
			return moved, err
		}
		size := 0
		for i := range ms {
			size += len(ms[i].Properties) + len(ms[i].Body)
		}
		account.Add(memory.Admin, moveCopies*size)
		done, err := d.moveBatch(ctx, from, to, ms)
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

// moveBatch publishes messages to a queue, and then settles them. It returns how many it moved.
func (d *LocalConn) moveBatch(ctx context.Context, from, to string, ms []LocalMessage) (int, error) {
	for i := range ms {
		ms[i].Key = to
		ms[i].Properties, ms[i].Body = unsigned(ms[i].Properties, ms[i].Body)
	}
	confirmations, err := d.publish(ctx, "", ms)
	if err != nil {
		return 0, err
	}
	if slices.ContainsFunc(confirmations, func(c confirmation) bool { return c.returned }) {
		clear(confirmations) // the destination was deleted, together with the messages that it had accepted
	}
	done, err := d.settle(ctx, from, ms, confirmations)
	if err == nil && done < len(ms) {
		err = &core.Error{Op: "move messages", Name: to, Kind: core.Refused, Detail: "the destination queue rejected a message"}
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
