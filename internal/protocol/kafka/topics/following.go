package topics

import (
	"maps"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
)

// PlanFollowingTopic returns the ID of a new topic that follows another cluster, and the changes that create it.
// The topic has at least the default number of replicas.
func (m *Manager) PlanFollowingTopic(name string, partitions, replicas int, values map[string]string) (
	id [16]byte, changes []core.Change, err error) {
	c, err := m.Validate(NewTopic{Name: name, Partitions: partitions, Replicas: UseDefault, Configs: values})
	if err != nil {
		return id, nil, err
	}
	c.ID = m.node.NewID()
	changes = []core.Change{c.document(), sharing.Untaken(interop.Name, name)}
	return c.ID, m.defineFollowing(changes, name, 0, partitions, min(max(replicas, c.Replicas), ReplicasMax), &c.settings), nil
}

// PlanFollowingUpdate returns the changes that give a following topic at least the number of partitions, and the
// settings unless they are nil. It returns none if the topic has them already.
func (m *Manager) PlanFollowingUpdate(name string, partitions int, values map[string]string) ([]core.Change, error) {
	t := m.Get(name)
	if t == nil || !t.Following() {
		return nil, nil
	}
	if values == nil {
		values = t.Settings.Written
	}
	partitions = max(partitions, len(t.Partitions))
	if partitions == len(t.Partitions) && maps.Equal(values, t.Settings.Written) {
		return nil, nil
	}
	if partitions > PartitionsMax {
		return nil, core.Fail("add partitions", core.Invalid, "a topic cannot have more than %d partitions", PartitionsMax)
	}
	s, err := m.Defaults().Topic(values)
	first := t.Stream(0)
	if err != nil || first == nil {
		return nil, err
	}
	changes := []core.Change{t.update(partitions, values)}
	for _, p := range t.Partitions {
		if stream := p.Stream.Load(); stream != nil && !maps.Equal(values, t.Settings.Written) {
			policy := s.Policy(stream.Policy.Copies)
			changes = append(changes, core.Change{Stream: stream.Name, IfID: stream.ID,
				Alter: &core.Alteration{Policy: &policy, Keep: &s.Keep}})
		}
	}
	return m.defineFollowing(changes, name, len(t.Partitions), partitions, first.Policy.Copies, &s), nil
}

func (m *Manager) defineFollowing(changes []core.Change, name string, from, to, replicas int, s *settings.Topic) []core.Change {
	for i := from; i < to; i++ {
		d := m.define(name, int32(i), s, replicas, false, nil)
		d.Role = core.RoleFollowing
		changes = append(changes, core.Change{Define: d})
	}
	return changes
}

// Info describes a topic to a link.
type Info struct {
	ID       [16]byte
	Settings map[string]string // that are set on the topic; read-only
	Streams  []*core.Stream    // by partition
}

// Info returns a topic whose streams this node knows.
func (r *Registry) Info(name string) (info Info, ok bool) {
	t := r.Get(name)
	if t == nil {
		return info, false
	}
	info = Info{ID: t.ID, Settings: t.Settings.Written, Streams: make([]*core.Stream, len(t.Partitions))}
	for i, p := range t.Partitions {
		if info.Streams[i] = p.Stream.Load(); info.Streams[i] == nil {
			return info, false
		}
	}
	return info, true
}

// Names returns the names of all topics except the internal ones.
func (r *Registry) Names() (names []string) {
	for _, t := range r.All() {
		if !t.Internal() {
			names = append(names, t.Name)
		}
	}
	return names
}

// Following reports whether a topic exists and follows another cluster.
func (r *Registry) Following(name string) bool { return r.Get(name).Following() }
