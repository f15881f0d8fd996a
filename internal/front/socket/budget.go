package socket

import (
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/util/uptime"
)

// Budget is the memory that a node has for what is under way: requests that have not arrived
// whole, what was handed to the core and is not yet answered, large answers on their way to
// clients, and what the node itself holds (tails of its streams, messages to its peers). All
// listeners of a node share one.
//
//	used        who is read
//	below 3/4   everybody, of requests above 1 MiB as many as are answered in time
//	to 1        requests above 1 MiB one at a time, so that each gets the memory to complete; so it
//	            is, too, while the disk is behind: each gets its answer in time
//	to 5/4      those who owe nothing or hold unacked deliveries, and one large request
//	above       those who owe nothing, and one large request
type Budget struct {
	max    atomic.Int64
	used   atomic.Int64                     // by requests
	aside  atomic.Int64                     // by answers
	large  atomic.Int64                     // of used, by those who owe more than modestMax
	node   func() (held int64, behind bool) // nil: it holds nothing
	gather gathering
	places places

	admission admission

	mu    sync.Mutex
	waits map[*socket]struct{}
	looks bool      // a timer runs that looks after them
	since time.Time // when unfinished requests were looked at last
}

// NodeBytesMax is the largest Budget that a node makes use of: more under way makes nothing faster.
const NodeBytesMax = 512 << 20

// lookEvery is how often it is seen whether those who wait may go on.
const lookEvery = 5 * time.Millisecond

// NewBudget gives a budget of max bytes.
func NewBudget(max int64) *Budget {
	b := &Budget{waits: map[*socket]struct{}{}}
	b.max.Store(max)
	b.gather = gathering{b: b, patience: gatherPatience}
	b.gather.window = window{bytes: windowFirst, lost: windowLost}
	return b
}

// Resize changes how many bytes it has, while it is used too.
func (b *Budget) Resize(max int64) { b.max.Store(max) }

// Count has the node's own memory count too. node is asked for every read: it says at once how many
// bytes the node holds, and whether its disk is behind.
// Call it before the budget is used.
func (b *Budget) Count(node func() (held int64, behind bool)) { b.node = node }

// Keep counts what is kept for a client to be read (n < 0: no longer). It is for large pieces, not
// for every message.
func (b *Budget) Keep(n int) { b.aside.Add(int64(n)) }

// level gives what is used. Answers and what the node holds take half at the most: it is clients'
// requests that free them.
func (b *Budget) level() (used int64, behind bool) {
	held := b.aside.Load()
	if b.node != nil {
		n, late := b.node()
		held, behind = held+n, late
	}
	return b.used.Load() + min(held, b.max.Load()/2), behind
}

// share returns so many quarters of the budget.
func (b *Budget) share(quarters int64) int64 { return b.max.Load() * quarters / 4 }

// Used gives the bytes that count at present.
func (b *Budget) Used() int64 {
	used, _ := b.level()
	return used
}

// Max gives how many bytes there are.
func (b *Budget) Max() int64 { return b.max.Load() }

// Near says whether memory is about to become short: whoever has a choice takes less.
func (b *Budget) Near() bool {
	used, behind := b.level()
	return behind || used >= b.share(3)
}

// Short reports whether memory is short: requests wait.
func (b *Budget) Short() bool {
	used, _ := b.level()
	return used >= b.share(4)
}

// owes takes that a connection owes now bytes, and before was.
func (b *Budget) owes(was, now int) {
	b.used.Add(int64(now - was))
	if was > modestMax || now > modestMax {
		largeOf := func(n int) int64 {
			if n > modestMax {
				return int64(n)
			}
			return 0
		}
		b.large.Add(largeOf(now) - largeOf(was))
	}
}

// stops says whether c, which owes something, may not be read at present. Its lock is held.
func (b *Budget) stops(c *socket) bool {
	used, _ := b.level()
	if used < b.share(4) {
		return false
	}
	h, ok := c.conn.(Holder)
	return used >= b.share(5) || !ok || !h.Holds()
}

// wait has c look again once it may be read. Its lock is held.
func (b *Budget) wait(c *socket) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waits[c] = struct{}{}
	if !b.looks {
		b.looks, b.since = true, uptime.Now()
		time.AfterFunc(lookEvery, b.look) // ends once nobody waits
	}
}

func (b *Budget) leave(c *socket) {
	b.mu.Lock()
	delete(b.waits, c)
	b.mu.Unlock()
}

// look wakes those who may go on.
func (b *Budget) look() {
	b.mu.Lock()
	waits := make([]*socket, 0, len(b.waits))
	for c := range b.waits {
		waits = append(waits, c)
	}
	now := uptime.Now()
	late := len(waits) > 0 && now.Sub(b.since) >= b.gather.patience
	if late {
		b.since = now
	}
	if b.looks = len(waits) > 0; b.looks {
		time.AfterFunc(lookEvery, b.look)
	}
	b.mu.Unlock()
	if late {
		b.gather.endSleepers(now)
	}
	for _, c := range waits {
		c.Lock()
		if c.paceNow() != Short {
			c.readable.Broadcast()
		}
		c.Unlock()
	}
}

// sends takes that so many bytes of answers are being sent; 0: none, or not many. Lock held.
func (c *socket) sends(n int) {
	if n != c.sending {
		c.s.o.Budget.Keep(n - c.sending)
		c.sending = n
	}
}

// Near and Stranger are socket.Thrifty.

func (c *socket) Near() bool { return c.s.o.Budget.Near() }

func (c *socket) Stranger(on bool) { c.stranger = on }
