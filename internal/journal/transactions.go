package journal

import (
	"errors"

	"trine/internal/core"
	"trine/internal/core/record"
	memory "trine/internal/core/stream"
)

// opened says up to where no transaction of a stream is open, at one of its checkpoints.
type opened struct {
	cp     core.Index
	stable core.Offset
}

const openedMost = 1024 // streams whose transactions the cleaner keeps in mind

// transactions reads how those of the stream stand, and gives up the parts that an open one may still
// change. One may be open for long: until there is another checkpoint, that is not read again.
func (c *compaction) transactions(index core.Index, at place) error {
	j := c.j
	if o, known := j.opened[c.s.id]; known && o.cp == index {
		if c.below(o.stable); !c.due() {
			return nil
		}
	}
	cp, err := j.readCheckpoint(c.s.id, at)
	if err == nil {
		c.ends, err = memory.EndsOf(cp)
	}
	var d *Damage
	if errors.As(err, &d) {
		c.parts = nil
		j.found(c.s.id, d)
		return nil
	}
	if err != nil {
		return err
	}
	if c.below(c.ends.Stable); !c.due() {
		if len(j.opened) >= openedMost {
			clear(j.opened)
		}
		j.opened[c.s.id] = opened{index, c.ends.Stable}
	}
	c.left = map[int64]bool{}
	return nil
}

// below leaves the parts that end at an offset or before.
func (c *compaction) below(o core.Offset) {
	for i := range c.parts {
		if c.parts[i].next > o {
			c.parts = c.parts[:i]
			return
		}
	}
}

// aborted reports whether a batch is of a transaction that was rolled back.
func (c *compaction) aborted(b *record.Header, at core.Offset) bool {
	return b.Transactional() && c.ends.Aborted(b.Producer, at)
}

// marker gives what is left of the end of a transaction. Readers need it for as long as the stream has
// records of the transaction, or calls it aborted: else they would take its producer's next one for aborted.
// Those who have read its records meet it until the time for which deletions are kept has passed, too.
func (c *compaction) marker(b *record.Header, at core.Offset, data []byte) ([]byte, error) {
	left := c.left[b.Producer]
	delete(c.left, b.Producer)
	horizon, seen := b.Horizon()
	switch {
	case left || c.ends.Aborted(b.Producer, at):
		return data, nil
	case seen && c.passed(horizon):
		return nil, nil
	case seen:
		return data, nil
	}
	return c.coder.SetHorizon(data, c.newHorizon(), record.UnpackedMax)
}

// cleanedTo gives the offset below which compaction has left no record of an aborted transaction.
func (j *Journal) cleanedTo(id core.StreamID) (o core.Offset) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.streams[id]
	if s == nil {
		return 0
	}
	for i := range s.parts {
		if p := &s.parts[i]; p.last > s.cleaned {
			return p.base
		}
		o = s.parts[i].next
	}
	return o
}
