package amqp

import (
	"context"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/amqp/message"
	"trine/internal/protocol/amqp/wire"
)

// How many messages Move has in hands at once: at first, and then as many as make up moveBytes.
const (
	moveFirst = 8
	moveMax   = 256
	moveBytes = 4 << 20
)

// Move takes up to most messages out of a queue, publishes each to another one, and acknowledges it once
// that is confirmed: what is interrupted in between is in both. It counts those that it moved, and begins
// with no others after until. What the other queue refuses stays, and is the error.
// A message keeps its CC header or x-cc annotation, but is not copied to the queues that they name.
func (d *LocalConn) Move(ctx context.Context, from, to string, most int, until time.Time) (moved int, err error) {
	d.wire.Lock()
	c := d.c.(*conn)
	c.envelopes, c.moving = true, true
	d.wire.Unlock()
	if _, err := d.Call(ctx, &wire.ConfirmSelect{}); err != nil {
		return 0, err
	}
	published := uint64(0)
	for n := moveFirst; moved < most && time.Now().Before(until); {
		ms, err := d.gets(ctx, from, min(n, most-moved))
		if err != nil || len(ms) == 0 {
			return moved, err
		}
		took, err := d.pass(ctx, to, ms, published)
		if err != nil {
			return moved, err
		}
		published += uint64(len(ms))
		done, err := d.settle(ctx, from, ms, took)
		if moved += done; err != nil {
			return moved, err
		}
		if done < len(ms) {
			return moved, &core.Error{Op: "move messages", Name: to, Kind: core.Refused, Detail: "the destination queue rejected a message"}
		}
		bytes := 0
		for i := range ms {
			bytes += len(ms[i].Body)
		}
		n = min(moveMax, max(1, moveBytes*len(ms)/max(1, bytes)))
	}
	return moved, nil
}

// gets takes so many messages, or as many as there are, and acknowledges none.
func (d *LocalConn) gets(ctx context.Context, queue string, n int) (ms []LocalMessage, err error) {
	var ask []byte
	for range n {
		ask = append(ask, wire.AppendMethod(nil, 1, &wire.BasicGet{Queue: queue})...)
	}
	for range n {
		r, err := d.await(ctx, ask)
		if err != nil {
			return nil, err
		}
		ask = nil
		if ok, got := r.method.(*wire.BasicGetOk); got {
			ms = append(ms, LocalMessage{Tag: ok.DeliveryTag, Properties: r.props, Body: r.body})
		}
	}
	return ms, nil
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
