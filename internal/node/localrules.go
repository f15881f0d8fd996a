package node

import (
	"trine/internal/core"
	"trine/internal/journal"
	"trine/internal/util/ticks"
)

// SetLocalRules implements front.LocalStore.
func (n *Node) SetLocalRules(id core.StreamID, rules core.LocalRules) {
	if j, ok := n.disk.(*journal.Journal); ok {
		j.SetLocalRules(id, rules)
	}
}

// flushOverdue flushes old writes until the node stops. A flush may begin one tick late. It has its own
// goroutine so that a long compaction delays no flush.
func (n *Node) flushOverdue() {
	j, ok := n.disk.(*journal.Journal)
	if !ok {
		return
	}
	for next := ticks.Next(); ; {
		select {
		case <-n.stop:
			return
		case <-next:
		}
		next = ticks.Next() // before the flush, whose duration must not delay the next check
		if j.FlushOverdue(n.now().Wall) != nil {
			return // the journal has reported its failure, which stops the node
		}
	}
}
