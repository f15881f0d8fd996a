package topics

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/settings"
)

// The prefixes of the topics' documents, and of their partitions' streams.
const (
	DocumentPrefix = "kafka/topic/"
	StreamPrefix   = "kafka/"
)

// The internal topics, in which the coordinators store their state.
const (
	ConsumerOffsets  = "__consumer_offsets"
	TransactionState = "__transaction_state"
	ShareGroupState  = "__share_group_state"
)

// The limits of a topic.
const (
	PartitionsMax = 10_000
	ReplicasMax   = 7
)

// ReadOnlyReason explains why a topic refuses writes. Its argument is the topic's name.
const ReadOnlyReason = "Topic '%s' is read-only in this cluster because a link copies it from another cluster, or is switching over; see trine link status."

// IsInternal reports whether a name is that of an internal topic.
func IsInternal(name string) bool {
	return name == ConsumerOffsets || name == ShareGroupState || name == TransactionState
}

// DocumentKey returns the key of a topic's document.
func DocumentKey(name string) string { return DocumentPrefix + name }

// StreamName returns the name of a partition's stream.
func StreamName(topic string, index int32) string {
	return StreamPrefix + topic + "/" + strconv.Itoa(int(index))
}

// SplitStreamName is the inverse of StreamName.
func SplitStreamName(stream string) (topic string, index int32, ok bool) {
	stream, ok = strings.CutPrefix(stream, StreamPrefix)
	if !ok {
		return "", 0, false
	}
	topic, number, ok := strings.Cut(stream, "/")
	n, err := strconv.ParseUint(number, 10, 31)
	return topic, int32(n), ok && err == nil && int(n) < PartitionsMax
}

// PartitionKey identifies a partition in maps.
type PartitionKey struct {
	Topic string
	Index int32
}

// Topic is one revision of a topic.
type Topic struct {
	Name       string
	ID         [16]byte
	Revision   core.Revision
	Settings   settings.Topic
	Partitions []*Partition
	Shared     *sharing.View // set if another protocol owns the topic
}

// Partition is one partition of a topic.
type Partition struct {
	Index  int32
	Stream atomic.Pointer[core.Stream] // nil until this node knows it
}

// Partition returns a partition, or nil. t may be nil.
func (t *Topic) Partition(index int32) *Partition {
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[index]
}

// HasUnflushedPartition reports whether a partition acknowledges writes without a flush.
func (t *Topic) HasUnflushedPartition() bool {
	return slices.ContainsFunc(t.Partitions, func(p *Partition) bool {
		s := p.Stream.Load()
		return s != nil && s.Policy.Flush == core.FlushLazy
	})
}

// Stream returns a partition's stream, or nil if this node does not know the partition or its stream. t may be nil.
func (t *Topic) Stream(index int32) *core.Stream {
	if p := t.Partition(index); p != nil {
		return p.Stream.Load()
	}
	return nil
}

// StreamOrCode is like Stream, but also returns the error code for a missing stream. syncErr is the error that has kept
// this node from updating its metadata.
func (t *Topic) StreamOrCode(index int32, syncErr error) (*core.Stream, int16) {
	if s := t.Stream(index); s != nil {
		return s, errcode.None
	}
	if t.Partition(index) == nil && syncErr == nil {
		return nil, errcode.UnknownTopicOrPartition
	}
	return nil, errcode.NotLeaderForPartition
}

// CoordinatorPartition returns the partition of an internal topic whose leader coordinates a group or transactional ID.
func (t *Topic) CoordinatorPartition(key string) int32 {
	return group.Partition(key, len(t.Partitions))
}

// CoordinatorStream returns the stream of CoordinatorPartition, or nil if it is unknown. t may be nil.
func (t *Topic) CoordinatorStream(key string) *core.Stream {
	if t == nil {
		return nil
	}
	return t.Stream(t.CoordinatorPartition(key))
}

// Indexes returns the indexes of all partitions.
func (t *Topic) Indexes() []int32 {
	indexes := make([]int32, len(t.Partitions))
	for i := range indexes {
		indexes[i] = int32(i)
	}
	return indexes
}

// NameOr returns the topic's name, or the given one if t is nil.
func (t *Topic) NameOr(name string) string {
	if t == nil {
		return name
	}
	return t.Name
}

// Internal reports whether t is an internal topic.
func (t *Topic) Internal() bool { return IsInternal(t.Name) }

// Following reports whether a link copies the topic from another cluster.
func (t *Topic) Following() bool {
	s := t.Stream(0)
	return s != nil && s.Role == core.RoleFollowing
}

// ReadOnly reports whether a link has made the topic read-only. t may be nil.
func (t *Topic) ReadOnly() bool {
	return t != nil && slices.ContainsFunc(t.Partitions, func(p *Partition) bool {
		s := p.Stream.Load()
		return s != nil && s.Role != core.RoleOwn
	})
}

// CheckMutable returns an error if clients may not change or delete the topic.
func (t *Topic) CheckMutable() error {
	switch {
	case t.Internal():
		return errcode.Errorf(errcode.InvalidTopicException, "Topic '%s' is internal and cannot be modified or deleted.", t.Name)
	case t.Shared != nil:
		return errcode.Errorf(errcode.PolicyViolation, "%s", t.Shared.Refusal())
	case t.ReadOnly():
		return errcode.Errorf(errcode.PolicyViolation, ReadOnlyReason, t.Name)
	}
	return nil
}

// LeaderHint returns the leader to name in a NOT_LEADER_OR_FOLLOWER response of the node self, or 0. It prefers the one in
// err to the one in s. Both may be nil.
func LeaderHint(self core.NodeID, err error, s *core.Stream) (core.NodeID, core.Epoch) {
	if e, ok := err.(*core.Error); ok && e.Kind == core.NotLeader && e.Leader != 0 && e.Epoch != 0 {
		return e.Leader, e.Epoch
	}
	if s == nil || s.Leader == self {
		return 0, 0
	}
	return s.Leader, s.Epoch
}

// HasReplicaOn reports whether a node has a replica of a partition.
func HasReplicaOn(s *core.Stream, node core.NodeID) bool {
	return slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == node })
}
