package amqp091

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
)

// told reads confirms as (sequence, multiple, refused).
type told struct {
	seq            uint64
	multiple, nack bool
}

func read(t *rapid.T, b []byte) (all []told) {
	for len(b) > 0 {
		f, n, err := wire.Cut(b, 4096)
		if err != nil || n == 0 {
			t.Fatalf("no frame: %v", err)
		}
		b = b[n:]
		m, err := wire.ParseMethod(f.Payload)
		if err != nil {
			t.Fatal(err)
		}
		switch m := m.(type) {
		case *wire.BasicAck:
			all = append(all, told{m.DeliveryTag, m.Multiple, false})
		case *wire.BasicNack:
			all = append(all, told{m.DeliveryTag, m.Multiple, true})
		default:
			t.Fatalf("%T", m)
		}
	}
	return all
}

func TestConfirmsCoverEachMessageOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pending := make([]uint64, rapid.IntRange(1, 40).Draw(t, "messages"))
		for i := range pending {
			pending[i] = uint64(i + 1)
		}
		order, previous := rapid.Permutation(slices.Clone(pending)).Draw(t, "order"), uint64(0)
		for total := uint64(len(order)); len(order) > 0; {
			n := rapid.IntRange(1, len(order)).Draw(t, "batch")
			outcomes, refused := []model.Outcome{}, map[uint64]bool{}
			for _, seq := range order[:n] {
				status := rapid.SampledFrom([]model.Status{model.Accepted, model.Unroutable, model.QueueFull}).Draw(t, "status")
				outcomes, refused[seq] = append(outcomes, model.Outcome{Sequence: seq, Status: status}), status.Refused()
			}
			order = order[n:]
			through := slices.Min(append([]uint64{total + 1}, order...)) - 1
			for _, m := range read(t, appendConfirms(nil, 1, outcomes, previous, through)) {
				pending = slices.DeleteFunc(pending, func(seq uint64) bool {
					covered := seq == m.seq || m.multiple && seq < m.seq
					if nack, known := refused[seq]; covered && (!known || nack != m.nack) {
						t.Fatalf("%+v covers message %d, but the outcomes are %+v", m, seq, outcomes)
					}
					return covered
				})
			}
			if previous = through; len(pending) != len(order) {
				t.Fatalf("the client waits for %v, want %v", pending, order)
			}
		}
	})
}

type receiptConsumer struct{ name string }

// TestEveryDeliveryIsSettledOnce compares with a list that forgets nothing.
func TestEveryDeliveryIsSettledOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var u Deliveries[receiptConsumer]
		var held []uint64
		last, a, b := uint64(0), &receiptConsumer{"a"}, &receiptConsumer{"b"}
		add := func() {
			last++
			held = append(held, last)
			u.Add(Delivery[receiptConsumer]{Tag: last, By: rapid.SampledFrom([]*receiptConsumer{a, b}).Draw(t, "by"),
				Offset: core.Offset(last)})
		}
		for range rapid.IntRange(1, 300).Draw(t, "steps") {
			if rapid.IntRange(0, 2).Draw(t, "what") > 0 {
				add()
				continue
			}
			tag := uint64(rapid.IntRange(0, int(last)+1).Draw(t, "tag"))
			multiple := rapid.Bool().Draw(t, "multiple")
			want, there := []uint64{}, slices.Contains(held, tag)
			for _, h := range held {
				if h == tag || multiple && (h < tag && tag <= last || tag == 0) {
					want = append(want, h)
				}
			}
			got, more := []uint64{}, rapid.IntRange(0, 3).Draw(t, "more")
			known := u.Settle(tag, multiple, last, func(d Delivery[receiptConsumer]) {
				got = append(got, d.Tag)
				if d.By == nil || d.Offset != core.Offset(d.Tag) {
					t.Fatalf("%+v", d)
				}
				if more--; more == 0 { // a stream's reader is given another at once
					add()
				}
			})
			if !multiple && known != there || !slices.Equal(got, want) {
				t.Fatalf("settle %d, %v of %v: %v, %v", tag, multiple, held, known, got)
			}
			held = slices.DeleteFunc(held, func(h uint64) bool { return slices.Contains(want, h) })
			if u.Len() != len(held) {
				t.Fatalf("%d are there, should be %d", u.Len(), len(held))
			}
		}
		u.Orphan(a)
		var pending []uint64
		for d := range u.Pending {
			pending = append(pending, d.Tag)
		}
		if want := slices.DeleteFunc(held, u.heldBy(nil)); !slices.Equal(pending, want) {
			t.Fatalf("pending: %v, want %v", pending, want)
		}
	})
}

// heldBy says whether a tag is one of a consumer's.
func (u *Deliveries[C]) heldBy(c *C) func(uint64) bool {
	return func(tag uint64) bool { return u.list[u.find(tag)].By == c }
}
