package transactions

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/protocol/kafka/txn/driver"
)

// offsetCommit is a TxnOffsetCommit request in progress. The connection's lock guards it.
type offsetCommit struct {
	*conn.Request
	service *Service
	req     kmsg.TxnOffsetCommitRequest   // without the partitions that do not exist
	resp    *kmsg.TxnOffsetCommitResponse // with all partitions
	joins   int                           // how often the transaction's coordinator has been asked
}

// TxnOffsetCommit handles TxnOffsetCommit, which stores offsets that take effect when their transaction commits. The group's
// coordinator serves it, and first asks the transaction's coordinator if the transaction is new to it.
//
// Version 3 adds the member and its generation, and version 4 TRANSACTION_ABORTABLE. From version 5, the producer sends no
// AddOffsetsToTxn before it.
func (s *Service) TxnOffsetCommit(r *conn.Request, req *kmsg.TxnOffsetCommitRequest) {
	known := true
	for _, t := range req.Topics {
		for i := range t.Partitions {
			known = known && s.Topics.HasPartition(t.Topic, t.Partitions[i].Partition)
		}
	}
	r.SyncMetadata(known, func(syncErr error) {
		c := &offsetCommit{Request: r, service: s, req: *req,
			resp: acl.Refuse(req, errcode.UnknownTopicOrPartition).(*kmsg.TxnOffsetCommitResponse)}
		c.req.Topics = nil
		for _, t := range req.Topics {
			t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.TxnOffsetCommitRequestTopicPartition) bool {
				return syncErr == nil && !s.Topics.HasPartition(t.Topic, p.Partition)
			})
			if len(t.Partitions) > 0 {
				c.req.Topics = append(c.req.Topics, t)
			}
		}
		switch {
		case req.Group == "":
			c.fail(errcode.InvalidGroupID)
		case syncErr != nil:
			c.fail(errcode.CoordinatorNotAvailable)
		case len(c.req.Topics) == 0:
			r.Reply(c.resp)
		default:
			c.store(core.TxnAppend{Marker: -1, Strict: req.Version >= 5})
		}
	})
}

// store sends the offsets to the group's coordinator.
func (c *offsetCommit) store(as core.TxnAppend) {
	coordinator := c.service.Groups.Coordinator(c.req.Group)
	if coordinator == nil {
		c.fail(errcode.NotCoordinator)
		return
	}
	if c.service.Groups.AwaitsMigration(c.req.Group, &c.req) {
		c.fail(errcode.CoordinatorLoadInProgress)
		return
	}
	question := group.Request{Request: &c.req, Append: as}
	coordinator.Ask(question.Event(c.req.Group), func(answer any) {
		c.Resume(func() {
			switch answer := answer.(type) {
			case *kmsg.TxnOffsetCommitResponse:
				c.finish(answer)
			case error:
				notBegun, ok := errors.AsType[*statemachine.NotBegun](answer)
				core.Assert(ok, "unexpected error from group coordinator: %v", answer)
				c.join(core.TxnAppend{Begin: true, Marker: notBegun.Marker, Strict: as.Strict})
			}
		})
	})
}

// join has the transaction's coordinator confirm that the group's partition belongs to the transaction, and stores the
// offsets again. That fails again if a marker has arrived in the meantime.
func (c *offsetCommit) join(as core.TxnAppend) {
	offsets := c.service.Topics.Get(topics.ConsumerOffsets)
	if c.joins++; c.joins > driver.JoinRoundsMax || offsets == nil {
		c.fail(errcode.CoordinatorNotAvailable)
		return
	}
	command := &txn.Add{Producer: c.req.ProducerID, Epoch: c.req.ProducerEpoch, Behind: c.joins == 1,
		Partitions: groupPartition(offsets, c.req.Group)}
	if as.Strict {
		command.Version = 2
	}
	c.service.Driver.Join(c.req.TransactionalID, command, func(a txn.Answer) {
		c.Resume(func() {
			switch code := a.Of(0); code {
			case errcode.None:
				if a.Behind != nil {
					as.Marker = a.Behind[0]
				}
				c.store(as)
			case errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.NotCoordinator:
				c.fail(errcode.CoordinatorLoadInProgress) // the client must not look for another group coordinator
			case errcode.TransactionAbortable:
				if c.Version < 4 {
					code = errcode.InvalidTxnState
				}
				c.fail(code)
			default:
				c.fail(errcode.ForFenced(code, false))
			}
		})
	})
}

// fail replies with a code for all partitions that exist.
func (c *offsetCommit) fail(code int16) {
	c.finish(acl.Refuse(&c.req, code).(*kmsg.TxnOffsetCommitResponse))
}

// finish replies with the codes in part.
func (c *offsetCommit) finish(part *kmsg.TxnOffsetCommitResponse) {
	codes := map[topics.PartitionKey]int16{}
	for _, t := range part.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == errcode.CoordinatorLoadInProgress && c.Version < 2 {
				p.ErrorCode = errcode.CoordinatorNotAvailable // those clients do not expect the other code
			}
			codes[topics.PartitionKey{Topic: t.Topic, Index: p.Partition}] = p.ErrorCode
		}
	}
	for _, t := range c.resp.Topics {
		for i := range t.Partitions {
			if code, ok := codes[topics.PartitionKey{Topic: t.Topic, Index: t.Partitions[i].Partition}]; ok {
				t.Partitions[i].ErrorCode = code
			}
		}
	}
	c.Reply(c.resp)
}
