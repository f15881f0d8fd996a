package shard

import (
	"trine/internal/core"
	"trine/internal/core/queue"
)

// A queue with one copy is applied as its entries are appended, so that consumers of this node
// get a message without waiting for the disk:
//
//	append ──▶ apply ──▶ queue decides ──▶ consumers of this node
//	   └─────▶ flush ──▶ held ───────────▶ confirms, consumers of other nodes, readers,
//	                                       dead letters, answers to settlements
//
// All that outlives this run of the node waits for the flush. After a crash the log may be
// shorter, and its offsets are given to other messages. What this node's consumers had ended
// with them; what another node's consumer had would settle the wrong message.

// appliesEarly reports whether entries of c are applied before they hold.
func (c *copyOf) appliesEarly() bool {
	return c.q != nil && c.leads && !c.raft && !c.pausing && c.sealing == nil && !c.def.Changing &&
		len(c.def.Members) == 1 && c.def.Policy.Commit == core.CommitLeader
}

// eager reports whether the leader of a stream may deliver messages that a crash of its node takes
// back. Who entered them enters them again then. While the kind of a stream changes, this node may
// be the last to know.
func (s *Shard) eager(id core.StreamID) bool {
	v := s.views[id]
	return v != nil && v.Queue != nil && (v.Changing || v.Policy.Commit == core.CommitLeader)
}

// repeated has a queue's leader take that messages which were just appended may have been delivered
// by an earlier one, whose log lacked them after a crash.
func (c *copyOf) repeated(from, to core.Offset) {
	if c.lender == nil || c.lender.suspended { // it becomes ready first
		c.again = append(c.again, core.OffsetRange{From: from, To: to})
		return
	}
	c.q.Again(from, to)
}

// patient reports whether a write may wait a moment for others: nobody waits for it alone, and this
// node's consumers do not wait for the disk.
func (c *copyOf) patient(w *core.Write) bool {
	if c.urgent || w.Install != nil || w.Cut != 0 {
		return false
	}
	if c.raft && c.q == nil { // while it leads, nothing but the committed index changes in its state
		return c.leads && c.def != nil && len(c.def.Members) == 1
	}
	return c.appliesEarly() && w.State == nil && (c.lender == nil || !c.lender.late.far)
}

// held gives the last applied entry that a crash of this node cannot take back.
func (c *copyOf) held() core.Index { return min(c.done, c.rep.Status().Committed) }

// readable gives the offset below which readers may see records.
func (c *copyOf) readable() core.Offset {
	if held := c.held(); held < c.done {
		return c.rep.Tail().After(held)
	}
	return c.next
}

// late is what a queue decided and others must not hear before it holds.
type late struct {
	out  []handing
	here bool // some of it is for this node's consumers
	far  bool // the queue has or had consumers of other nodes, who wait for the disk

	// The ceiling on disk, the newest one, and the entry with which that holds. A message above
	// the one on disk would not be flagged as delivered before, after a crash.
	ceiling core.Offset
	raised  core.Offset
	raising core.Index
}

// ceil follows the queue's ceiling to the disk.
func (l *late) ceil(q *queue.Queue, done, held core.Index) {
	if at := q.Ceiling(); at != l.raised {
		l.raised, l.raising = at, done
	}
	if l.raising <= held {
		l.ceiling = l.raised
	}
}

// keeps takes h if it may not leave yet. What goes to this node's consumers stays in order, and
// so does all else.
func (l *late) keeps(h *handing, self core.Incarnation, held core.Index) bool {
	if h.after <= held && len(l.out) == 0 {
		return false
	}
	here := h.goesTo() == self
	l.far = l.far || !here && h.what == handLend
	if here && !l.here && (h.what != handLend || h.lend.Offset < l.ceiling) {
		return false
	}
	l.here = l.here || here
	l.out = append(l.out, *h)
	return true
}

// goesTo gives the run of the node whose consumer is to hear of it; 0: it is a forward.
func (h *handing) goesTo() core.Incarnation {
	switch h.what {
	case handLend:
		return h.lend.Consumer.Incarnation
	case handDrained:
		return h.drained.Consumer.Incarnation
	case handActivation:
		return h.activation.Consumer.Incarnation
	case handEnded:
		return h.ended.Consumer.Incarnation
	}
	return 0
}

// releaseLate hands out what was kept back and may leave by now: what holds, and what is for this
// node's consumers once the ceiling on disk is above it.
func (s *Shard) releaseLate(c *copyOf, held core.Index) {
	l := &c.lender.late
	if len(l.out) == 0 || l.out[0].after > held && !l.here {
		return
	}
	all := l.out
	l.out, l.here = all[:0], false
	for i := range all {
		h := &all[i]
		here := h.goesTo() == s.cfg.Self.Incarnation
		may := h.after <= held || here && !l.here && (h.what != handLend || h.lend.Offset < l.ceiling)
		if may && s.release(c, h) {
			continue
		}
		l.here = l.here || here
		l.out = append(l.out, *h)
	}
	clear(all[len(l.out):])
}
