package txn

import (
	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
)

// Two records need not be committed before anybody is answered, because the next coordinator learns the same by
// sending the markers of the last Prepare record again:
//
//   - Complete, once all markers are there;
//   - Ongoing, for partitions in which the next transaction begins directly behind these markers. Where it has begun,
//     the repeated marker is refused. Where it has not, that marker takes the place of the one that the permission names.
//
// They are appended with the id's next record, so a busy producer waits for one commit per transaction.

// postponeMax is how long these records wait for another one.
const postponeMax = 250 * core.Millisecond

// current returns the status including postponed records.
func (t *transaction) current() *status {
	if n := len(t.postponed); n > 0 {
		return &t.postponed[n-1]
	}
	return &t.status
}

// postpone changes the status now, and its record later.
func (t *transaction) postpone(now core.Now, to status) {
	if len(t.postponed) == 0 {
		t.writeAt = now.Mono + postponeMax
	} else if last := t.current(); last.state == to.state {
		*last = to
		return
	}
	t.postponed = append(t.postponed, to)
}

// chains reports whether the markers of a decided transaction have the producer id and epoch of the next one's
// batches. Only then does a partition refuse them once that has begun.
func (s *status) chains() bool { return s.version >= versionBumps && s.next == noProducer }

// joinBehind answers an Add without a write if each of its partitions has a marker of this coordinator. That answer
// does no harm even if this coordinator was replaced.
func (t *transaction) joinBehind(now core.Now, id uint64, q *Add, out *statemachine.Effects) bool {
	if !q.Behind || q.Version < versionBumps || len(t.postponed) == 0 || !t.chains() {
		return false
	}
	behind := make([]core.Offset, len(q.Partitions))
	for i, p := range q.Partitions {
		var known bool
		if behind[i], known = t.markers[p]; !known {
			return false
		}
	}
	ch := t.current().join(q, now.Wall)
	if ch.code != errcode.None {
		return false
	}
	if ch.write {
		t.postpone(now, ch.to)
	}
	out.Replies = append(out.Replies, statemachine.Reply{ID: id, What: Answer{Producer: -1, Epoch: -1, Behind: behind},
		Unproved: true})
	return true
}
