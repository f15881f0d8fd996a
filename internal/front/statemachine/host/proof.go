package host

import (
	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// wakeWait is how long replies wait while the stream has no leader. A quiet stream that wakes has none for a moment,
// and a refusal would make clients look for another coordinator.
const wakeWait = 500 * core.Millisecond

// proof keeps a leader that was replaced, and does not know it, from answering out of its memory. A reply leaves
// only if this node still led after the question came. A write that was sent later and is committed proves that;
// without one, the core is asked.
type proof struct {
	through uint64 // it is proved for questions up to this id
	asking  bool
	waiting []unproved
}

// unproved is a reply that waits for the proof.
type unproved struct {
	statemachine.Reply
	call
}

// reply answers a question, now or once it is proved that this node leads.
func (c *Leader) reply(r statemachine.Reply, q call) {
	c.mu.Lock()
	proved := r.Unproved || r.ID <= c.proof.through
	if !proved {
		c.proof.waiting = append(c.proof.waiting, unproved{r, q})
		c.prove()
	}
	c.mu.Unlock()
	if proved {
		q.answer(r.What)
	}
}

// prove asks the core for all replies that wait, unless it is being asked. Lock held.
func (c *Leader) prove() {
	if c.proof.asking || len(c.proof.waiting) == 0 {
		return
	}
	replies := c.proof.waiting
	c.proof.asking, c.proof.waiting = true, nil
	c.findEpoch(replies, c.cfg.Now().Mono+wakeWait)
}

// findEpoch asks the core in which epoch this node leads, and releases the replies. It retries until the deadline
// while the stream has no leader.
func (c *Leader) findEpoch(replies []unproved, deadline core.Time) {
	find := core.Find{Stream: c.stream, Kind: core.FindEnd, Here: true}
	c.cfg.Log().Find(find, func(found core.Found, err error) {
		if now := c.cfg.Now().Mono; core.KindOf(err) == core.NoLeader && now < deadline {
			c.cfg.Later(now+retry, func() { c.findEpoch(replies, deadline) })
			return
		}
		c.cfg.Later(0, func() { c.release(replies, found.Epoch, err) })
	})
}

// release sends replies if this node leads in an epoch that continues this leadership, and refusals if not.
func (c *Leader) release(replies []unproved, epoch core.Epoch, err error) {
	c.mu.Lock()
	leads := err == nil && epoch <= c.epoch+1 // see resume
	c.proof.asking = false
	c.prove()
	c.mu.Unlock()
	for _, r := range replies {
		if !leads {
			r.What = c.cfg.Refuse(r.question, ErrElsewhere)
		}
		r.answer(r.What)
	}
}
