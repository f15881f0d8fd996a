package consumer

import (
	"slices"

	"trine/internal/protocol/kafka/group/assign"
)

// assignmentEpochs contains the member epoch in which each partition of an assign.Set was assigned (KIP-1251), in the
// order of the set's partitions. If a topic is missing, all its partitions count as assigned in the current epoch.
type assignmentEpochs map[[16]byte][]int32

// find returns the assignment epoch of a partition, and reports whether s contains the partition.
func (a assignmentEpochs) find(s assign.Set, topic [16]byte, partition, current int32) (int32, bool) {
	i, found := slices.BinarySearch(s.Of(topic), partition)
	if epochs := a[topic]; found && i < len(epochs) {
		return epochs[i], true
	}
	return max(current, joining), found
}

// ownedSince returns the epoch since which a member has owned a partition, and reports whether it still does.
func (m *Member) ownedSince(topic [16]byte, partition int32) (int32, bool) {
	if epoch, found := m.assignedIn.find(m.Assigned, topic, partition, m.Epoch); found {
		return epoch, true
	}
	return m.revokingIn.find(m.Revoking, topic, partition, m.Epoch)
}

// withoutEpochs returns a copy of a member that has no assignment epochs.
func (m *Member) withoutEpochs() Member {
	copied := *m
	copied.assignedIn, copied.revokingIn = nil, nil
	return copied
}

// inheritEpochs sets the assignment epochs of a member's next state. A partition that the member has revoked and
// receives again starts a new assignment.
func (m *Member) inheritEpochs(previous *Member) {
	m.revokingIn = collectEpochs(m.Revoking, m.Epoch, previous.ownedSince)
	m.assignedIn = collectEpochs(m.Assigned, m.Epoch, func(topic [16]byte, partition int32) (int32, bool) {
		return previous.assignedIn.find(previous.Assigned, topic, partition, previous.Epoch)
	})
}

func collectEpochs(s assign.Set, current int32, previous func([16]byte, int32) (int32, bool)) assignmentEpochs {
	all := assignmentEpochs{}
	for _, t := range s {
		epochs := slices.Repeat([]int32{current}, len(t.Partitions))
		for i, partition := range t.Partitions {
			if epoch, found := previous(t.Topic, partition); found {
				epochs[i] = epoch
			}
		}
		if slices.Min(epochs) < current {
			all[t.Topic] = epochs
		}
	}
	return all
}

// CommitEpoch returns the epoch to pass to CanCommit. A commit can overlap with the heartbeat that raises its member's
// epoch, so an earlier epoch counts as the current one if the member has owned all committed partitions since then.
// partitions is called only for an earlier epoch.
func (g *Group) CommitEpoch(id string, epoch int32, topics Topics, partitions func() map[string][]int32) int32 {
	m := g.Member(id)
	if m == nil || epoch < joining || epoch >= m.Epoch {
		return epoch
	}
	for name, indexes := range partitions() {
		topic, _ := topics.Topic(name) // no member owns a partition of an unknown topic
		for _, index := range indexes {
			if since, owned := m.ownedSince(topic.ID, index); !owned || since > epoch {
				return epoch
			}
		}
	}
	return m.Epoch
}
