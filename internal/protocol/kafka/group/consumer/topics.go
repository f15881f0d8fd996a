package consumer

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"

	"trine/internal/protocol/kafka/group/assign"
)

// Topics is what a group must know of the cluster's topics.
type Topics interface {
	Topic(name string) (assign.Topic, bool)
	Name(id [16]byte) (string, bool)
	Version() uint64 // another one, not 0, whenever topics are created, deleted, or get partitions
}

// Names returns the topics that a member subscribes to, by name or by pattern, whether they exist or not.
func (g *Group) Names(m *Member) []string {
	p := g.patterns[m.Pattern].Topics
	switch {
	case m.Pattern == "" || len(p) == 0:
		return m.Topics
	case len(m.Topics) == 0:
		return p
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(m.Topics, p))))
}

// wanted reports whether a member subscribes to a topic.
func (c *Change) wanted(m *Member) func(topic [16]byte, partition int32) bool {
	names := c.g.Names(m)
	var last [16]byte
	known, yes := false, false
	return func(id [16]byte, p int32) bool {
		if !known || id != last {
			name, exists := c.w.Topics.Name(id)
			last, known = id, true
			if yes = exists; exists {
				_, yes = slices.BinarySearch(names, name)
			}
		}
		return yes
	}
}

// view is the topics that exist of those that a group's members subscribe to, ordered by name.
type view struct {
	names  []string
	topics []assign.Topic
}

func (c *Change) view() (v view) {
	all := map[string]struct{}{}
	var last []string
	for _, m := range c.g.members {
		names := c.g.Names(m)
		if !m.described || len(names) > 0 && len(last) == len(names) && &last[0] == &names[0] {
			continue
		}
		last = names
		for _, n := range names {
			all[n] = struct{}{}
		}
	}
	for _, n := range slices.Sorted(maps.Keys(all)) {
		if t, ok := c.w.Topics.Topic(n); ok {
			v.names, v.topics = append(v.names, n), append(v.topics, t)
		}
	}
	return v
}

// hash stands for the topics: another one means that partitions must be distributed anew.
func (v *view) hash() int64 {
	if len(v.names) == 0 {
		return 0
	}
	h := fnv.New64a()
	for i := range v.names {
		h.Write(binary.BigEndian.AppendUint32(v.topics[i].ID[:], uint32(v.topics[i].Partitions)))
		h.Write([]byte(v.names[i]))
		h.Write([]byte{0})
	}
	return int64(h.Sum64())
}

// indexes returns where a member's topics stand in the view.
func (v *view) indexes(names []string) []int {
	out := make([]int, 0, len(names))
	for i, j := 0, 0; i < len(names) && j < len(v.names); {
		switch {
		case names[i] == v.names[j]:
			out = append(out, j)
			i++
			j++
		case names[i] < v.names[j]:
			i++
		default:
			j++
		}
	}
	return out
}

// Advance raises the group's epoch if changed, or if the topics have changed since, and distributes the
// partitions where the target is older than the group. assignable, if not nil, says which partitions may be
// assigned.
func (c *Change) Advance(changed bool, assignable func(topic [16]byte, partition int32) bool) {
	version := c.w.Topics.Version()
	if changed || c.g.epoch == 0 || version != c.base.checked {
		v := c.view()
		if hash := v.hash(); changed || c.g.epoch == 0 || hash != c.g.hash {
			c.put(aboutEpoch, "", epochValue(c.g.kind, c.g.epoch+1, hash))
		} else {
			c.base.checked = version
		}
	}
	if c.g.epoch > c.g.targetEpoch {
		c.distribute(assignable)
	}
}

// distribute computes the target of the group's epoch.
func (c *Change) distribute(assignable func([16]byte, int32) bool) {
	v := c.view()
	all := c.g.Members()
	members := make([]assign.Member, len(all))
	var last []string
	for i, m := range all {
		names := c.g.Names(m)
		members[i] = assign.Member{ID: m.ID, Instance: m.Instance, Has: c.g.targets[m.ID]}
		if i > 0 && slices.Equal(names, last) {
			members[i].Topics = members[i-1].Topics
		} else {
			members[i].Topics = v.indexes(names)
		}
		last = names
	}
	for i, s := range c.assignor()(v.topics, members) {
		if assignable != nil {
			s = s.Filter(assignable)
		}
		if old, known := c.g.targets[all[i].ID]; !known || !old.Equal(s) {
			c.put(aboutTarget, all[i].ID, targetValue(s))
		}
	}
	c.put(aboutTargetEpoch, "", targetEpochValue(c.g.epoch))
}

// Assignors are the names of the assignors that there are for consumer groups.
var Assignors = []string{assign.NameUniform, assign.NameRange}

// Assignor returns the one of names that most members ask for, or the first.
func (g *Group) Assignor(names []string) string {
	if g.kind == Share {
		return assign.NameSimple
	}
	votes := map[string]int{}
	for _, m := range g.members {
		votes[m.Assignor]++
	}
	best := names[0]
	for _, name := range names[1:] {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

func (c *Change) assignor() assign.Assignor {
	if c.g.kind == Share {
		return assign.Simple
	}
	return assign.ByName(c.g.Assignor(c.w.Assignors))
}
