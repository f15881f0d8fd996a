package coordinator

import (
	"fmt"

	"trine/internal/core"
)

// MembersMax limits the members of all groups on one node.
const MembersMax = 10_000

// Group identifies a single active consumer group.
type Group struct {
	Stream core.StreamID
	Name   string

	// Partition is the stream's index in its super stream, or 0. If the members are numbered from oldest to newest,
	// the active one is Partition modulo their number. If members disagree about Partition, the oldest one decides.
	Partition int
}

type memberState uint8

const (
	waiting memberState = iota
	active
	deactivating // told to stop, but has not confirmed that yet
)

// Member is one subscription in a Group.
type Member struct {
	c         *Coordinator
	g         *group
	id        string
	partition int
	notify    func(active bool)
	state     memberState
}

// Join adds a member to a group.
//
// notify is called with true when the member becomes active, and with false when it must stop delivering. The calls
// alternate, and one may still arrive after Leave. After false, call Deactivated.
func (c *Coordinator) Join(to Group, notify func(active bool)) (*Member, error) {
	const op = "join consumer group"
	if err := core.CheckTrackedName(op, to.Name); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.members >= MembersMax {
		return nil, core.Fail(op, core.Full, "this node already has %d single active consumers", MembersMax)
	}
	if c.groups == nil {
		c.groups, c.changed, c.failed = map[string]*group{}, map[*group]bool{}, map[*group]bool{}
		c.core.Cluster().Watch(keyPrefix, c.observe)
	}
	if c.members++; c.members == 1 {
		c.verification.extend() // the member cannot become active without a change of the metadata
	}
	c.lastID++
	g := c.group(groupKey(to))
	m := &Member{c: c, g: g, id: fmt.Sprintf("%s%016x", c.idPrefix(), c.lastID), partition: max(to.Partition, 0), notify: notify}
	g.stream, g.local[m.id] = to.Stream, m
	c.schedule(g)
	return m, nil
}

// idPrefix returns the beginning of the IDs of this process's members.
func (c *Coordinator) idPrefix() string {
	self := c.core.Self()
	return fmt.Sprintf("%d.%x.", self.Node, uint64(self.Incarnation))
}

// Deactivated reports that the client has confirmed its deactivation, or has taken too long. Another member can then
// become active, as soon as the offsets that were passed to StoreOffset before are stored.
func (m *Member) Deactivated() {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	if m.state == deactivating && m.g.local[m.id] == m {
		m.state = waiting
		m.c.schedule(m.g)
	}
}

// Leave removes the member from its group. The member must have stopped delivering.
func (m *Member) Leave() {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	if m.g.local[m.id] == m {
		delete(m.g.local, m.id)
		m.c.members--
		m.c.schedule(m.g)
	}
}
