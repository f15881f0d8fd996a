package txn

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

// ending is how far the markers of a decided transaction have come.
type ending struct {
	left    []Partition               // their markers are not known to be there
	marking bool                      // they are being written
	markers map[Partition]core.Offset // those that this coordinator wrote
	loaded  bool                      // an earlier coordinator decided it, and may have let the next one begin
	begun   []Partition               // where it did
}

// mark asks for the markers that are missing.
func (c *Coordinator) mark(id string, t *transaction, out *statemachine.Effects) {
	t.marking = true
	asked := t.left
	out.Ask(statemachine.Ask{Key: id, What: Markers{Producer: t.producer, Epoch: t.epoch,
		Commit: t.state == PrepareCommit, Version: t.version, Partitions: asked, Decided: t.updated},
		Then: func(now core.Now, answer any, out *statemachine.Effects) {
			if t := c.ids[id]; t != nil && t.marking {
				results, _ := answer.([]Marked)
				t.marked(now, id, asked, results, out)
				c.settle(now, id, out)
			}
		}})
}

// marked takes in what became of markers.
func (t *transaction) marked(now core.Now, id string, asked []Partition, results []Marked, out *statemachine.Effects) {
	t.marking, t.left = false, nil
	if t.markers == nil {
		t.markers = make(map[Partition]core.Offset, len(asked))
	}
	for i, p := range asked {
		switch {
		case i >= len(results) || !done(results[i].Code):
			t.left = append(t.left, p)
		case results[i].Code == errcode.None:
			if at := results[i].Last; at >= 0 {
				t.markers[p] = at
			}
		case results[i].Code == errcode.InvalidProducerEpoch && t.loaded && t.chains():
			t.begun = append(t.begun, p)
		default:
			out.Note("skipping transaction marker that the partition no longer needs", "id", id, "topic", p.Topic,
				"partition", p.Index, "code", results[i].Code)
		}
	}
	if len(t.begun) > 0 && t.pause == againMost {
		// That the next transaction has begun proves that this one is complete. It must be able to end, or time out,
		// while partitions are down: so it includes them.
		t.begun, t.left = append(t.begun, t.left...), nil
	}
	if t.pause == 0 && slices.ContainsFunc(results, func(m Marked) bool { return m.Code == errcode.ConcurrentTransactions }) {
		t.pause = againFirst // once without waiting: the refusal told where the last marker is
	} else if len(t.left) > 0 {
		t.later(now)
	}
}

// done reports whether a marker with this result needs no retry: it was written, the partition was deleted, the
// producer has a newer epoch there, or another coordinator has ended the transaction.
func done(code int16) bool {
	return code == errcode.None || code == errcode.UnknownTopicOrPartition ||
		code == errcode.InvalidProducerEpoch || code == errcode.TransactionCoordinatorFenced
}

// complete ends a transaction whose markers are all there, and lets the partitions join that wait for that.
func (c *Coordinator) complete(now core.Now, id string, t *transaction, out *statemachine.Effects) {
	t.postpone(now, t.completed(now.Wall))
	if len(t.begun) > 0 {
		found := &Add{Producer: t.producer, Epoch: t.epoch, Version: t.version, Partitions: t.begun}
		t.postpone(now, t.current().join(found, now.Wall).to)
	}
	waiting := t.waiting[:0]
	for _, w := range t.waiting {
		if !t.joinBehind(now, w.id, w.q, out) {
			waiting = append(waiting, w)
		}
	}
	t.waiting = nil
	if len(waiting) == 0 && !t.loaded {
		c.settle(now, id, out)
		return
	}
	to, changed := *t.current(), false
	var replies []statemachine.Reply
	for _, w := range waiting {
		ch := to.join(w.q, now.Wall)
		if ch.write {
			to, changed = ch.to, true
		}
		replies = append(replies, statemachine.Reply{ID: w.id, What: coded(ch.code)})
	}
	if changed {
		c.write(now, id, []status{to}, replies, out)
	} else {
		c.write(now, id, nil, replies, out)
	}
}
