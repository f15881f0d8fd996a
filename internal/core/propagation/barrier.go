package propagation

import (
	"slices"

	"trine/internal/core"
)

// WaitMax limits the wait for a majority of the voters. It is reached if this node is cut off right after a change.
const WaitMax = 30 * core.Second

// Barrier delays the confirmation of changes until they hold on every node. The zero value is ready to use.
type Barrier struct {
	applied   map[core.NodeID]core.Index
	waiting   []waiter // in the order of their indexes
	timed     int      // the number of leading waiters whose change a majority has applied
	confirmed core.Index
	indexes   []core.Index // reused by byMajority
}

type waiter struct {
	index    core.Index
	deadline core.Time
	done     func(error)
}

// Cluster is the membership that a Barrier waits for.
type Cluster struct {
	Nodes   []core.NodeInfo
	Voters  []core.Member
	Timeout core.Time // the failure timeout, which no lease exceeds
}

// Observe records that a node, which may be this one, has applied the metadata up to an index. The index may be that
// of an earlier process, because a new one applies everything before its own registration.
func (b *Barrier) Observe(node core.NodeID, index core.Index) {
	if b.applied == nil {
		b.applied = map[core.NodeID]core.Index{}
	}
	b.applied[node] = max(b.applied[node], index)
}

// Applied returns the highest index that was observed for a node.
func (b *Barrier) Applied(node core.NodeID) core.Index { return b.applied[node] }

// Confirmed returns the index up to which all changes hold on every node.
func (b *Barrier) Confirmed() core.Index { return b.confirmed }

// Wait makes Advance call done once the changes up to an index hold on every node. The index must not be lower than
// that of an earlier call. The error is of the kind core.Unknown.
func (b *Barrier) Wait(now core.Time, index core.Index, done func(error)) {
	b.waiting = append(b.waiting, waiter{index, now + WaitMax, done})
}

// Advance ends the waits that are over, in the order in which they began. Call it after Observe and Wait, and
// periodically.
func (b *Barrier) Advance(now core.Time, c Cluster) {
	b.confirmed = max(b.confirmed, b.byAll(c.Nodes))
	if len(b.waiting) == 0 {
		return
	}
	for majority := b.byMajority(c.Voters); b.timed < len(b.waiting) && b.waiting[b.timed].index <= majority; b.timed++ {
		b.waiting[b.timed].deadline = now + c.Timeout + c.Timeout/100 // the lagging node's clock may be slower
	}
	for len(b.waiting) > 0 {
		w := b.waiting[0]
		var err error
		switch {
		case w.index <= b.confirmed:
		case now < w.deadline:
			return
		case b.timed > 0:
			b.confirmed = w.index
		default:
			err = core.Fail("update cluster metadata", core.Unknown, "the change was stored, but the other nodes did not confirm it")
		}
		b.waiting[0] = waiter{}
		b.waiting, b.timed = b.waiting[1:], max(b.timed-1, 0)
		w.done(err)
	}
}

// byAll returns the index that all live nodes with clients have applied, or 0 if there are none.
func (b *Barrier) byAll(nodes []core.NodeInfo) core.Index {
	lowest := core.Index(-1)
	for i := range nodes {
		if n := &nodes[i]; n.Alive && !n.Witness && (lowest < 0 || b.applied[n.Node] < lowest) {
			lowest = b.applied[n.Node]
		}
	}
	return max(lowest, 0)
}

// byMajority returns the index that a majority of the voters has applied.
func (b *Barrier) byMajority(voters []core.Member) core.Index {
	if len(voters) == 0 {
		return 0
	}
	b.indexes = b.indexes[:0]
	for _, v := range voters {
		b.indexes = append(b.indexes, b.applied[v.Node])
	}
	slices.Sort(b.indexes)
	return b.indexes[(len(voters)-1)/2]
}
