package readmem

import (
	"container/list"
	"errors"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/step"
)

const (
	// SmallBytes is the size up to which a read needs no reservation. It covers any batch of small messages that a node
	// has assembled.
	SmallBytes = 320 << 10
	// ShortBytes is how much is read or delivered at once while memory is low.
	ShortBytes = 64 << 10
	// PollInterval is how often waiting reservations are retried. Sockets and other shards free memory without an event.
	PollInterval = 2 * core.Millisecond
	// StarvedAfter is how long a reservation waits until that is reported, and the interval between such reports.
	StarvedAfter = 200 * core.Millisecond
)

// Kind is the purpose of a pool.
type Kind uint8

// The kinds of pools.
const (
	Reads      Kind = iota // results of reads by offset, until their callback has returned
	Refetches              // responses that were too large, and are requested from their node again
	Deliveries             // messages of queues, until the consumer's socket has accepted them
	ReadAhead              // batches that queues keep for later deliveries; never awaited
)

// Pool is memory with one limit.
type Pool struct {
	Kind Kind
	Peer core.NodeID // the other node that receives the data, or 0
}

// Account is the memory of a node. All shards call it concurrently, and it must not block.
type Account interface {
	// Reserve adds n bytes to a pool unless that is full, and reports whether it has done so.
	Reserve(p Pool, n int) bool
	Release(p Pool, n int)
	// ReadBytesMax returns the limit for one read, apart from its first batch.
	ReadBytesMax() int
	// Assign counts n more bytes, or fewer if n is negative, that queues have assigned to the consumers of a peer, or
	// of this node if peer is 0. It returns the arguments for core.Allowance.
	Assign(peer core.NodeID, n int) (used, limit int)
	// ReportStarved records that work is waiting for the memory that this node's clients occupy.
	ReportStarved()
}

// Gate makes the reservations of one shard. A nil Gate grants all of them.
type Gate struct {
	loop    *step.Loop
	account Account
	queues  []*waitQueue

	polling     bool
	scheduledAt core.Time // of the pending poll
}

type waitQueue struct {
	pool    Pool
	waiters list.List // of *waiter, oldest first
	waited  core.Time // since the last grant or report
}

type waiter struct {
	reservation *Reservation
	bytes       int
	granted     func()
}

// NewGate returns the gate of a shard, or nil if the account is nil.
func NewGate(loop *step.Loop, account Account) *Gate {
	if account == nil {
		return nil
	}
	return &Gate{loop: loop, account: account}
}

// ReadBytesMax returns Account.ReadBytesMax.
func (g *Gate) ReadBytesMax() int {
	if g == nil {
		return math.MaxInt
	}
	return g.account.ReadBytesMax()
}

// Assign calls Account.Assign.
func (g *Gate) Assign(peer core.NodeID, n int) (used, limit int) {
	if g == nil {
		return 0, math.MaxInt
	}
	return g.account.Assign(peer, n)
}

// ReportStarved calls Account.ReportStarved.
func (g *Gate) ReportStarved() {
	if g != nil {
		g.account.ReportStarved()
	}
}

// Open returns an empty reservation.
func (g *Gate) Open(p Pool) Reservation { return Reservation{gate: g, pool: p} }

func (g *Gate) queue(p Pool) *waitQueue {
	for _, q := range g.queues {
		if q.pool == p {
			return q
		}
	}
	q := &waitQueue{pool: p}
	g.queues = append(g.queues, q)
	return q
}

func (g *Gate) schedule() {
	if !g.polling {
		g.polling, g.scheduledAt = true, g.loop.Now.Mono
		g.loop.After(PollInterval, g.poll)
	}
}

// poll grants the waiting reservations that fit.
func (g *Gate) poll() {
	g.polling = false
	elapsed := g.loop.Now.Mono - g.scheduledAt
	for _, q := range slices.Clone(g.queues) {
		for n := q.waiters.Len(); n > 0 && q.waiters.Len() > 0; n-- { // a callback can wait again
			w := q.waiters.Front().Value.(*waiter)
			reserved := w.reservation.Grow(w.bytes)
			if !reserved {
				g.keepWaiting(q, elapsed)
				break
			}
			q.waited = 0
			w.granted()
		}
	}
}

func (g *Gate) keepWaiting(q *waitQueue, elapsed core.Time) {
	q.waited += elapsed
	if q.waited >= StarvedAfter && q.pool.Peer == 0 {
		q.waited = 0
		g.account.ReportStarved()
	}
	g.schedule()
}

// Reservation is a number of bytes in a pool. It must not be copied after its first use.
type Reservation struct {
	gate   *Gate
	pool   Pool
	bytes  int
	waiter *list.Element
}

// Grow reports whether the reservation has at least n bytes, after adding what it lacks. Success ends a Wait.
func (r *Reservation) Grow(n int) bool {
	if r.gate != nil && n > r.bytes {
		if r.gate.queue(r.pool).waiters.Front() != r.waiter {
			return false
		}
		reserved := r.gate.account.Reserve(r.pool, n-r.bytes)
		if !reserved {
			return false
		}
		r.bytes = n
	}
	r.Cancel()
	return true
}

// Shrink releases the bytes beyond n.
func (r *Reservation) Shrink(n int) {
	if n < r.bytes {
		r.gate.account.Release(r.pool, r.bytes-n)
		r.bytes = n
	}
}

// Wait repeats a failed Grow until it succeeds, and then calls granted. Another Wait replaces it, but keeps its position.
func (r *Reservation) Wait(n int, granted func()) {
	if r.waiter == nil {
		r.waiter = r.gate.queue(r.pool).waiters.PushBack(nil)
	}
	r.waiter.Value = &waiter{r, n, granted}
	r.gate.schedule()
}

// Waiting reports whether a Wait is in progress.
func (r *Reservation) Waiting() bool { return r.waiter != nil }

// Cancel ends a Wait.
func (r *Reservation) Cancel() {
	if r.waiter != nil {
		r.gate.queue(r.pool).waiters.Remove(r.waiter)
		r.waiter = nil
	}
}

// Release ends a Wait, and releases all bytes.
func (r *Reservation) Release() {
	r.Cancel()
	r.Shrink(0)
}

// ReleaseAfterAnswers releases all bytes after the callbacks that a loop has scheduled so far, which take over the data.
// The loop may belong to another shard. The reservation must not be waiting.
func (r *Reservation) ReleaseAfterAnswers(loop *step.Loop) {
	if r.bytes > 0 {
		account, pool, n := r.gate.account, r.pool, r.bytes
		r.bytes = 0
		loop.Answer(func() { account.Release(pool, n) })
	}
}

// EntryBytes returns the size of the entry that has exceeded core.Load.FirstMax, or 0 if the error does not include it.
func EntryBytes(err error) int {
	var oversize interface{ EntryBytes() int }
	if errors.As(err, &oversize) {
		return oversize.EntryBytes()
	}
	return 0
}
