package sim

import (
	"errors"
	"syscall"

	"trine/internal/core"
)

// clean tends the disk once a second, where the world's disks are tiny.
func (n *Node) clean() {
	run := n.run
	if !n.w.tiny {
		return
	}
	n.w.After(core.Second, func() {
		if n.run != run {
			return
		}
		err := n.runCleaner()
		n.checkJournal(nil)
		n.tended(err)
		if n.run == run {
			n.clean()
		}
	})
}

// tended takes what came of tending the disk. After a failed flush the process ends.
func (n *Node) tended(err error) {
	switch k := core.KindOf(err); {
	case k == core.OK, k == core.Full:
	case errors.Is(err, syscall.EIO):
		n.stopped = err
		n.Kill("it stopped: " + err.Error())
		n.w.stopped(n)
	default:
		n.w.bad(Stuck, "node %d: %v", n.ID, err)
	}
}

// rest gives the last write its witness, once nothing followed it for a while.
func (n *Node) rest() {
	run := n.run
	n.restAt = n.w.now + restAfter
	if !n.w.tiny {
		return
	}
	n.w.After(restAfter, func() {
		if n.run == run && n.w.now >= n.restAt && !n.lanes[core.FlushEach].busy {
			n.tended(n.j.RecordFlush())
		}
	})
}

const restAfter = 10 * core.Millisecond
