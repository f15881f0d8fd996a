package amqp091

import (
	"context"
	"time"

	"trine/internal/core"
	"trine/internal/front/bulk"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/wire"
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
	budget := c.f.Budget()
	d.wire.Unlock()
	if _, err := d.Call(ctx, &wire.ConfirmSelect{}); err != nil {
		return 0, err
	}
	var sizer bulk.Sizer
	for n := moveFirst; moved < most && time.Now().Before(until); {
		began := time.Now()
		ms, err := d.getBatch(ctx, from, min(n, most-moved))
		if err != nil || len(ms) == 0 {
			return moved, err
		}
		size := 0
		for i := range ms {
			size += len(ms[i].Properties) + len(ms[i].Body)
		}
		budget.Keep(moveCopies * size)
		done, err := d.moveBatch(ctx, from, to, ms, uint64(moved))
		budget.Keep(-moveCopies * size)
		if moved += done; err != nil {
			return moved, err
		}
		if sizer.Observe(size, time.Since(began)); budget.Near() {
			sizer.Reset()
		}
		limit := min(sizer.Bytes(), int(budget.Max()/4/moveCopies))
		n = max(min(moveMax, moveGrowth*n, limit*len(ms)/max(size, 1)), 1)
	}
	return moved, nil
}

// moveBatch publishes and settles messages that follow the given number of published ones. It returns how many it moved.
func (d *LocalConn) moveBatch(ctx context.Context, from, to string, ms []LocalMessage, published uint64) (int, error) {
	took, err := d.pass(ctx, to, ms, published)
	if err != nil {
		return 0, err
	}
	done, err := d.settle(ctx, from, ms, took)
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

// pass publishes messages to a queue, after so many others, and says which of them it took.
func (d *LocalConn) pass(ctx context.Context, to string, ms []LocalMessage, after uint64) ([]bool, error) {
	var b []byte
	for i := range ms {
		b = append(b, wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte(to), Mandatory: true})...)
		props, body := unsigned(ms[i].Properties, ms[i].Body)
		b = wire.AppendContent(b, 1, props, body, d.frameMax)
	}
	took, answered, gone := make([]bool, len(ms)), make([]bool, len(ms)), false
	for left := len(ms); left > 0; b = nil {
		r, err := d.await(ctx, b)
		if err != nil {
			return nil, err
		}
		tag, several, ok := uint64(0), false, false
		switch m := r.method.(type) {
		case *wire.BasicReturn: // the queue was deleted meanwhile
			gone = true
			continue
		case *wire.BasicAck:
			tag, several, ok = m.DeliveryTag, m.Multiple, true
		case *wire.BasicNack:
			tag, several = m.DeliveryTag, m.Multiple
		default:
			continue
		}
		for i := int(tag - after - 1); i >= 0 && !answered[i]; i-- {
			took[i], answered[i] = ok, true
			if left--; !several {
				break
			}
		}
	}
	if gone { // which came back is not said: all stay where they were
		clear(took)
	}
	return took, nil
}

// settle acknowledges what was taken elsewhere, and counts it; the rest goes back. It waits until that is so.
func (d *LocalConn) settle(ctx context.Context, queue string, ms []LocalMessage, took []bool) (done int, err error) {
	var b []byte
	for i := range ms {
		if took[i] {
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
