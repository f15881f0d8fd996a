package consumer

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group/assign"
)

// MemberState is how far a member has come on its way to its target. The numbers stand in records.
type MemberState int8

// The states of members.
const (
	Stable   MemberState = iota // it has what it had to get in its epoch
	Revoking                    // it must give up partitions before it gets to the next epoch
	Waiting                     // some of its partitions are still others'
)

// Member is one member of a group. It is not changed once a Group has it: change a copy.
type Member struct {
	ID string

	// What it says of itself; "" stands for what it left out.
	Instance    string // its name, if it is a static member
	Rack        string
	Client      string
	Host        string
	Topics      []string // ordered
	Pattern     string   // RE2
	RebalanceMs int32
	Assignor    string
	Classic     *Classic // nil: it uses the consumer protocol

	// Where it stands.
	Epoch    int32
	Last     int32 // the epoch before, in which it may still come if an answer was lost
	State    MemberState
	Assigned assign.Set
	Revoking assign.Set // that it must give up, and may still use

	assignedIn, revokingIn assignmentEpochs // of Assigned and Revoking

	described, placed bool // by a record each
}

// Classic is what a member with the classic protocol says besides.
type Classic struct {
	SessionMs int32
	Protocols []Protocol
}

// Protocol is an assignor that a classic member offers, and what it tells it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Away is the epoch of a static member that has left for a while: its partitions wait for it.
const Away int32 = -2

// Group is what the records of one group say.
type Group struct {
	name        string
	kind        Kind
	epoch       int32
	hash        int64
	targetEpoch int32
	members     map[string]*Member
	targets     map[string]assign.Set
	patterns    map[string]Pattern
	reads       assign.Set // of a share group: whose state is kept

	// What no record has.
	clocks  map[string]*clock
	checked uint64 // the version of the topics that hash stands for; 0: none
	asked   core.Time
	asking  bool // what the patterns match
	told    uint64
}

// New returns a group that no record tells of.
func New(name string, kind Kind) *Group {
	return &Group{name: name, kind: kind, members: map[string]*Member{}, targets: map[string]assign.Set{},
		patterns: map[string]Pattern{}, clocks: map[string]*clock{}}
}

// Name returns its name.
func (g *Group) Name() string { return g.name }

// Kind returns what it is.
func (g *Group) Kind() Kind { return g.kind }

// Epoch returns the group's epoch, and that of its target.
func (g *Group) Epoch() (group, target int32) { return g.epoch, g.targetEpoch }

// Exists reports whether a record tells of the group.
func (g *Group) Exists() bool {
	return g.epoch != 0 || len(g.members) > 0 || len(g.targets) > 0 || len(g.patterns) > 0 || len(g.reads) > 0
}

// Apply takes in a record of the group; nil: what it told of is gone. After compaction records come in any order,
// and without those that they followed. What cannot be read is passed over.
func (g *Group) Apply(k Key, value []byte) {
	switch k.subject {
	case aboutEpoch:
		if value == nil {
			g.epoch, g.hash = 0, 0
		} else if epoch, hash, ok := readEpoch(g.kind, value); ok {
			g.epoch, g.hash = epoch, hash
		}
	case aboutTargetEpoch:
		if value == nil {
			g.targetEpoch = 0
		} else if epoch, ok := readTargetEpoch(value); ok {
			g.targetEpoch = epoch
		}
	case aboutTarget:
		if value == nil {
			delete(g.targets, k.of)
		} else if s, ok := readTarget(value); ok {
			g.targets[k.of] = s
		}
	case aboutReads:
		if value == nil {
			g.reads = nil
		} else if s, ok := readReads(value); ok {
			g.reads = s
		}
	case aboutPattern:
		if value == nil {
			delete(g.patterns, k.of)
		} else if p, ok := readPattern(value); ok {
			g.patterns[k.of] = p
		}
	case aboutMember, aboutState:
		g.applyMember(k, value)
	}
}

func (g *Group) applyMember(k Key, value []byte) {
	m := Member{ID: k.of}
	if old := g.members[k.of]; old != nil {
		m = *old
	}
	switch k.subject {
	case aboutMember:
		var said Member
		if value != nil {
			var ok bool
			if said, ok = readMember(g.kind, value); !ok {
				return
			}
		}
		said.ID, said.described = m.ID, value != nil
		said.place(&m)
		m = said
	case aboutState:
		var at Member
		if value != nil {
			var ok bool
			if at, ok = readState(g.kind, value); !ok {
				return
			}
		}
		at.placed = value != nil
		m.place(&at)
	}
	if !m.described && !m.placed {
		delete(g.members, m.ID)
		return
	}
	g.members[m.ID] = &m
}

// place takes over where another stands.
func (m *Member) place(o *Member) {
	m.Epoch, m.Last, m.State, m.Assigned, m.Revoking, m.placed = o.Epoch, o.Last, o.State, o.Assigned, o.Revoking, o.placed
	m.assignedIn, m.revokingIn = o.assignedIn, o.revokingIn
}

// Member returns a member, or nil.
func (g *Group) Member(id string) *Member {
	if m := g.members[id]; m != nil && m.described {
		return m
	}
	return nil
}

// Members returns all members, by their ids.
func (g *Group) Members() []*Member {
	all := make([]*Member, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		if m := g.members[id]; m.described {
			all = append(all, m)
		}
	}
	return all
}

// Size counts the members.
func (g *Group) Size() (n int) {
	for _, m := range g.members {
		if m.described {
			n++
		}
	}
	return n
}

// Static returns the member with an instance id, or nil.
func (g *Group) Static(instance string) *Member {
	if instance == "" {
		return nil
	}
	for _, m := range g.members {
		if m.described && m.Instance == instance {
			return m
		}
	}
	return nil
}

// Target returns what a member shall have.
func (g *Group) Target(id string) assign.Set { return g.targets[id] }

// State returns the group's state, as Kafka's tools show it.
func (g *Group) State() string {
	state := "Empty"
	for _, m := range g.members {
		switch {
		case !m.described:
		case g.kind == Share:
			return "Stable"
		case g.epoch > g.targetEpoch:
			return "Assigning"
		case m.State != Stable || m.Epoch != g.targetEpoch:
			return "Reconciling"
		default:
			state = "Stable"
		}
	}
	return state
}

// clone returns a copy that can change.
func (g *Group) clone() *Group {
	c := *g
	c.members, c.targets, c.patterns = maps.Clone(g.members), maps.Clone(g.targets), maps.Clone(g.patterns)
	return &c
}
