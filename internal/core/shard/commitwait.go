package shard

import "trine/internal/core"

// commitWait is a request other than an append that a leader answers once it has committed an index.
type commitWait struct {
	op    string
	index core.Index
	zoned bool // replicas in Policy.MinZones zones must also have the index
	done  func(*core.Error)
}

func (c *copyOf) reached(w *commitWait) bool {
	return w.index <= c.held() && (!w.zoned || w.index <= c.rep.Status().Zoned)
}

// whenCommitted calls w.done when the leader c has committed w.index, or with Unknown if that takes too long or c
// stops leading.
func (s *Shard) whenCommitted(c *copyOf, w commitWait) {
	if c.reached(&w) {
		w.done(nil)
		return
	}
	done := w.done
	w.done = func(err *core.Error) {
		if first := done; first != nil {
			done = nil
			first(err)
		}
	}
	c.commitWaits = append(c.commitWaits, w)
	s.timers.Add(s.now.Mono+errandWait, func() {
		if done != nil {
			w.done(&core.Error{Op: w.op, Name: s.nameOf(c), Kind: core.Unknown, Detail: "the leader did not commit it in time"})
		}
	})
}

// answerCommitWaits answers the requests whose index is committed.
func (c *copyOf) answerCommitWaits() {
	keep := c.commitWaits[:0]
	for _, w := range c.commitWaits {
		if c.reached(&w) {
			w.done(nil)
		} else {
			keep = append(keep, w)
		}
	}
	clear(c.commitWaits[len(keep):])
	c.commitWaits = keep
}

// failCommitWaits answers all waiting requests when c stops leading.
func (s *Shard) failCommitWaits(c *copyOf) {
	waits := c.commitWaits
	c.commitWaits = nil
	for _, w := range waits {
		w.done(&core.Error{Op: w.op, Name: s.nameOf(c), Kind: core.Unknown,
			Detail: "leadership was lost before the write was committed"})
	}
}
