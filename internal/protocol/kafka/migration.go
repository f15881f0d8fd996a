package kafka

import (
	"context"
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
)

// Migration connects the front end to the links that migrate topics from a Kafka cluster. Only Forward may block.
type Migration interface {
	// Covers reports whether a link has created a topic.
	Covers(topic string) bool
	// Forward sends batches to the clusters that their topics follow, and sets their results.
	Forward(batches []*ForwardedBatch, acks int16, timeoutMs int32)
	// GroupWaits reports whether a group must wait for its final offsets before it joins, or before it fetches or
	// commits offsets of the topics.
	GroupWaits(name string, joins bool, topics []string) bool
}

// SetMigration must be called before the first connection is opened.
func (f *Front) SetMigration(m Migration) { f.migration = m }

// following reports whether a link copies the topic from another cluster.
func (t *topic) following() bool {
	s := t.parts[0].stream.Load()
	return s != nil && s.Role == core.RoleFollowing
}

// awaitsMigration reports whether a request must wait until its group has left the source of a link. A request for
// all offsets of a group does not: it comes from a monitoring tool, which must not make the group move.
func (f *Front) awaitsMigration(name string, q kmsg.Request) bool {
	if f.migration == nil {
		return false
	}
	var topics []string
	add := func(topic string) {
		if f.migration.Covers(topic) {
			topics = append(topics, topic)
		}
	}
	switch q := q.(type) {
	case *kmsg.JoinGroupRequest:
		return f.migration.GroupWaits(name, true, nil)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return q.MemberEpoch == 0 && f.migration.GroupWaits(name, true, nil)
	case *kmsg.OffsetCommitRequest:
		for i := range q.Topics {
			add(q.Topics[i].Topic)
		}
	case *kmsg.TxnOffsetCommitRequest:
		for i := range q.Topics {
			add(q.Topics[i].Topic)
		}
	case *kmsg.OffsetFetchRequest:
		for i := range q.Topics {
			add(q.Topics[i].Topic)
		}
		for i := range q.Groups {
			for j := range q.Groups[i].Topics {
				add(q.Groups[i].Topics[j].Topic)
			}
		}
	}
	return len(topics) > 0 && f.migration.GroupWaits(name, false, topics)
}

// TopicInfo describes a topic to a link.
type TopicInfo struct {
	ID       [16]byte
	Settings map[string]string // that are set on the topic; read-only
	Streams  []*core.Stream    // by partition
}

// Topic returns a topic whose streams this node knows.
func (f *Front) Topic(name string) (info TopicInfo, ok bool) {
	t := f.topics.get(name)
	if t == nil {
		return info, false
	}
	info = TopicInfo{ID: t.id, Settings: t.settings.Written, Streams: make([]*core.Stream, len(t.parts))}
	for i, p := range t.parts {
		if info.Streams[i] = p.stream.Load(); info.Streams[i] == nil {
			return info, false
		}
	}
	return info, true
}

// TopicNames returns the names of all topics except the internal ones.
func (f *Front) TopicNames() (names []string) {
	for _, t := range f.topics.all() {
		if !t.internal() {
			names = append(names, t.name)
		}
	}
	return names
}

// BrokerSettings returns the settings from which topics take their defaults.
func (f *Front) BrokerSettings() *settings.Broker { return f.brokers.Now() }

// NextProducerID returns the lowest producer ID above all that nodes have reserved.
func (f *Front) NextProducerID() int64 {
	d, _ := f.core.Cluster().Get(producersKey)
	next, _ := strconv.ParseInt(string(d.Value), 10, 64)
	return next
}

// PlanFollowingTopic returns the ID of a new topic that follows another cluster, and the changes that create it.
// The topic has at least the default number of replicas.
func (f *Front) PlanFollowingTopic(name string, partitions, replicas int, values map[string]string) (
	id [16]byte, changes []core.Change, err error) {
	p, err := f.planTopic(newTopic{name: name, partitions: partitions, copies: -1, written: values})
	if err != nil {
		return id, nil, err
	}
	id = f.cfg.NewID()
	changes = []core.Change{{Key: topicKey(name), Value: encodeTopic(id, partitions, values), Expect: core.NoRevision},
		sharing.Untaken(interop.Name, name)}
	return id, f.defineFollowing(changes, name, 0, partitions, min(max(replicas, p.copies), copiesMax), &p.settings), nil
}

// PlanFollowingUpdate returns the changes that give a following topic at least the number of partitions, and the
// settings unless they are nil. It returns none if the topic has them already.
func (f *Front) PlanFollowingUpdate(name string, partitions int, values map[string]string) ([]core.Change, error) {
	t := f.topics.get(name)
	if t == nil || !t.following() {
		return nil, nil
	}
	if values == nil {
		values = t.settings.Written
	}
	partitions = max(partitions, len(t.parts))
	if partitions == len(t.parts) && maps.Equal(values, t.settings.Written) {
		return nil, nil
	}
	if partitions > partitionsMax {
		return nil, core.Fail("add partitions", core.Invalid, "a topic cannot have more than %d partitions", partitionsMax)
	}
	s, err := f.brokers.Now().Topic(values)
	first := t.parts[0].stream.Load()
	if err != nil || first == nil {
		return nil, err
	}
	changes := []core.Change{{Key: topicKey(name), Value: encodeTopic(t.id, partitions, values), Expect: t.revision}}
	for _, p := range t.parts {
		if stream := p.stream.Load(); stream != nil && !maps.Equal(values, t.settings.Written) {
			policy := s.Policy(stream.Policy.Copies)
			changes = append(changes, core.Change{Stream: stream.Name, IfID: stream.ID,
				Alter: &core.Alteration{Policy: &policy, Keep: &s.Keep}})
		}
	}
	return f.defineFollowing(changes, name, len(t.parts), partitions, first.Policy.Copies, &s), nil
}

func (f *Front) defineFollowing(changes []core.Change, name string, from, to, replicas int, s *settings.Topic) []core.Change {
	for i := from; i < to; i++ {
		d := f.define(name, int32(i), s, replicas, false, nil)
		d.Role = core.RoleFollowing
		changes = append(changes, core.Change{Define: d})
	}
	return changes
}

// GroupCoordinator returns the node that coordinates a group, or 0. It creates the offsets topic if necessary.
func (f *Front) GroupCoordinator(ctx context.Context, name string) core.NodeID {
	if f.topics.get(offsetsTopic) == nil {
		// A failure leaves the group without a coordinator.
		_ = front.AwaitDone(ctx, func(done func(error)) { f.makeOwnTopic(offsetsTopic, done) })
	}
	if s := f.topics.get(offsetsTopic).coordinatorStream(name); s != nil {
		return s.Leader
	}
	return 0
}

// Following reports whether a topic exists and follows another cluster.
func (f *Front) Following(name string) bool {
	t := f.topics.get(name)
	return t != nil && t.following()
}
