package groups

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

// OffsetCommit handles OffsetCommit, which stores a group's offsets. A partition that does not exist gets its own error.
// Version 6 adds the leader epoch of each offset, and version 9 the members of KIP-848.
func (s *Service) OffsetCommit(r *conn.Request, req *kmsg.OffsetCommitRequest) {
	known := true
	for i := range req.Topics {
		t := s.Topics.Get(req.Topics[i].Topic)
		for j := range req.Topics[i].Partitions {
			known = known && t.Partition(req.Topics[i].Partitions[j].Partition) != nil
		}
	}
	if known {
		s.Relay(r, req.Group, req)
		return
	}
	r.SyncMetadata(false, func(syncErr error) {
		if syncErr != nil {
			r.Reply(acl.Refuse(req, errcode.CoordinatorNotAvailable))
			return
		}
		resp := acl.Refuse(req, errcode.UnknownTopicOrPartition).(*kmsg.OffsetCommitResponse)
		existing := *req
		existing.Topics = nil
		for _, t := range req.Topics {
			t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.OffsetCommitRequestTopicPartition) bool {
				return !s.Topics.HasPartition(t.Topic, p.Partition)
			})
			if len(t.Partitions) > 0 {
				existing.Topics = append(existing.Topics, t)
			}
		}
		s.ask(r, req.Group, &existing, func(part kmsg.Response) {
			copyCommitCodes(resp, part.(*kmsg.OffsetCommitResponse))
			r.Reply(resp)
		})
	})
}

// copyCommitCodes copies the codes of part into resp, which has every partition.
func copyCommitCodes(resp, part *kmsg.OffsetCommitResponse) {
	codes := map[topics.PartitionKey]int16{}
	for _, t := range part.Topics {
		for _, p := range t.Partitions {
			codes[topics.PartitionKey{Topic: t.Topic, Index: p.Partition}] = p.ErrorCode
		}
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if code, ok := codes[topics.PartitionKey{Topic: t.Topic, Index: t.Partitions[i].Partition}]; ok {
				t.Partitions[i].ErrorCode = code
			}
		}
	}
}

// OffsetFetch handles OffsetFetch, which returns a group's committed offsets; truncation.go corrects outdated ones. From
// version 2, a null list of topics means all. From version 7, a client can wait for open transactions, and from version 8
// name several groups.
func (s *Service) OffsetFetch(r *conn.Request, req *kmsg.OffsetFetchRequest) {
	if req.Version < 8 {
		s.Relay(r, req.Group, req)
		return
	}
	resp := conn.ResponseTo[*kmsg.OffsetFetchResponse](req)
	resp.Groups = make([]kmsg.OffsetFetchResponseGroup, len(req.Groups))
	RelayEach(s, r, resp, len(req.Groups), func(i int) (string, kmsg.Request) {
		one := *req
		one.Groups = req.Groups[i : i+1]
		return req.Groups[i].Group, &one
	}, func(i int, part *kmsg.OffsetFetchResponse) { resp.Groups[i] = part.Groups[0] })
}

// OffsetDelete handles OffsetDelete, which deletes a group's offsets in topics to which no member subscribes. A partition
// that does not exist gets its own error.
func (s *Service) OffsetDelete(r *conn.Request, req *kmsg.OffsetDeleteRequest) {
	r.SyncMetadata(false, func(syncErr error) {
		if syncErr != nil {
			r.Reply(Refuse(req, errcode.CoordinatorNotAvailable))
			return
		}
		existing := *req
		existing.Topics = nil
		unknown := map[string][]kmsg.OffsetDeleteResponseTopicPartition{}
		for _, t := range req.Topics {
			t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.OffsetDeleteRequestTopicPartition) bool {
				if s.Topics.HasPartition(t.Topic, p.Partition) {
					return false
				}
				unknown[t.Topic] = append(unknown[t.Topic],
					kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: errcode.UnknownTopicOrPartition})
				return true
			})
			existing.Topics = append(existing.Topics, t)
		}
		s.ask(r, req.Group, &existing, func(answer kmsg.Response) {
			resp := answer.(*kmsg.OffsetDeleteResponse)
			for i := 0; i < len(resp.Topics) && resp.ErrorCode == errcode.None; i++ {
				t := &resp.Topics[i]
				t.Partitions = append(t.Partitions, unknown[t.Topic]...)
				delete(unknown, t.Topic) // the request may name a topic twice
			}
			r.Reply(resp)
		})
	})
}
