package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front"
	"trine/internal/protocol/kafka/interop"
)

// Migration tells which groups are still on a Kafka cluster from which a link migrates topics. Its methods do not block.
type Migration interface {
	// Covers reports whether a link has created a topic.
	Covers(topic string) bool
	// GroupWaits reports whether a group must wait for its final offsets before it joins, or before it fetches or
	// commits offsets of the topics.
	GroupWaits(name string, joins bool, topics []string) bool
}

// SetMigration must be called before the first request.
func (s *Service) SetMigration(m Migration) { s.migration = m }

// AwaitsMigration reports whether a request must wait until its group has left the source of a link. A request for
// all offsets of a group does not: it comes from a monitoring tool, which must not make the group move.
func (s *Service) AwaitsMigration(name string, req kmsg.Request) bool {
	if s.migration == nil {
		return false
	}
	var covered []string
	add := func(topic string) {
		if s.migration.Covers(topic) {
			covered = append(covered, topic)
		}
	}
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		return s.migration.GroupWaits(name, true, nil)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return req.MemberEpoch == 0 && s.migration.GroupWaits(name, true, nil)
	case *kmsg.OffsetCommitRequest:
		for i := range req.Topics {
			add(req.Topics[i].Topic)
		}
	case *kmsg.TxnOffsetCommitRequest:
		for i := range req.Topics {
			add(req.Topics[i].Topic)
		}
	case *kmsg.OffsetFetchRequest:
		for i := range req.Topics {
			add(req.Topics[i].Topic)
		}
		for i := range req.Groups {
			for j := range req.Groups[i].Topics {
				add(req.Groups[i].Topics[j].Topic)
			}
		}
	}
	return len(covered) > 0 && s.migration.GroupWaits(name, false, covered)
}

// awaitsRestore reports whether a request would tell a group where to start before a restore has set its offsets.
func (s *Service) awaitsRestore(name string, req kmsg.Request) bool {
	switch req.(type) {
	case *kmsg.OffsetFetchRequest, *kmsg.ShareGroupHeartbeatRequest:
		return front.OffsetsPending(s.Node.Cluster(), string(interop.Name), name)
	}
	return false
}
