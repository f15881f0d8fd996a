package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
)

// withResolvedOffsets returns a function that passes the response to an OffsetFetch on to answer, after it has moved the
// outdated offsets back to where their partitions were truncated, and withheld those of replaced topics. Both functions
// run under the connection's lock.
func (c *Conn) withResolvedOffsets(q *kmsg.OffsetFetchRequest, outdated *[]group.Outdated,
	answer func(kmsg.Response)) func(kmsg.Response) {
	return func(response kmsg.Response) {
		// An earlier coordinator may have known a history that this node does not know yet.
		c.certain(len(*outdated) == 0, func(unsure error) {
			lookups := newCountdown(func() { answer(response) })
			for _, o := range *outdated {
				t := c.f.topics.get(o.Topic)
				if t != nil && o.TopicID.Differs(t.id) {
					*o.Offset = -1
					if unsure != nil {
						response = refusal(q, errcode.CoordinatorLoadInProgress)
					}
					continue
				}
				s := t.stream(o.Partition)
				epoch := s.EpochOfHistory(o.History)
				if !s.TruncatedSince(epoch) || o.HasEpoch && s.Leader == 0 {
					continue
				}
				lookups.add(1)
				position.Resolve(c.f.core.Log(), s, core.Offset(*o.Offset), epoch, func(at core.Offset, err error) {
					c.later(func() {
						if err == nil {
							*o.Offset = int64(at)
						} else if !o.HasEpoch {
							response = refusal(q, errcode.CoordinatorLoadInProgress)
						}
						lookups.done()
					})
				})
			}
			lookups.done()
		})
	}
}

// historyAt implements group.Config.HistoryAt. A consumer of a copied partition may have its epoch from the other cluster.
func (f *Front) historyAt(topic string, partition int32, epoch core.Epoch) (history core.Revision) {
	s := f.topics.get(topic).stream(partition)
	if !s.TruncatedSince(epoch) || s.Role != core.RoleOwn {
		return s.History().Revision
	}
	for _, t := range s.Truncations {
		if t.Epoch <= epoch {
			history = t.Revision
		}
	}
	return history
}

// rewind answers a group.Rewind from its element i on, one lookup at a time. unsure is the error that kept this node
// from updating its metadata.
func (f *Front) rewind(q group.Rewind, i int, unsure error, done func(any)) {
	for ; i < len(q) && unsure == nil; i++ {
		o := &q[i]
		t := f.topics.get(o.Topic)
		if t != nil && o.TopicID.Differs(t.id) {
			o.TopicID = t.id
			continue
		}
		s := t.stream(o.Partition)
		if epoch := s.EpochOfHistory(o.History); s.TruncatedSince(epoch) && s.Leader != 0 {
			position.Resolve(f.core.Log(), s, core.Offset(*o.Offset), epoch, func(at core.Offset, err error) {
				if err == nil {
					*o.Offset, o.History = int64(at), s.History().Revision
				}
				f.rewind(q, i+1, nil, done)
			})
			return
		}
	}
	done(q)
}

// groupsRewind tells all groups that a partition has begun a new history, or that a topic was created.
func (f *Front) groupsRewind() {
	for _, c := range f.groups.All() {
		c.Tell(statemachine.Event{What: group.Truncated{}})
	}
}
