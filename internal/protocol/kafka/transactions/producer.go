package transactions

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/service/auth"
)

// InitProducerID handles InitProducerId. An idempotent producer gets a new ID from any node. A transactional one asks its
// coordinator, which aborts an open transaction, and fences earlier instances by raising the epoch.
//
// From version 3, a producer can send its current ID and epoch to recover from an error. Version 4 adds PRODUCER_FENCED.
func (s *Service) InitProducerID(r *conn.Request, req *kmsg.InitProducerIDRequest) {
	resp := conn.ResponseTo[*kmsg.InitProducerIDResponse](req)
	respond := func(code int16, id int64, epoch int16) {
		resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = errcode.ForFenced(code, req.Version >= 4), id, epoch
		r.Reply(resp)
	}
	switch {
	case req.TransactionalID == nil:
		allocated := func(id int64, err error) {
			if err != nil {
				respond(errcode.CoordinatorLoadInProgress, -1, -1) // clients retry
				return
			}
			respond(errcode.None, id, 0)
		}
		if id, ok := s.IDs.Take(func(id int64, err error) { r.Resume(func() { allocated(id, err) }) }); ok {
			allocated(id, nil)
		}
	case (req.ProducerID == -1) != (req.ProducerEpoch == -1):
		respond(errcode.InvalidRequest, -1, -1)
	default:
		ambiguous, _ := interop.AmbiguousProducerIDs(s.Node.Cluster().Get) // copied topics refuse these
		command := &txn.Init{TimeoutMs: req.TransactionTimeoutMillis, Producer: req.ProducerID, Epoch: req.ProducerEpoch, ReplaceBelow: ambiguous}
		s.ask(r, *req.TransactionalID, command, func(a txn.Answer) { respond(a.Code, a.Producer, a.Epoch) })
	}
}

// AddPartitionsToTxn handles AddPartitionsToTxn, which a producer sends before its first write to a partition in a
// transaction. One unknown or unauthorized partition fails them all. Version 2 adds PRODUCER_FENCED. From version 4, the
// request comes from a broker, and can verify several transactions.
func (s *Service) AddPartitionsToTxn(r *conn.Request, req *kmsg.AddPartitionsToTxnRequest) {
	if req.Version >= 4 {
		s.Driver.AddPartitions(req, func(resp *kmsg.AddPartitionsToTxnResponse) { r.Resume(func() { r.Reply(resp) }) })
		return
	}
	command, known := &txn.Add{Producer: req.ProducerID, Epoch: req.ProducerEpoch}, true
	for _, t := range req.Topics {
		for _, index := range t.Partitions {
			command.Partitions = append(command.Partitions, txn.Partition{Topic: t.Topic, Index: index})
			known = known && s.Topics.HasPartition(t.Topic, index)
		}
	}
	r.SyncMetadata(known, func(syncErr error) {
		resp := acl.Refuse(req, errcode.None).(*kmsg.AddPartitionsToTxnResponse) // it lists all partitions
		respond := func(code int16) {
			for _, t := range resp.Topics {
				for i := range t.Partitions {
					t.Partitions[i].ErrorCode = cmp.Or(t.Partitions[i].ErrorCode, code)
				}
			}
			r.Reply(resp)
		}
		valid := true
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				p.ErrorCode = s.checkPartition(r, t.Topic, p.Partition, syncErr)
				valid = valid && p.ErrorCode == errcode.None
			}
		}
		if !valid {
			respond(errcode.OperationNotAttempted)
			return
		}
		s.ask(r, req.TransactionalID, command, func(a txn.Answer) { respond(errcode.ForFenced(a.Code, req.Version >= 2)) })
	})
}

// checkPartition returns the error code for a partition that the client cannot add to a transaction.
func (s *Service) checkPartition(r *conn.Request, topic string, index int32, syncErr error) int16 {
	switch {
	case topics.IsInternal(topic):
		return errcode.TopicAuthorizationFailed
	case r.Client().DeniedTopic(auth.Write, topic):
		r.NoteDenied(report.Need(auth.Write, auth.Queue, topic))
		return errcode.TopicAuthorizationFailed
	case s.Topics.HasPartition(topic, index):
		return errcode.None
	case syncErr != nil:
		return errcode.CoordinatorNotAvailable
	}
	return errcode.UnknownTopicOrPartition
}

// AddOffsetsToTxn handles AddOffsetsToTxn, which adds a group's partition of the offsets topic to a transaction. Version 2
// adds PRODUCER_FENCED.
func (s *Service) AddOffsetsToTxn(r *conn.Request, req *kmsg.AddOffsetsToTxnRequest) {
	resp := conn.ResponseTo[*kmsg.AddOffsetsToTxnResponse](req)
	s.Topics.EnsureInternal(r, topics.ConsumerOffsets, func(offsets *topics.Topic) {
		if offsets == nil {
			resp.ErrorCode = errcode.CoordinatorNotAvailable
			r.Reply(resp)
			return
		}
		command := &txn.Add{Producer: req.ProducerID, Epoch: req.ProducerEpoch, Partitions: groupPartition(offsets, req.Group)}
		s.ask(r, req.TransactionalID, command, func(a txn.Answer) {
			resp.ErrorCode = errcode.ForFenced(a.Code, req.Version >= 2)
			r.Reply(resp)
		})
	})
}

// groupPartition returns a list with a group's partition of the offsets topic.
func groupPartition(offsets *topics.Topic, name string) []txn.Partition {
	return []txn.Partition{{Topic: offsets.Name, Index: offsets.CoordinatorPartition(name)}}
}

// EndTxn handles EndTxn, which commits or aborts a transaction. Version 2 adds PRODUCER_FENCED. From version 5, each
// transaction has its own epoch, and the response has the next one (KIP-890).
func (s *Service) EndTxn(r *conn.Request, req *kmsg.EndTxnRequest) {
	command := &txn.End{Producer: req.ProducerID, Epoch: req.ProducerEpoch, Commit: req.Commit}
	if req.Version >= 5 {
		command.Version = 2
	}
	s.ask(r, req.TransactionalID, command, func(a txn.Answer) {
		resp := conn.ResponseTo[*kmsg.EndTxnResponse](req)
		resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = errcode.ForFenced(a.Code, req.Version >= 2), a.Producer, a.Epoch
		r.Reply(resp)
	})
}
