package consumer

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group/assign"
)

// World is what a group must know besides its records.
type World struct {
	Now       core.Now
	Topics    Topics
	Assignors []string // see Check
	Settings
}

// Settings are those of one group.
type Settings struct {
	SessionMs   int32 // how long a member may be silent
	HeartbeatMs int32 // how often it shall not be
	SizeMax     int   // members; 0: any number
}

// Change is what an event makes of a group: records that must be committed together.
type Change struct {
	Records []core.Record

	base *Group
	g    *Group // as it will be: base until there is a record
	w    *World
}

// Begin begins a Change.
func (g *Group) Begin(w *World) *Change { return &Change{base: g, g: g, w: w} }

// Group returns the group as it will be with the records so far. It must not be changed.
func (c *Change) Group() *Group { return c.g }

// Undo forgets what was written so far.
func (c *Change) Undo() { c.g, c.Records = c.base, nil }

// put writes a record, and has the group as it will be take it in; without a value the subject is gone.
func (c *Change) put(s subject, of string, value []byte) {
	if c.g == c.base {
		c.g = c.base.clone()
	}
	k := Key{Kind: c.g.kind, Group: c.g.name, subject: s, of: of}
	c.Records = append(c.Records, core.Record{Stamp: c.w.Now.Wall, Key: k.bytes(), Value: value})
	c.g.Apply(k, value)
}

// Enter returns a copy of a member, or a new one with epoch 0, for Update.
func (c *Change) Enter(id string) *Member {
	if m := c.g.Member(id); m != nil {
		copied := *m
		return &copied
	}
	return &Member{ID: id}
}

// Update writes what a member says of itself, if that is new, and reports whether it subscribes to other topics.
// It does not look at patterns.
func (c *Change) Update(m *Member) (subscribed bool) {
	old := c.g.Member(m.ID)
	if old != nil && old.says(m) {
		return false
	}
	c.put(aboutMember, m.ID, memberValue(c.g.kind, m))
	return old == nil && len(m.Topics) > 0 || old != nil && !slices.Equal(old.Topics, m.Topics)
}

// says reports whether two members say the same of themselves.
func (m *Member) says(o *Member) bool {
	return m.Instance == o.Instance && m.Rack == o.Rack && m.Client == o.Client && m.Host == o.Host &&
		slices.Equal(m.Topics, o.Topics) && m.Pattern == o.Pattern && m.RebalanceMs == o.RebalanceMs &&
		m.Assignor == o.Assignor && m.Classic.equal(o.Classic)
}

func (c *Classic) equal(o *Classic) bool {
	if c == nil || o == nil {
		return c == o
	}
	return c.SessionMs == o.SessionMs && slices.EqualFunc(c.Protocols, o.Protocols, func(a, b Protocol) bool {
		return a.Name == b.Name && string(a.Metadata) == string(b.Metadata)
	})
}

// forget writes that a member is gone.
func (c *Change) forget(id string) {
	c.put(aboutState, id, nil)
	c.put(aboutTarget, id, nil)
	c.put(aboutMember, id, nil)
}

// Remove takes members out and raises the group's epoch. The next heartbeat of a member distributes the partitions.
func (c *Change) Remove(ids ...string) {
	for _, id := range ids {
		c.forget(id)
	}
	c.dropPatterns()
	v := c.view()
	c.put(aboutEpoch, "", epochValue(c.g.kind, c.g.epoch+1, v.hash()))
}

// dropPatterns forgets what patterns match that no member uses any more.
func (c *Change) dropPatterns() {
	for _, p := range c.g.unusedPatterns() {
		c.put(aboutPattern, p, nil)
	}
}

// Erase writes that nothing of the group is left.
func (c *Change) Erase() {
	g := c.g.clone()
	for _, m := range sorted(g.members) {
		c.put(aboutState, m, nil)
	}
	for _, m := range sorted(g.targets) {
		c.put(aboutTarget, m, nil)
	}
	c.put(aboutTargetEpoch, "", nil)
	for _, m := range sorted(g.members) {
		c.put(aboutMember, m, nil)
	}
	for _, p := range sorted(g.patterns) {
		c.put(aboutPattern, p, nil)
	}
	if len(g.reads) > 0 {
		c.put(aboutReads, "", nil)
	}
	c.put(aboutEpoch, "", nil)
}

// Reconcile brings a member nearer to its target, and returns it as it will be. owned are the partitions that it
// says it has; nil: it does not say. changed: it subscribes to other topics than before.
func (c *Change) Reconcile(id string, owned *assign.Set, changed bool) *Member {
	m := c.g.Member(id)
	if next := c.next(m, owned, changed); !m.placed || !m.stands(next) {
		state := next.withoutEpochs()
		state.inheritEpochs(m)
		c.put(aboutState, id, stateValue(c.g.kind, &state))
	}
	return c.g.Member(id)
}

func (m *Member) stands(o *Member) bool {
	return m.Epoch == o.Epoch && m.Last == o.Last && m.State == o.State && m.Assigned.Equal(o.Assigned) &&
		m.Revoking.Equal(o.Revoking)
}

// next decides where a member stands next.
func (c *Change) next(m *Member, owned *assign.Set, changed bool) *Member {
	owns := func(s assign.Set) bool { return len(s) > 0 && (owned == nil || len(owned.And(s)) > 0) }
	wanted := c.wanted(m)
	settled := m.State == Stable && m.Epoch == c.g.targetEpoch
	if c.g.kind == Consumer && (settled || m.State == Revoking && owns(m.Revoking)) {
		kept := m.Assigned.Filter(wanted)
		if !changed || len(kept) == len(m.Assigned) && kept.Equal(m.Assigned) {
			return m
		}
		// It must not read on what it no longer subscribes to, also if the target has not changed yet.
		next := *m
		if gone := m.Revoking.Or(m.Assigned.Without(kept)); owns(gone) {
			next.State, next.Revoking, next.Last = Revoking, gone, m.Epoch
		}
		next.Assigned = kept
		return &next
	}
	target := c.g.targets[m.ID].Filter(wanted)
	next := *m
	next.Revoking, next.Assigned = nil, m.Assigned.And(target)
	if c.g.kind == Share {
		next.Assigned = target
	} else if gone := m.Assigned.Without(target); owns(gone) {
		// In its last epoch it still had these: nothing that it sent then counts any more.
		next.State, next.Revoking, next.Last = Revoking, gone, m.Epoch
		return &next
	}
	missing := target.Without(next.Assigned)
	free := c.free(m.ID, missing)
	next.Assigned = next.Assigned.Or(free)
	if next.State = Stable; free.Len() < missing.Len() {
		next.State = Waiting
	}
	if next.Epoch != c.g.targetEpoch {
		next.Last, next.Epoch = m.Epoch, c.g.targetEpoch
	}
	return &next
}

// free returns the partitions that no other member has or has still to give up.
func (c *Change) free(self string, s assign.Set) (out assign.Set) {
	for i := range s {
		wanted := s[i].Partitions
		taken := make([]bool, len(wanted))
		mark := func(ps []int32) {
			for _, p := range ps {
				if at, ok := slices.BinarySearch(wanted, p); ok {
					taken[at] = true
				}
			}
		}
		for id, m := range c.g.members {
			if id != self && m.described {
				mark(m.Assigned.Of(s[i].Topic))
				mark(m.Revoking.Of(s[i].Topic))
			}
		}
		var free []int32
		for at, p := range wanted {
			if !taken[at] {
				free = append(free, p)
			}
		}
		if len(free) > 0 {
			out = append(out, assign.TopicPartitions{Topic: s[i].Topic, Partitions: free})
		}
	}
	return out
}
