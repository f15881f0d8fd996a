package groups

import (
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
)

// Config has the dependencies and settings of a Service.
type Config struct {
	Node     *env.Node
	Topics   *topics.Registry
	Rules    group.Config         // the broker's settings for groups
	Settings *settings.GroupStore // those of individual groups

	// ApplyShareStates creates, resets or deletes the states of a share group, and returns a code for each partition.
	ApplyShareStates func(group.States, func(codes []int16))
}

// Service runs the group coordinators of one node. It is safe for concurrent use.
type Service struct {
	Config
	hosts     *host.Hosts
	migration Migration // may be nil
	// synced has, for each partition of the offsets topic, the last *host.Leader after whose start this node has
	// synchronized its metadata.
	synced sync.Map
}

// New returns a service. Its coordinators start when PartitionChanged reports their partitions.
func New(cfg Config) *Service {
	s := &Service{Config: cfg}
	node := cfg.Node
	s.hosts = host.New(host.Config{Name: "groups", Log: func() front.Log { return node.Core.Log() }, Self: node.ID,
		Machine: s.newCoordinator, Refuse: refuseQuestion, Ask: s.answerCoordinator, Now: node.Now, Later: node.Later, Logger: node.Log})
	return s
}

// Close stops the coordinators, and waits for them.
func (s *Service) Close() { s.hosts.Close() }

func (s *Service) newCoordinator(int32) statemachine.Machine {
	rules := s.Rules
	rules.Topics, rules.Told = topicView{s.Topics}, s.Settings.Told
	rules.History = func(topic string, partition int32) core.Revision {
		return s.Topics.Get(topic).Stream(partition).History().Revision
	}
	rules.HistoryAt = s.historyAt
	return group.New(rules)
}

// answerCoordinator does for a coordinator what needs other topics or nodes.
func (s *Service) answerCoordinator(_ int32, _ core.Epoch, question any, done func(any)) {
	switch q := question.(type) {
	case group.States:
		s.ApplyShareStates(q, func(codes []int16) { done(codes) })
	case group.CheckRange:
		s.checkRange(q, done)
	case group.Rewind:
		s.Node.Cluster().SyncFor(0, func(err error) {
			if err != nil {
				done(q)
				return
			}
			s.rewind(q, 0, done)
		})
	default:
		s.Node.Go(func() { done(s.matchPatterns(q.(group.Resolve))) })
	}
}

// refuseQuestion returns the answer to a question that a coordinator could not complete. The caller of a transactional
// commit handles core.NotBegun itself.
func refuseQuestion(question any, cause error) any {
	q, isRequest := question.(group.Request)
	if !isRequest || core.KindOf(cause) == core.NotBegun {
		return cause
	}
	return Refuse(q.Request, ErrorCode(kmsg.Key(q.Request.Key()), cause))
}

// ErrorCode returns the code for a request that a coordinator could not complete.
func ErrorCode(key kmsg.Key, cause error) int16 {
	switch {
	case errors.Is(cause, host.ErrLoading):
		return errcode.CoordinatorLoadInProgress
	case errors.Is(cause, host.ErrElsewhere):
		return errcode.NotCoordinator
	case key == kmsg.TxnOffsetCommit && producerFenced(cause):
		return errcode.InvalidProducerEpoch
	case key == kmsg.TxnOffsetCommit, key == kmsg.OffsetCommit:
		return group.CommitCode(cause)
	}
	return group.Code(cause)
}

// producerFenced reports whether a write was refused because its producer has a newer epoch. An error about the
// leader's epoch carries that epoch.
func producerFenced(err error) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Kind == core.Fenced && e.Epoch == 0
}

// Coordinator returns a group's coordinator, or nil if it is not on this node.
func (s *Service) Coordinator(name string) *host.Leader {
	t := s.Topics.Get(topics.ConsumerOffsets)
	if t == nil {
		return nil
	}
	return s.hosts.Get(t.CoordinatorPartition(name))
}

// CoordinatorOfPartition is like Coordinator, for a partition of the offsets topic.
func (s *Service) CoordinatorOfPartition(index int32) *host.Leader { return s.hosts.Get(index) }

// Coordinators returns all coordinators on this node.
func (s *Service) Coordinators() []*host.Leader { return s.hosts.All() }

// ReadStored loads a partition of the offsets topic without its coordinator, and calls visit with the result.
func (s *Service) ReadStored(ctx context.Context, index int32, stream *core.Stream, visit func(*group.Coordinator)) error {
	return s.hosts.Observe(ctx, index, stream, func(m statemachine.Machine) { visit(m.(*group.Coordinator)) })
}

// Ask sends a request about a group to a coordinator. It calls done once, without a lock.
func Ask(coordinator *host.Leader, name string, req group.Request, done func(kmsg.Response)) {
	coordinator.Ask(req.Event(name), func(answer any) { done(answer.(kmsg.Response)) })
}

// PartitionChanged starts or stops the coordinator of a partition of the offsets topic. After the truncation of any
// partition, it has the groups check their offsets.
func (s *Service) PartitionChanged(c topics.PartitionChange) {
	if c.Topic == topics.ConsumerOffsets {
		s.hosts.Led(c.Index, c.Current())
		s.dropCopiedMembers(c.Index, c.Stream)
	}
	if c.Topic != "" && !c.Deleted && c.Previous.History() != c.Stream.History() {
		s.CheckOffsets()
	}
}

// CheckOffsets has the groups correct the offsets that are beyond a truncation, or in an earlier topic with the same name.
func (s *Service) CheckOffsets() { s.tellAll(statemachine.Event{What: group.Truncated{}}) }

// TopicDeleted has the groups delete their offsets in a topic.
func (s *Service) TopicDeleted(name string) {
	s.tellAll(statemachine.Event{What: group.TopicGone(name), Early: true})
}

func (s *Service) tellAll(e statemachine.Event) {
	for _, coordinator := range s.hosts.All() {
		coordinator.Tell(e)
	}
}

// dropCopiedMembers empties the groups of a coordinator that starts during a promotion. Members that were lost with
// the primary's site would otherwise keep their partitions until their sessions expire. The others join again.
func (s *Service) dropCopiedMembers(index int32, stream *core.Stream) {
	if t := stream.Takeover; t == nil || !t.Redeliver || t.Revision != stream.RoleRevision {
		return
	}
	if _, inactive := s.Node.Cluster().Get(interop.InactiveKey); inactive {
		if coordinator := s.hosts.Get(index); coordinator != nil {
			coordinator.Tell(statemachine.Event{What: group.EndSessions{}, Early: true})
		}
	}
}
