package memory

import (
	"container/list"
	"context"
	"time"
)

// class is a range of sizes whose waiters are served in order. With a single queue, a reservation that needs the
// overdraft would delay all those that fit within the limit. No class starves, because the oldest waiter of all gets
// the overdraft.
type class uint8

const (
	smallClass  class = iota // up to Small
	mediumClass              // up to a quarter of the limit
	largeClass
	classCount
)

// pollInterval is how soon waiters notice that their limit has grown because of other uses or a new budget.
const pollInterval = 20 * time.Millisecond

func (p *pool) classOf(n int) class {
	switch {
	case n <= Small:
		return smallClass
	case n <= p.account.Limit(p.use)/4:
		return mediumClass
	}
	return largeClass
}

// Waiter is a reservation that has not been granted yet.
type Waiter struct {
	pool        *pool
	least, most int
	granted     func(Reservation)
	class       class
	arrival     uint64
	element     *list.Element // nil once it is granted or canceled
}

// Wait queues a reservation of between least and most bytes, and returns immediately. It calls granted on a new
// goroutine, so granted may take locks that the caller holds. granted owns the reservation.
func (a *Account) Wait(use Use, least, most int, granted func(Reservation)) *Waiter {
	if a == nil || least == 0 {
		r, _ := a.ReserveUpTo(use, least, most)
		go granted(r)
		return &Waiter{}
	}
	p := &a.pools[use]
	p.mu.Lock()
	defer p.mu.Unlock()
	p.arrivals++
	w := &Waiter{pool: p, least: least, most: most, granted: granted, class: p.classOf(least), arrival: p.arrivals}
	w.element = p.queues[w.class].PushBack(w)
	p.waiting[w.class].Add(1)
	p.dispatch()
	return w
}

// Cancel reports whether it has prevented the callback. It does nothing for a nil Waiter.
func (w *Waiter) Cancel() bool {
	if w == nil || w.pool == nil {
		return false
	}
	p := w.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.element == nil {
		return false
	}
	p.remove(w)
	p.dispatch()
	return true
}

// Reserve blocks until it has reserved between least and most bytes, or until ctx is done.
func (a *Account) Reserve(ctx context.Context, use Use, least, most int) (Reservation, error) {
	r, ok := a.ReserveUpTo(use, least, most)
	if ok {
		return r, nil
	}
	result := make(chan Reservation, 1)
	w := a.Wait(use, least, most, func(r Reservation) { result <- r })
	select {
	case r = <-result:
		return r, nil
	case <-ctx.Done():
	}
	canceled := w.Cancel()
	if !canceled {
		r = <-result
		r.Release()
	}
	return Reservation{}, ctx.Err()
}

func (p *pool) waiters() int {
	return int(p.waiting[smallClass].Load() + p.waiting[mediumClass].Load() + p.waiting[largeClass].Load())
}

// wake serves the waiters after bytes were freed.
func (p *pool) wake() {
	if p.waiters() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dispatch()
}

func (p *pool) poll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.polling = false
	p.dispatch()
}

// dispatch grants every reservation that is first in its class and fits, oldest first. The caller holds p.mu.
func (p *pool) dispatch() {
	var blocked [classCount]bool
	for w := p.oldest(blocked); w != nil; w = p.oldest(blocked) {
		r, ok := p.reserve(w.least, w.most)
		if !ok && blocked == [classCount]bool{} {
			r, ok = p.overdraw(w.least)
		}
		if !ok {
			blocked[w.class] = true
			continue
		}
		p.remove(w)
		go w.granted(r)
	}
	if p.waiters() > 0 && !p.polling {
		p.polling = true
		time.AfterFunc(pollInterval, p.poll)
	}
}

// oldest returns the oldest waiter of the classes that are not blocked, or nil.
func (p *pool) oldest(blocked [classCount]bool) (oldest *Waiter) {
	for c := range classCount {
		first := p.queues[c].Front()
		if first == nil || blocked[c] {
			continue
		}
		if w := first.Value.(*Waiter); oldest == nil || w.arrival < oldest.arrival {
			oldest = w
		}
	}
	return oldest
}

func (p *pool) remove(w *Waiter) {
	p.queues[w.class].Remove(w.element)
	p.waiting[w.class].Add(-1)
	w.element = nil
}
