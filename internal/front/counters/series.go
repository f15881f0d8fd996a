package counters

import (
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// Every is how often the rates are worked out.
const Every = 5 * time.Second

// forgetEvery is after how many samples counters of streams that are gone are given up.
const forgetEvery = 12

// Follow works out the rates from now on, and forgets streams that the cluster has removed,
// until stop is called.
func (t *Tally) Follow(streams front.Streams, clock func() core.Now) (stop func()) {
	end, ended := make(chan struct{}), make(chan struct{})
	go func() { // ends with stop, which waits for it
		defer close(ended)
		tick := time.NewTicker(Every)
		defer tick.Stop()
		for n := 1; ; n++ {
			t.Sample(clock().Mono)
			if n%forgetEvery == 0 {
				t.forget(streams)
			}
			select {
			case <-tick.C:
			case <-end:
				return
			}
		}
	}()
	return func() { close(end); <-ended }
}

// Sample works out the rates since it was called last.
func (t *Tally) Sample(now core.Time) {
	t.settle()
	t.mu.Lock()
	defer t.mu.Unlock()
	past := float64(now-t.sampled) / float64(core.Second)
	first := t.sampled == 0
	t.sampled = now
	rate := func(now, was Sum) Rate {
		if first || past <= 0 {
			return Rate{}
		}
		return Rate{float64(now.Messages-was.Messages) / past, float64(now.Bytes-was.Bytes) / past}
	}
	t.streams.each(func(e *entry[counter]) {
		c := &e.v
		n := c.read()
		c.rates.InRate, c.rates.OutRate = rate(n.In, c.was.In), rate(n.Out, c.was.Out)
		c.was = n
	})
	t.requests.each(func(e *entry[request]) {
		now := e.v.took.Read()
		e.v.late, e.v.was = now.since(&e.v.was), now
	})
	for p := range t.held {
		now := t.held[p].Read()
		t.heldLate[p], t.heldWas[p] = now.since(&t.heldWas[p]), now
	}
}

// forget gives up the counters of streams that are there no more. What they counted stays in
// the totals. The counters are looked at first: a stream that has one was known here by then.
func (t *Tally) forget(streams front.Streams) {
	counted := map[core.StreamID]bool{}
	t.streams.each(func(e *entry[counter]) { counted[core.StreamID(e.number)] = true })
	for _, s := range streams.List("") {
		delete(counted, s.ID)
	}
	if len(counted) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.streams.mu.Lock()
	defer t.streams.mu.Unlock()
	t.streams.remake(t.streams.size(), func(e *entry[counter]) bool {
		if !counted[core.StreamID(e.number)] {
			return true
		}
		had := Traffic{In: e.v.in.read(), Out: e.v.out.read()}
		t.gone[e.protocol].add(&had)
		return false
	})
}
