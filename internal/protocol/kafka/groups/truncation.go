package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
)

// A partition that loses records begins a new history, and reuses their offsets. A committed offset from an earlier
// history could make its group skip the new records, so it is moved back to the point of truncation.

// correctingOffsets returns a function that passes the response to an OffsetFetch on to done, after it has moved the
// outdated offsets back, and withheld those of replaced topics. Both functions run with the connection's lock held.
func (s *Service) correctingOffsets(r *conn.Request, req *kmsg.OffsetFetchRequest, outdated *[]group.Outdated,
	done func(kmsg.Response)) func(kmsg.Response) {
	return func(resp kmsg.Response) {
		// An earlier coordinator may have known a history that this node does not know yet.
		r.SyncMetadata(len(*outdated) == 0, func(syncErr error) {
			lookups := conn.NewCountdown(func() { done(resp) })
			for _, o := range *outdated {
				t := s.Topics.Get(o.Topic)
				if t != nil && o.TopicID.Differs(t.ID) {
					*o.Offset = -1
					if syncErr != nil {
						resp = Refuse(req, errcode.CoordinatorLoadInProgress)
					}
					continue
				}
				stream := t.Stream(o.Partition)
				epoch := stream.EpochOfHistory(o.History)
				if !stream.TruncatedSince(epoch) || o.HasEpoch && stream.Leader == 0 {
					continue
				}
				lookups.Add(1)
				position.Resolve(s.Node.Core.Log(), stream, core.Offset(*o.Offset), epoch, func(at core.Offset, err error) {
					r.Resume(func() {
						if err == nil {
							*o.Offset = int64(at)
						} else if !o.HasEpoch { // with an epoch, the consumer detects the truncation itself
							resp = Refuse(req, errcode.CoordinatorLoadInProgress)
						}
						lookups.Done()
					})
				})
			}
			lookups.Done()
		})
	}
}

// historyAt implements group.Config.HistoryAt. A consumer of a copied partition may have its epoch from the other cluster.
func (s *Service) historyAt(topic string, partition int32, epoch core.Epoch) (history core.Revision) {
	stream := s.Topics.Get(topic).Stream(partition)
	if !stream.TruncatedSince(epoch) || stream.Role != core.RoleOwn {
		return stream.History().Revision
	}
	for _, t := range stream.Truncations {
		if t.Epoch <= epoch {
			history = t.Revision
		}
	}
	return history
}

// CorrectOffsets moves outdated offsets back in the response that they belong to. It keeps those that it cannot look up.
func (s *Service) CorrectOffsets(outdated []group.Outdated, done func()) {
	s.rewind(outdated, 0, func(any) { done() })
}

// rewind corrects a coordinator's stored offsets from offsets[i] on, one lookup at a time, and passes them to done.
func (s *Service) rewind(offsets group.Rewind, i int, done func(any)) {
	for ; i < len(offsets); i++ {
		o := &offsets[i]
		t := s.Topics.Get(o.Topic)
		if t != nil && o.TopicID.Differs(t.ID) {
			o.TopicID = t.ID
			continue
		}
		stream := t.Stream(o.Partition)
		if epoch := stream.EpochOfHistory(o.History); stream.TruncatedSince(epoch) && stream.Leader != 0 {
			position.Resolve(s.Node.Core.Log(), stream, core.Offset(*o.Offset), epoch, func(at core.Offset, err error) {
				if err == nil {
					*o.Offset, o.History = int64(at), stream.History().Revision
				}
				s.rewind(offsets, i+1, done)
			})
			return
		}
	}
	done(offsets)
}
