package socket

import (
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

// Budget decides which connections are read, according to the node's memory account. All listeners of a node share one.
// The size of a request is known only after its first bytes, so it is counted as memory.Requests, and the rest of a
// large one is reserved before it is read (gather.go). The method level defines what counts as used.
//
//	used        who is read
//	below 3/4   everybody, of requests above 1 MiB as many as are answered in time
//	to 1        requests above 1 MiB one at a time, so that each gets the memory to complete; so it
//	            is, too, while the disk is behind: each gets its answer in time
//	to 5/4      those who owe nothing or hold unacked deliveries, and one large request
//	above       those who owe nothing, and one large request
type Budget struct {
	account *memory.Account
	large   atomic.Int64                     // pending bytes of the connections that have more than modestMax
	medium  atomic.Int64                     // the same for more than gatherFree
	node    func() (held int64, behind bool) // nil: it holds nothing
	gather  gathering
	places  places
	common  commonParts

	admission       admission
	fullSendBuffers atomic.Int64 // see sendbuffer.go

	mu    sync.Mutex
	waits map[*socket]struct{}
	looks bool      // a timer runs that looks after them
	since time.Time // when unfinished requests were looked at last
}

// NodeBytesMax is the largest Budget that a node makes use of: more under way makes nothing faster.
const NodeBytesMax = memory.BudgetMax

// lookEvery is how often it is seen whether those who wait may go on.
const lookEvery = 5 * time.Millisecond

// NewBudget gives a budget of max bytes.
func NewBudget(max int64) *Budget {
	b := &Budget{account: memory.NewAccount(max), waits: map[*socket]struct{}{}}
	b.gather = gathering{b: b, patience: gatherPatience}
	b.gather.window = window{bytes: windowFirst, lost: windowLost}
	return b
}

// Account returns the node's memory account, or nil if b is nil.
func (b *Budget) Account() *memory.Account {
	if b == nil {
		return nil
	}
	return b.account
}

// Resize changes how many bytes it has, while it is used too.
func (b *Budget) Resize(max int64) { b.account.SetBudget(max) }

// Count has the node's own memory count too. node is asked for every read: it says at once how many
// bytes the node holds, and whether its disk is behind.
// Call it before the budget is used.
func (b *Budget) Count(node func() (held int64, behind bool)) {
	b.node = node
	b.account.ObserveReplication(func() (held int64) {
		if node != nil {
			held, _ = node()
		}
		return held
	})
}

// level returns the bytes by which clients are throttled, and whether the disk is behind. It counts requests and
// replication, which grow with each read. The other uses count as far as they exceed a second budget.
func (b *Budget) level() (used int64, behind bool) {
	if b.node != nil {
		_, behind = b.node()
	}
	writes := b.account.Used(memory.Requests) + b.account.Used(memory.Replication)
	return max(writes, b.Used()-b.Max()), behind
}

// share returns so many quarters of the budget.
func (b *Budget) share(quarters int64) int64 { return b.Max() * quarters / 4 }

// Level returns the bytes that count toward throttling.
func (b *Budget) Level() int64 {
	used, _ := b.level()
	return used
}

// Used returns the bytes of all data in flight. It excludes buffers and caches, which throttling would not free.
func (b *Budget) Used() int64 {
	return b.account.Total() - b.account.Used(memory.Connections) - b.account.Used(memory.Caches)
}

// Max returns the size of the budget in bytes.
func (b *Budget) Max() int64 { return b.account.Budget() }

// Short reports whether memory is short: requests wait.
func (b *Budget) Short() bool {
	used, _ := b.level()
	return used >= b.share(4)
}

// owes takes that a connection owes now bytes, and before was.
func (b *Budget) owes(was, now int) {
	b.account.Add(memory.Requests, now-was)
	if was > gatherFree || now > gatherFree {
		b.medium.Add(ifAbove(now, gatherFree) - ifAbove(was, gatherFree))
	}
	if was > modestMax || now > modestMax {
		b.large.Add(ifAbove(now, modestMax) - ifAbove(was, modestMax))
	}
}

// ifAbove returns n if it exceeds the threshold, and otherwise 0.
func ifAbove(n, threshold int) int64 {
	if n > threshold {
		return int64(n)
	}
	return 0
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
	late := len(waits) > 0 && now.Sub(b.since) >= b.gather.patience/checksPerPatience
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

// Stranger implements Thrifty.
func (c *socket) Stranger(on bool) { c.stranger = on }
