package amqp

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/protocol/amqp/wire"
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

// TestEveryMessageIsConfirmedOnceByWhatItsQueuesSaid plays a publisher that counts.
func TestEveryMessageIsConfirmedOnceByWhatItsQueuesSaid(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var cs Confirms
		waits := map[uint64]int{}  // answers that are to come
		lost := map[uint64]bool{}  // some queue refused it
		client := map[uint64]int{} // what the client waits for
		tell := func() {
			b, taken := cs.Tell(nil, 1)
			for _, m := range read(t, b) {
				for seq := range client {
					if seq != m.seq && !(m.multiple && seq < m.seq) {
						continue
					}
					if waits[seq] > 0 || lost[seq] != m.nack {
						t.Fatalf("%d is told by %+v, waits for %d, lost %v", seq, m, waits[seq], lost[seq])
					}
					delete(client, seq)
					if !m.nack {
						taken--
					}
				}
			}
			if taken != 0 {
				t.Fatalf("%d more were counted than told", taken)
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			open := []uint64{}
			for seq, n := range waits {
				if n > 0 {
					open = append(open, seq)
				}
			}
			slices.Sort(open)
			if len(open) == 0 || rapid.Bool().Draw(t, "publish") {
				seq, n := cs.Next(), rapid.IntRange(0, 3).Draw(t, "queues")
				lost[seq] = rapid.IntRange(0, 4).Draw(t, "missing") == 0
				waits[seq], client[seq] = n, 1
				cs.Routed(seq, n, lost[seq])
				if cs.Unasked(seq) != (n == 0) {
					t.Fatalf("%d goes to %d queues", seq, n)
				}
			} else {
				for _, seq := range open[:rapid.IntRange(1, len(open)).Draw(t, "answers")] {
					ok := rapid.IntRange(0, 4).Draw(t, "ok") > 0
					waits[seq]--
					lost[seq] = lost[seq] || !ok
					cs.Answer(seq, ok)
				}
			}
			if rapid.Bool().Draw(t, "tell") {
				tell()
			}
		}
		tell()
		if cs.Waiting() != len(client) {
			t.Fatalf("%d wait, the client for %d", cs.Waiting(), len(client))
		}
		for seq := range client {
			if waits[seq] == 0 {
				t.Fatalf("%d was never told", seq)
			}
		}
	})
}

// TestOthersSaysWhetherThePublisherSendsOn: it waits for a message alone when all before are told.
func TestOthersSaysWhetherThePublisherSendsOn(t *testing.T) {
	var cs Confirms
	for _, want := range []bool{false, true, true} {
		seq := cs.Next()
		cs.Routed(seq, 1, false)
		if cs.Others(seq) != want {
			t.Errorf("message %d: others %v", seq, !want)
		}
	}
	for seq := range uint64(3) {
		cs.Answer(seq+1, true)
	}
	cs.Tell(nil, 1)
	if cs.Others(cs.Next()) {
		t.Error("others wait, though all were told")
	}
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
		if o := u.Oldest(); o != nil && o.By != b || o == nil && slices.ContainsFunc(held, u.heldBy(b)) {
			t.Fatalf("the oldest is %+v", o)
		}
	})
}

// heldBy says whether a tag is one of a consumer's.
func (u *Deliveries[C]) heldBy(c *C) func(uint64) bool {
	return func(tag uint64) bool { return u.list[u.find(tag)].By == c }
}
