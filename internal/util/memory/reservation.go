package memory

// Reservation is a number of bytes that its owner may allocate. It is not safe for concurrent use, and only one copy of
// it may be used. The zero value is empty and belongs to no account.
type Reservation struct {
	pool   *pool
	bytes  int
	source source
}

// TryReserve reserves n bytes if that is possible without waiting.
func (a *Account) TryReserve(use Use, n int) (Reservation, bool) { return a.ReserveUpTo(use, n, n) }

// ReserveUpTo reserves between least and most bytes if that is possible without waiting. It is for work that can
// proceed in parts. If least is 0, it always succeeds, but the reservation may be empty.
func (a *Account) ReserveUpTo(use Use, least, most int) (Reservation, bool) {
	if a == nil {
		return Reservation{bytes: max(least, most)}, true
	}
	p := &a.pools[use]
	contended := p.waiters() > 0
	if contended {
		if least > 0 && p.waiting[p.classOf(least)].Load() > 0 {
			return Reservation{}, false
		}
		if p.waiting[smallClass].Load()+p.waiting[mediumClass].Load() > 0 {
			most = min(most, Small)
		}
	}
	if least == 0 {
		n, _ := p.take(regular, 0, most)
		return Reservation{pool: p, bytes: n}, true
	}
	r, ok := p.reserve(least, most)
	if ok || contended {
		return r, ok
	}
	return p.overdraw(least)
}

// reserve grants a reservation from the regular source or the headroom.
func (p *pool) reserve(least, most int) (Reservation, bool) {
	s := regular
	n, ok := p.take(s, least, most)
	if !ok && least <= Small {
		s = headroom
		n, ok = p.take(s, least, min(most, Small))
	}
	if !ok {
		return Reservation{}, false
	}
	return Reservation{pool: p, bytes: n, source: s}, true
}

// overdraw grants the overdraft if it is free. Incoming data also waits until the other overdrafts fit into the budget.
func (p *pool) overdraw(n int) (Reservation, bool) {
	a := p.account
	a.overdraftMu.Lock()
	defer a.overdraftMu.Unlock()
	if p.overdrawn.Load() || p.use.incoming() && a.overdraftBytes() > a.Budget() {
		return Reservation{}, false
	}
	p.overdrawn.Store(true)
	p.add(overdraft, int64(n))
	return Reservation{pool: p, bytes: n, source: overdraft}, true
}

func (a *Account) overdraftBytes() (total int64) {
	for use := range a.pools {
		total += a.pools[use].bytes[overdraft].Load()
	}
	return total
}

// Bytes returns the size of the reservation.
func (r Reservation) Bytes() int { return r.bytes }

// TryGrow adds n bytes if that is possible without waiting. Of several reservations that grow beyond the limit, one
// gets the overdraft and can then grow until it shrinks.
func (r *Reservation) TryGrow(n int) bool {
	p := r.pool
	if p == nil || r.source == overdraft || n <= 0 {
		r.Resize(r.bytes + n)
		return true
	}
	if r.source == regular || r.bytes+n <= Small {
		_, ok := p.take(r.source, n, n)
		if ok {
			r.bytes += n
			return true
		}
	}
	larger, ok := p.account.TryReserve(p.use, r.bytes+n)
	if ok {
		r.Release()
		*r = larger
	}
	return ok
}

// Resize sets the size to n bytes, even beyond the limit. Call it when the actual size of the data is known. A
// reservation returns the overdraft once it has shrunk enough to do without it.
func (r *Reservation) Resize(n int) {
	p, before, from := r.pool, r.bytes, r.source
	r.bytes = n
	switch {
	case p == nil || n == before:
	case n == 0:
		r.source = regular
		if from == overdraft {
			p.overdrawn.Store(false)
		}
		p.add(from, int64(-before))
	case from == overdraft && n < before:
		smaller, fits := p.reserve(n, n)
		if fits {
			*r = smaller
			p.overdrawn.Store(false)
		}
		p.add(overdraft, int64(n-smaller.bytes-before))
	case from == headroom && n > Small:
		r.source = regular
		p.add(regular, int64(n))
		p.add(headroom, int64(-before))
	default:
		p.add(from, int64(n-before))
	}
}

// Release returns all bytes to the account. The reservation is then empty, and can grow again.
func (r *Reservation) Release() { r.Resize(0) }
