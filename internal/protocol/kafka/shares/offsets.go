package shares

import (
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/sharegroup/store"
	"trine/internal/protocol/kafka/topics"
)

// Position is the progress of a share group in a partition.
type Position struct {
	topics.PartitionKey
	Start   core.Offset // the first offset that is not settled; -1 if the group has not begun
	Settled int64       // how many records above Start are settled

	topic *topics.Topic // nil if it does not exist
	code  int16
	epoch core.Epoch
	lag   int64 // -1 if it is unknown
}

func newPosition(name string, t *topics.Topic, index int32) Position {
	return Position{PartitionKey: topics.PartitionKey{Topic: name, Index: index}, topic: t, Start: -1, lag: -1}
}

// DescribeShareGroupOffsets handles DescribeShareGroupOffsets, which returns the start offsets of share groups. A null list
// of topics means all that the group reads. Version 1 adds the lag.
func (s *Service) DescribeShareGroupOffsets(r *conn.Request, req *kmsg.DescribeShareGroupOffsetsRequest) {
	resp := conn.ResponseTo[*kmsg.DescribeShareGroupOffsetsResponse](req)
	resp.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(req.Groups))
	pending := r.ReplyAfter(resp)
	for i, asked := range req.Groups {
		out := &resp.Groups[i]
		out.Default()
		out.GroupID = asked.GroupID
		coordinator := s.Groups.Coordinator(asked.GroupID)
		if coordinator == nil {
			out.ErrorCode = errcode.NotCoordinator
			continue
		}
		pending.Add(1)
		finish := func(positions []Position, code int16) {
			r.Resume(func() {
				if out.ErrorCode = code; code == errcode.None {
					out.Topics = describePositions(positions)
				}
				pending.Done()
			})
		}
		if asked.Topics == nil {
			s.Positions(coordinator, asked.GroupID, finish)
			continue
		}
		var positions []Position
		for _, t := range asked.Topics {
			for _, index := range t.Partitions {
				positions = append(positions, newPosition(t.Topic, s.Topics.Get(t.Topic), index))
			}
		}
		s.Node.Go(func() { s.lookUpAll(asked.GroupID, positions, finish) }) // finish takes the lock that this goroutine holds
	}
	pending.Done()
}

// Positions finds a group's progress in all partitions that it reads. It calls done once, without a lock.
func (s *Service) Positions(coordinator *host.Leader, name string, done func(positions []Position, code int16)) {
	coordinator.Ask(statemachine.Event{Key: name, What: group.ReadBy(name), Early: true}, func(answer any) {
		read, ok := answer.(assign.Set)
		if !ok {
			done(nil, groups.ErrorCode(kmsg.DescribeShareGroupOffsets, answer.(error)))
			return
		}
		var positions []Position
		for _, assigned := range read {
			if t := s.Topics.GetByID(assigned.Topic); t != nil {
				for _, index := range assigned.Partitions {
					positions = append(positions, newPosition(t.Name, t, index))
				}
			}
		}
		s.lookUpAll(name, positions, done)
	})
}

// lookUpAll fills in the positions concurrently. It may call done before it returns.
func (s *Service) lookUpAll(name string, positions []Position, done func([]Position, int16)) {
	var finished atomic.Int32
	finishOne := func() {
		if int(finished.Add(1)) == len(positions)+1 {
			done(positions, errcode.None)
		}
	}
	for i := range positions {
		s.lookUp(name, &positions[i], finishOne)
	}
	finishOne()
}

// lookUp gets the start offset from the state coordinator, and then the end offset from the partition's leader.
func (s *Service) lookUp(name string, p *Position, done func()) {
	if p.topic == nil {
		done()
		return
	}
	q := &store.Question{Op: store.Read, Key: store.Key{Group: name, Topic: p.topic.ID, Partition: p.Index}}
	s.States.askWithRetries(q, func(state store.Answer) {
		switch stream := p.topic.Stream(p.Index); {
		case state.Fault == store.Elsewhere:
			p.code = errcode.CoordinatorNotAvailable
		case state.Fault != store.OK:
		case p.topic.Partition(p.Index) == nil || state.Start == store.NoStart || state.Complete < 0:
			p.Start, p.epoch = state.Start, max(state.Leader, 0)
		case stream == nil:
			p.code = errcode.NotLeaderForPartition
		default:
			p.Start, p.epoch, p.Settled = state.Start, max(state.Leader, 0), state.Complete
			s.Node.Core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindEnd}, func(end core.Found, err error) {
				if p.code = errcode.ForPartition(err); err == nil {
					p.lag = max(0, int64(end.Offset-p.Start)-p.Settled)
				}
				done()
			})
			return
		}
		done()
	})
}

func describePositions(positions []Position) []kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	described := []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{}
	for _, p := range positions {
		i := slices.IndexFunc(described, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool { return t.Topic == p.Topic })
		if i < 0 {
			i = len(described)
			described = append(described, kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: p.Topic})
			if p.topic != nil {
				described[i].TopicID = p.topic.ID
			}
		}
		described[i].Partitions = append(described[i].Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
			Partition: p.Index, StartOffset: int64(p.Start), LeaderEpoch: int32(p.epoch), Lag: p.lag, ErrorCode: p.code})
	}
	return described
}
