package transactions

import (
	"errors"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/producers"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/protocol/kafka/txn/driver"
)

// Config has the dependencies and settings of a Service.
type Config struct {
	Node   *env.Node
	Topics *topics.Manager
	Groups *groups.Service
	Work   front.Work // the node's; may be nil

	Rules        txn.Config
	HangingAfter core.Time // after which a partition asks the coordinator whether it knows an open transaction
}

// Service runs the transaction coordinators of one node. It is safe for concurrent use.
type Service struct {
	Config
	Driver *driver.Desk
	IDs    *producers.IDs
}

// New returns a service. Its coordinators start when PartitionChanged reports their partitions.
func New(cfg Config) *Service {
	s, node := &Service{Config: cfg, IDs: producers.NewIDs(cfg.Node.Cluster())}, cfg.Node
	s.Driver = driver.New(driver.Config{Core: node.Core, Txn: cfg.Rules, HangingAfter: cfg.HangingAfter,
		Partitions: func() int32 {
			if t := s.Topics.Get(topics.TransactionState); t != nil {
				return int32(len(t.Partitions))
			}
			return 0
		},
		Find: func(p txn.Partition) (*core.Stream, bool) {
			t := s.Topics.Get(p.Topic)
			return t.Stream(p.Index), t.Partition(p.Index) != nil
		},
		State:    func(index int32) *core.Stream { return s.Topics.Get(topics.TransactionState).Stream(index) },
		Verifies: func() bool { return s.Topics.Defaults().Bool(settings.VerifyPartitions) },
		Name:     s.partitionOf, Groups: s.writeGroupMarker, Draw: s.IDs.Take,
		Now: node.Now, Later: node.Later, Work: cfg.Work, Logger: node.Log})
	node.Cluster().Watch(interop.InactiveKey, func(documents []core.Document) {
		for _, d := range documents {
			s.IDs.Discard() // this cluster may have reserved them before it became a standby
			s.Driver.Pause(d.Value != nil)
		}
	})
	return s
}

// Start begins to accept markers from other nodes. The topics must have been loaded: a coordinator that learns that a
// topic is unknown completes its transaction without that partition.
func (s *Service) Start() {
	s.Node.Core.OnAsk(topics.StreamPrefix, s.Driver.Answer)
	s.Node.Core.OnAsk("", s.Driver.AnswerShared)
	s.Driver.Watch()
}

// PartitionChanged starts or stops the coordinator of a partition of the state topic.
func (s *Service) PartitionChanged(c topics.PartitionChange) {
	if c.Topic == topics.TransactionState {
		s.Driver.Led(c.Index, c.Current())
	}
}

// partitionOf returns the partition of a stream, which may belong to another protocol's topic.
func (s *Service) partitionOf(stream *core.Stream) (p txn.Partition, found bool) {
	for _, t := range s.Topics.All() {
		for _, candidate := range t.Partitions {
			if own := candidate.Stream.Load(); own != nil && own.ID == stream.ID {
				return txn.Partition{Topic: t.Name, Index: candidate.Index}, true
			}
		}
	}
	return p, false
}

// writeGroupMarker has a group coordinator commit or abort the offsets of a transaction. It reports false, and does not call
// done, for a partition of another topic.
func (s *Service) writeGroupMarker(p txn.Partition, m *driver.Marker, done func(txn.Marked)) bool {
	if p.Topic != topics.ConsumerOffsets {
		return false
	}
	coordinator := s.Groups.CoordinatorOfPartition(p.Index)
	if coordinator == nil {
		s.Node.Go(func() { done(txn.Marked{Code: errcode.NotLeaderForPartition, Last: -1}) })
		return true
	}
	ending := &group.Ending{Producer: m.Producer, Epoch: m.Epoch, As: m.Kind(), Coordinator: m.Coordinator, Append: m.Append,
		Decided: m.Decided}
	coordinator.Ask(statemachine.Event{What: ending}, func(answer any) {
		if written, ok := answer.(*statemachine.Span); ok {
			done(driver.MarkedBy(written.At, nil))
			return
		}
		err, _ := answer.(error)
		lastMarker := core.Offset(-1)
		if notBegun, ok := errors.AsType[*statemachine.NotBegun](err); ok {
			lastMarker = notBegun.Marker
		}
		done(driver.MarkedBy(lastMarker, err))
	})
	return true
}

// ask sends a command to the coordinator of a transactional ID. It calls done once, with the connection's lock held.
func (s *Service) ask(r *conn.Request, id string, command any, done func(txn.Answer)) {
	if !s.Driver.Ask(id, command, func(answer any) { r.Resume(func() { done(answer.(txn.Answer)) }) }) {
		done(txn.Answer{Code: errcode.NotCoordinator, Producer: -1, Epoch: -1})
	}
}
