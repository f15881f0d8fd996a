package sim

import (
	"maps"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// isBackedUp: disks are asked to keep what consumers settle, as while a backup is taken. From then on
// everything that is acknowledged can be read, settled or not, though the queue's leader dies.
func (r *runner) isBackedUp() bool {
	w := r.w
	w.tiny, w.opt.TailBytes = true, 16<<10 // disks let go as soon as they may
	for _, n := range w.Nodes {
		n.Kill("its disk is a small one")
		r.start(n)
	}
	if !w.Until(10*core.Second, r.allMembers) {
		r.fail(Stuck, "no cluster formed again")
		return false
	}
	s := r.open("queue", core.Majority(3), true, 1, 2, 3)
	if s == nil {
		return false
	}
	keep := func(n *Node) {
		n.Ask(&request.KeepSettled{For: 60 * core.Second, Done: func(error) {}})
	}
	for _, n := range w.Nodes {
		keep(n)
	}
	w.Run(100 * core.Millisecond)
	before := maps.Clone(s.acked)
	w.Run(core.Second)
	lead, second, _ := r.leader(s)
	lead.Kill("the leader ends")
	w.Run(1500 * core.Millisecond)
	there, acked := map[string]bool{}, maps.Clone(s.acked) // the read need not see later messages
	for _, v := range s.read(second, false) {
		there[v] = true
	}
	gone := 0
	for v := range acked {
		if !before[v] && !there[v] {
			gone++
		}
	}
	if gone > 0 {
		s.broken(Lost, "%d messages cannot be read that were to be kept", gone)
	}
	r.start(lead)
	return w.Until(10*core.Second, r.allMembers)
}
