package memory

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// BudgetMax is the largest useful budget. More data in flight makes nothing faster.
	BudgetMax = 512 << 20
	// Small is the size of the largest reservation that can use the headroom.
	Small = 64 << 10
)

// Account tracks the memory of one node. It is safe for concurrent use. A nil Account counts nothing, grants every
// reservation, and reports the limits of BudgetMax.
type Account struct {
	budget      atomic.Int64
	surplus     atomic.Int64
	replication atomic.Pointer[func() int64]
	state       atomic.Pointer[func() int64]
	pools       [UseCount]pool
	total       atomic.Int64              // of all pools
	starvedAt   atomic.Pointer[time.Time] // see ReportStarved
	overdraftMu sync.Mutex                // serializes the grants of overdrafts; it follows pool.mu
}

// source is where the bytes of a reservation are counted. The package comment describes the sources.
type source uint8

const (
	regular source = iota
	headroom
	overdraft
	sourceCount
)

// pool is the state of one use.
type pool struct {
	account   *Account
	use       Use
	bytes     [sourceCount]atomic.Int64
	overdrawn atomic.Bool              // a reservation has the overdraft
	waiting   [classCount]atomic.Int32 // the lengths of queues

	mu       sync.Mutex
	queues   [classCount]list.List // of *Waiter, oldest first
	arrivals uint64
	polling  bool // a timer will call poll
}

// NewAccount returns an account whose limits are derived from a budget in bytes.
func NewAccount(budget int64) *Account {
	a := &Account{}
	a.budget.Store(budget)
	for use := range UseCount {
		a.pools[use].account, a.pools[use].use = a, use
	}
	return a
}

// Budget returns the size from which the limits are derived.
func (a *Account) Budget() int64 {
	if a == nil {
		return BudgetMax
	}
	return a.budget.Load()
}

// SetBudget changes the budget. Existing reservations remain valid.
func (a *Account) SetBudget(budget int64) { a.budget.Store(budget) }

// SetSurplus raises the limit of Transactions by n bytes. It is for a node that could afford more than BudgetMax,
// because clients decide how long a transaction keeps its memory. State gets half as much.
func (a *Account) SetSurplus(n int64) { a.surplus.Store(n) }

func (a *Account) surplusFor(use Use) int64 {
	switch {
	case a == nil:
	case use == Transactions:
		return a.surplus.Load()
	case use == State:
		return a.surplus.Load() / 2
	}
	return 0
}

// ObserveReplication counts the result of held as Replication. It is for the deterministic core, which cannot call the
// account. held is called for every reservation, so it must be fast and take no lock.
func (a *Account) ObserveReplication(held func() int64) { a.replication.Store(&held) }

// ObserveState counts the result of held as State. The core enforces its limit. It is not part of Total, because it is not
// in flight: limiting the other uses would only slow down the consumers that free it.
func (a *Account) ObserveState(held func() int64) { a.state.Store(&held) }

func (a *Account) observed() int64 {
	if held := a.replication.Load(); held != nil {
		return (*held)()
	}
	return 0
}

// Add counts n bytes that are already allocated and have another bound. A negative n removes them.
func (a *Account) Add(use Use, n int) {
	if a != nil && n != 0 {
		a.pools[use].add(regular, int64(n))
	}
}

// Limit returns the nominal limit of a use, from which windows and caches can be sized.
func (a *Account) Limit(use Use) int { return int(use.limit(a.Budget()) + a.surplusFor(use)) }

// Available returns how many bytes are free within the limit of a use. It returns 0 while reservations are waiting.
func (a *Account) Available(use Use) int {
	if a == nil {
		return a.Limit(use)
	}
	p := &a.pools[use]
	if p.waiters() > 0 {
		return 0
	}
	return int(max(p.limit()-p.bytes[regular].Load(), 0))
}

// Used returns the bytes that are counted for a use.
func (a *Account) Used(use Use) int64 {
	if a == nil {
		return 0
	}
	p := &a.pools[use]
	n := p.bytes[regular].Load() + p.bytes[headroom].Load() + p.bytes[overdraft].Load()
	if use == Replication {
		n += a.observed()
	}
	if held := a.state.Load(); use == State && held != nil {
		n += (*held)()
	}
	return n
}

// Total returns the bytes that are counted for all uses, except those in the surplus.
func (a *Account) Total() int64 {
	if a == nil {
		return 0
	}
	return a.total.Load() + a.observed() - min(a.pools[Transactions].bytes[regular].Load(), a.surplus.Load())
}

// Waiting returns the number of reservations that wait for a use.
func (a *Account) Waiting(use Use) int {
	if a == nil {
		return 0
	}
	return a.pools[use].waiters()
}

// limit returns the current limit for the regular source.
func (p *pool) limit() int64 {
	budget := p.account.Budget()
	limit := p.use.limit(budget)
	if p.account.Total() > 2*budget {
		limit /= 4
	}
	return limit + p.account.surplusFor(p.use)
}

// add changes a count unconditionally, and passes freed bytes on to waiters.
func (p *pool) add(s source, n int64) {
	p.bytes[s].Add(n)
	p.account.total.Add(n)
	if n < 0 {
		p.wake()
	}
}

// take counts between least and most bytes if they fit into the regular source or the headroom.
func (p *pool) take(s source, least, most int) (n int, ok bool) {
	limit := p.limit()
	if s == headroom {
		limit = p.use.limit(p.account.Budget()) / 4
	}
	for {
		used := p.bytes[s].Load()
		if limit-used < int64(least) {
			return 0, false
		}
		// The optional part takes at most half of what is free, so that the first caller leaves some for the next.
		n := max(int64(least), min(int64(most), (limit-used)/2))
		if p.bytes[s].CompareAndSwap(used, used+n) {
			p.account.total.Add(n)
			return int(n), true
		}
	}
}
