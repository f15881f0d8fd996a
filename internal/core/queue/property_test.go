package queue

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
)

// applyReservations takes the reservations of a committed entry into the model.
func (w *world) applyReservations(t *rapid.T, f *facts) {
	for _, r := range f.revoked {
		for o := r.From; o <= r.To; o++ {
			delete(w.reserved, o)
		}
	}
	for _, r := range f.reserved {
		for o := r.From; o <= r.To; o++ {
			w.reserved[o] = true
		}
	}
	for _, m := range w.msgs {
		if m.everLent && m.fate == 0 && !w.reserved[m.offset] {
			t.Fatalf("message %d was delivered, and has lost its reservation", m.offset)
		}
	}
}

// blocked reports whether a consumer waits for a reservation, or for the hold to end.
func (w *world) blocked(t *rapid.T) bool {
	ready := w.ready()
	if len(ready) == 0 || !slices.ContainsFunc(w.clients(true), func(c *client) bool { return c.credit > 0 && c.bytes > 0 }) {
		return false
	}
	o := ready[0].offset
	if w.holding && o < w.under {
		return true
	}
	// A pending message is still reserved until its revocation is committed.
	if r := w.q().lead.reserved; w.reserved[o] && !r.pending.has(o) {
		return false
	}
	if len(w.log) == 0 && w.out.Propose == nil && !w.lost && !w.set.SingleActive { // the active consumer may lack credit
		t.Fatalf("message %d waits for a reservation that was not proposed", o)
	}
	return true
}

// finish lets everything come to an end: each message must have had exactly one.
func (w *world) finish(t *rapid.T) {
	for i := range w.nodes {
		w.kill(i)
	}
	w.nodes = []*node{{incarnation: 1000}}
	w.set.LengthMax = 0
	for _, q := range w.copies {
		q.Set(w.set)
	}
	c := &client{id: core.Consumer{Incarnation: 1000, ID: 1 << 20}, holds: map[core.Offset]bool{}}
	c.attach = core.Attach{Messages: -1, Bytes: 1 << 40, Settled: true}
	w.nodes[0].clients = []*client{c}
	w.reattach(t, c, nil)
	w.turn(t) // starts the retry delays of the dead nodes' messages
	for range 400 {
		w.now.Mono += 100 * core.Millisecond
		w.now.Wall += 100
		w.turn(t)
		w.commitAll(t)
		for _, o := range slices.Sorted(maps.Keys(w.routing)) {
			w.q().Forwarded(o, nil)
			delete(w.routing, o)
			w.msgs[o].place = atDecided
		}
		if n, _ := w.q().Live(); n == 0 {
			break
		}
	}
	for _, m := range w.msgs {
		if m.fate == 0 {
			t.Fatalf("message %d has no end", m.offset)
		}
		if w.set.TTLMs < 0 && m.expires == 0 && !m.everLent && w.copies[0].Gone(OverLength) == 0 &&
			w.copies[0].Gone(Forwarded) == 0 && w.copies[0].Gone(Unforwarded) == 0 {
			t.Fatalf("message %d was never lent", m.offset)
		}
	}
	if n := len(w.q().Reclaim(w.next).Keep); n != 0 || w.q().Oldest() != w.next {
		t.Fatalf("%d ranges are still wanted", n)
	}
}

func TestNothingIsLostNorSettledTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { playModel(t, func(*world) {}) })
}

// playModel compares a queue with the model during random actions. It calls observe after each turn.
func playModel(t *rapid.T, observe func(*world)) {
	w := &world{now: core.Now{Mono: core.Second, Wall: 1000}, routing: map[core.Offset]bool{}, observe: observe,
		reserved: map[core.Offset]bool{}}
	w.set = core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, DropHead: true,
		Priorities: rapid.SampledFrom([]uint8{0, 2}).Draw(t, "priorities")}
	if rapid.IntRange(0, 3).Draw(t, "limits") == 0 {
		w.set.TTLMs = rapid.SampledFrom([]int64{-1, 50}).Draw(t, "ttl")
		w.set.LengthMax = rapid.SampledFrom([]int64{0, 5}).Draw(t, "length")
		w.set.DeliveryLimit = rapid.SampledFrom([]int32{-1, 1}).Draw(t, "deliveries")
	}
	if rapid.IntRange(0, 3).Draw(t, "others") == 0 {
		w.set.TTLMs, w.set.LengthMax = -1, 0
		w.set.SingleActive = rapid.Bool().Draw(t, "single")
		w.set.ReturnToBack = rapid.Bool().Draw(t, "back")
	}
	if rapid.Bool().Draw(t, "forwards") {
		w.set.ForwardTo = []byte("elsewhere")
		w.set.ForwardRetry = rapid.Bool().Draw(t, "retries")
	}
	w.copies = []*Queue{New(w.set), New(w.set), New(w.set)}
	w.q().Lead(w.now)
	w.nodes = []*node{{incarnation: 1}, {incarnation: 2}}
	if !w.set.ReturnToBack && rapid.Bool().Draw(t, "upgraded") {
		w.upgrade(t)
	}
	step := func(do func(*rapid.T)) func(*rapid.T) {
		return func(t *rapid.T) {
			do(t)
			w.turn(t)
		}
	}
	t.Repeat(map[string]func(*rapid.T){
		"append":    step(w.append),
		"attach":    step(w.attach),
		"settle":    step(w.settle),
		"settle2":   step(w.settle),
		"detach":    step(w.detach),
		"credit":    step(w.credit),
		"commit":    step(func(t *rapid.T) { w.commit(t, rapid.IntRange(0, len(w.log)).Draw(t, "n")) }),
		"commitAll": step(w.commitAll),
		"lose":      step(w.lose),
		"takeover":  step(w.takeover),
		"upgrade":   step(w.upgrade),
		"relink":    step(w.relink),
		"die":       step(w.die),
		"outcast":   step(w.outcast),
		"forwarded": step(w.forwarded),
		"rest":      step(func(*rapid.T) { w.copies[0].Rest(); w.q().Rest() }),
		"wait": step(func(t *rapid.T) {
			d := rapid.IntRange(1, 40).Draw(t, "ms")
			w.now.Mono += core.Time(d) * core.Millisecond
			w.now.Wall += core.Stamp(d)
		}),
		"": w.check,
	})
	w.finish(t)
}
