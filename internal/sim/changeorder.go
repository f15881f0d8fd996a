package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// The check of the order of changes: an operation sees every change of the metadata that was confirmed before it began.
// A node serves each operation that begins before its shard.Freshness.CurrentUntil. The check therefore covers all
// operations at once: a node must have every change that was confirmed before that time.

// orderKey is the document that the check keeps changing.
const orderKey = "sim/order"

// confirmation is a change that was confirmed at a time on the clock of the node that must have it.
type confirmation struct {
	at       core.Time
	revision core.Revision
}

// changeOrder is a process's part of the check.
type changeOrder struct {
	freshness shard.Freshness
	owed      []confirmation // the confirmed changes that it has not applied, oldest first
}

// keepChangingMetadata changes a document through random nodes until the faults end.
func (r *runner) keepChangingMetadata() {
	if r.calm {
		return
	}
	r.w.Nodes[r.w.rng.IntN(len(r.w.Nodes))].changeMetadata(func(error) {})
	r.w.After(r.w.between(50*core.Millisecond, 600*core.Millisecond), r.keepChangingMetadata)
}

// changeMetadata makes a change through the node, and checks all nodes when it is confirmed.
func (n *Node) changeMetadata(done func(error)) {
	w := n.w
	change := core.Change{Key: orderKey, Value: []byte{1}, NoWait: w.lies.is(EarlyConfirmation)}
	if change.NoWait {
		w.lies.Times++
	}
	n.Ask(&request.Put{Changes: []core.Change{change}, Done: func(revision core.Revision, err error) {
		if err == nil {
			w.confirmed = max(w.confirmed, revision)
			for _, other := range w.Nodes {
				other.order.owed = append(other.order.owed, confirmation{other.now().Mono, revision})
				other.checkOrder()
			}
		}
		done(err)
	}})
}

// checkOrder reports a node that would serve an operation without a change that was confirmed before it began.
func (n *Node) checkOrder() {
	o, applied := &n.order, n.Docs[orderKey].Revision
	o.owed = slices.DeleteFunc(o.owed, func(c confirmation) bool { return c.revision <= applied })
	if n.up && !n.info(n.ID).Witness && len(o.owed) > 0 && o.owed[0].at < o.freshness.CurrentUntil {
		n.w.bad(Outdated, "node %d serves clients with revision %d, although revision %d was confirmed",
			n.ID, applied, o.owed[0].revision)
		o.owed = nil
	}
}

// pausesDuringChanges pauses each node briefly while another one changes the metadata.
func (r *runner) pausesDuringChanges() bool {
	if r.open("log", core.Majority(3), false, 1, 2, 3) == nil {
		return false
	}
	for i, n := range r.w.Nodes {
		n.Pause()
		r.w.Nodes[(i+1)%len(r.w.Nodes)].changeMetadata(func(error) {})
		r.w.Run(r.w.between(50*core.Millisecond, 300*core.Millisecond))
		n.Resume()
		r.w.Run(core.Second)
	}
	return true
}
