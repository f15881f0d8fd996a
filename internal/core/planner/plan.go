package planner

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
)

// Input is what the planner has to know in addition to the metadata.
type Input struct {
	Census *Census // complete, or nil

	Living func(core.NodeID) bool // a node answers
	Stores func(core.NodeID) bool // it answers, and its disk takes writes
	Roomy  func(core.NodeID) bool // its disk has room
	Absent func(core.NodeID) bool // a dead node was away for so long that another shall vote
	Leader func(core.StreamID) core.NodeID
	Most   int  // streams whose copies move at a time
	Even   bool // balance, too

	Penalized func(core.NodeID) bool      // a running node should not be given leaderships
	Cut       func(a, b core.NodeID) bool // one of two running nodes cannot reach the other

	Now     core.Stamp
	DownFor func(core.NodeID) core.Time // how much of the repair delay has elapsed for a node
	// RecentlyReviewed spares the planner another examination of every replica of a pending or blocked repair.
	RecentlyReviewed bool
	// Replaceable reports whether a front end listed a node in Stream.At without being told to, so that automatic
	// repair may choose another one. It may be nil.
	Replaceable func(*core.Stream, core.NodeID) bool

	// Usage has the reports of the nodes that have answered. If it is nil, sizes are not considered.
	Usage     map[core.NodeID]*core.DiskUsage
	UsageAt   core.Revision                 // of the metadata when the nodes were asked
	MovingFor func(core.StreamID) core.Time // since a stream's move began; required with Usage
}

type planner struct {
	View
	Input
	nodes          map[core.NodeID]*core.NodeInfo
	nodeIDs        []core.NodeID              // sorted
	returned       []core.NodeID              // see View.Unbalanced
	copies, firsts map[core.NodeID]int        // with what is planned
	topics         core.Spreads               // likewise
	takeovers      map[[2]core.NodeID]int     // what the planned moves add to node.successors, by leader and successor
	zones          int                        // that can store messages
	hosted         map[core.NodeID][]hosted   // cache of streamsOn
	zoneBits       map[core.NodeID]zoneSet    // cache of zoneOf
	unanswered     map[core.NodeID]string     // see core.Unanswered.Streams
	penalties      bool                       // some node has one, or is in unanswered
	spaces         map[core.NodeID]*nodeSpace // cache of spaceOn, with what is planned
	unbalanced     core.RepairObstacle        // see blockRebalancing
	unplaced       core.RepairObstacle        // the requested replicas that do not fit
	moves          []core.Relocation
	admissions     []core.Admission
	waits          bool // some copies are not in sync yet
	reserved       bool // see reserveInProgress
}

// Plan returns the next steps, and reports whether there are any.
func Plan(v View, in Input) (core.Arrangement, bool) {
	p := newPlanner(v, in)
	a := core.Arrangement{Voters: p.voters()}
	uneven, _ := v.Unbalanced()
	if uneven || slices.ContainsFunc(v.Nodes(), func(n core.NodeInfo) bool { return n.Draining }) {
		p.reserveInProgress()
	}
	p.cancelMoves()
	p.withdrawReplicas()
	draining := false
	for _, id := range p.nodeIDs {
		if p.nodes[id].Draining {
			p.drain(id)
			draining = draining || p.takesAnother(id)
		}
	}
	a.Repairs = p.repairNodes()
	p.admitReplicas()
	if uneven && in.Even && !draining && len(p.moves)+len(p.admissions) == 0 && !p.exhausted() {
		p.repairZones()
		p.balance()
		a.Even = len(p.moves) == 0 && !p.waits && len(v.Moving()) == 0 && a.Voters == nil
		a.Rebalancing = p.rebalancingRecord()
	}
	a.Moves, a.Admissions, a.Waiting = p.moves, p.admissions, p.waitingRecord()
	return a, a.Voters != nil || len(a.Moves)+len(a.Admissions)+len(a.Repairs) > 0 || a.Even || a.Rebalancing != nil || a.Waiting != nil
}

func newPlanner(v View, in Input) *planner {
	p := planner{View: v, Input: in, nodes: map[core.NodeID]*core.NodeInfo{}, copies: map[core.NodeID]int{},
		firsts: map[core.NodeID]int{}, topics: core.Spreads{}, takeovers: map[[2]core.NodeID]int{}, zones: v.Zones(),
		hosted: map[core.NodeID][]hosted{}, spaces: map[core.NodeID]*nodeSpace{}, unanswered: map[core.NodeID]string{}}
	_, p.returned = v.Unbalanced()
	for nodes, i := v.Nodes(), 0; i < len(nodes); i++ {
		n := &nodes[i]
		p.nodes[n.Node], p.nodeIDs = n, append(p.nodeIDs, n.Node)
		p.copies[n.Node], p.firsts[n.Node] = v.CountOn(n.Disk), v.PreferredLeaderships(n.Node)
		if v.Stream(core.CatalogStream).MemberOn(n.Node) >= 0 {
			p.copies[n.Node]-- // every node has the metadata
		}
	}
	for _, d := range v.Documents(core.UnansweredPrefix) {
		if u := core.DecodeUnanswered(d.Value); u.Streams != "" {
			p.unanswered[u.Node] = u.Streams
		}
	}
	p.penalties = len(p.unanswered) > 0 || slices.ContainsFunc(p.nodeIDs, in.Penalized)
	for _, id := range v.Moving() {
		st := v.Stream(id)
		for _, m := range st.Members {
			if id != core.CatalogStream && !slices.Contains(st.To, m.Node) {
				p.copies[m.Node]-- // it is about to be dropped
			}
		}
	}
	return &p
}

// spreadOf returns the spread of a stream's topic, including what is planned.
func (p *planner) spreadOf(st *core.Stream) core.Spread { return p.topics.Of(&st.Definition, p.View) }

// usable says whether a node can be given a copy now.
func (p *planner) usable(id core.NodeID) bool { return p.Takes(id) && p.Living(id) && p.Roomy(id) }

// takesAnother says whether copies on a drained node are on their way.
func (p *planner) takesAnother(id core.NodeID) bool {
	return slices.ContainsFunc(p.Moving(), func(s core.StreamID) bool {
		return p.Stream(s).MemberOn(id) >= 0 && !p.awaitsAbsent(p.Stream(s))
	})
}

// reserveInProgress deducts the moves in progress from Input.Most, once per plan.
func (p *planner) reserveInProgress() {
	if !p.reserved {
		p.Most, p.reserved = p.Most-p.inProgress(), true
	}
}

// inProgress counts the streams that use up Input.Most. A move that only adds a replica to a Raft
// group ends at once, so such a group counts until the replica has caught up.
func (p *planner) inProgress() (n int) {
	for _, id := range p.StreamIDs() {
		st := p.Stream(id)
		moves := st.To != nil && !p.AwaitsAdmission(st.ID)
		if moves && !p.awaitsAbsent(st) || (moves || st.Policy.Raft()) && p.catchesUp(st) {
			n++
		}
	}
	return n
}

// awaitsAbsent reports whether a stream's move cannot end until an absent node returns or is removed.
func (p *planner) awaitsAbsent(st *core.Stream) bool {
	return slices.ContainsFunc(st.Members, func(m core.Member) bool {
		return !m.InSync && slices.Contains(st.To, m.Node) && p.Absent(m.Node)
	})
}

// catchesUp reports whether a stream has a replica that is out of sync and able to catch up.
func (p *planner) catchesUp(st *core.Stream) bool {
	return slices.ContainsFunc(st.Members, func(m core.Member) bool {
		if m.InSync || !p.Running(m.Disk) || !p.usable(m.Node) {
			return false
		}
		leader := p.Leader(st.ID)
		return leader != 0 && !p.Cut(leader, m.Node)
	})
}

// avoidsPenalties reports whether a stream can move to the nodes to without giving its leadership to a
// penalized node or one that its clients cannot reach, or a new replica to a node that is cut off from the leader. Outside Raft, every move
// ends with a transfer to the preferred leader.
func (p *planner) avoidsPenalties(st *core.Stream, to []core.NodeID) bool {
	if !p.penalties {
		return true
	}
	leader := p.Leader(st.ID)
	transfers := to[0] != leader && (!st.Policy.Raft() || to[0] != st.Members[0].Node)
	prefix, unanswered := p.unanswered[to[0]]
	return !(transfers && (p.Penalized(to[0]) || unanswered && strings.HasPrefix(st.Name, prefix))) &&
		!slices.ContainsFunc(to, func(id core.NodeID) bool { return st.MemberOn(id) < 0 && p.Cut(leader, id) })
}

// drain moves the replicas off a node.
func (p *planner) drain(id core.NodeID) {
	if p.exhausted() {
		return
	}
	for _, led := range []bool{false, true} { // first it hands over what it leads
		for _, s := range p.ReplicasToDrain(id) {
			st := p.Stream(s)
			if (p.Leader(s) == id) != led || p.planned(s) {
				continue
			}
			if to, _ := p.leaveDrained(st, id); to != nil {
				p.move(st, to)
			}
			if p.exhausted() {
				return
			}
		}
	}
}

// leaveDrained is leave for the nodes with enough disk space.
func (p *planner) leaveDrained(st *core.Stream, id core.NodeID) (to []core.NodeID, why string) {
	var short shortage
	if to, why = p.leave(st, id, p.withRoom(st, p.usable, &short)); why != "" && short.node != 0 {
		if withoutLimit, _ := p.leave(st, id, p.usable); withoutLimit != nil {
			why = short.String()
		}
	}
	return to, why
}

func (p *planner) planned(id core.StreamID) bool {
	return slices.ContainsFunc(p.moves, func(l core.Relocation) bool { return l.Stream == id })
}

func (p *planner) move(st *core.Stream, to []core.NodeID) {
	p.moves = append(p.moves, core.Relocation{Stream: st.ID, Revision: st.Revision, To: to})
	p.account(st, to)
}

// account counts the load of a stream that is planned to have its replicas on the nodes to.
func (p *planner) account(st *core.Stream, to []core.NodeID) {
	p.reserveSpace(st, to)
	for _, id := range to {
		if st.MemberOn(id) < 0 {
			p.copies[id]++
		}
	}
	for _, m := range st.Members {
		if !slices.Contains(to, m.Node) {
			p.copies[m.Node]--
		}
	}
	p.firsts[st.Members[0].Node]--
	p.firsts[to[0]]++
	p.countTakeover(st, core.NodesOf(st.Members), -1)
	p.countTakeover(st, to, 1)
	topic := p.spreadOf(st)
	topic.Add(core.NodesOf(st.Members), -1)
	topic.Add(to, 1)
}

// leave gives the nodes on which a stream's copies shall be once it has none on node id, or why
// that cannot be; neither: it is on its way. Only an eligible node gets a new replica.
func (p *planner) leave(st *core.Stream, id core.NodeID, eligible func(core.NodeID) bool) (to []core.NodeID, why string) {
	at := core.NodesOf(st.Members)
	if st.To != nil {
		at = st.To
	}
	i := slices.Index(at, id)
	switch {
	case i < 0 && !st.Changing && p.AwaitsAdmission(st.ID) && ReplicasBlocked(p.View).Replicas > 0:
		return nil, "its reassignment is waiting for disk space"
	case i < 0:
		return nil, ""
	case st.Changing:
		return nil, "a replication mode change is in progress"
	case st.ComparingLogs || !st.Policy.Raft() && st.Leader == 0:
		return nil, fmt.Sprintf("waiting for node %d, which has the last complete replica", st.Home)
	case !p.CanServe(st.ID, st.Members, p.Living):
		return nil, "too few replicas are available"
	}
	others := slices.Delete(slices.Clone(at), i, i+1)
	if next := p.next(st, others, eligible); next != 0 && len(others) < p.ReplicaCount(st.Policy, st.At, others) {
		to = append(others, next)
	} else if to, why = p.leaveFewer(st, others, p.AllowsFewer(id)); why != "" {
		return nil, why
	}
	if zones := p.CountZones(to); zones < min(st.Policy.MinZones, p.CountZones(at)) {
		return nil, fmt.Sprintf("replicas must span %d zones but would span only %d; add a node in zone %q, or lower the minimum",
			st.Policy.MinZones, zones, p.nodes[id].Rack)
	}
	return to, ""
}

// leaveFewer is leave where no node can take the copy.
func (p *planner) leaveFewer(st *core.Stream, others []core.NodeID, fewer bool) ([]core.NodeID, string) {
	var ms []core.Member
	for _, m := range st.Members {
		if slices.Contains(others, m.Node) {
			ms = append(ms, m)
		}
	}
	n, asks := len(others), p.ReplicaCount(st.Policy, st.At, others)
	switch {
	case n == 0:
		return nil, "this is the only replica, and no other node can host it"
	case !p.CanServe(st.ID, ms, p.Stores):
		return nil, "too few other replicas are available and in sync"
	case fewer || n >= asks || len(st.Members) < asks && n >= max(2, st.Policy.MinInSync): // or it asks for as many as there are nodes
		return others, ""
	}
	return nil, fmt.Sprintf("replication factor is %d, but the replica count would drop to %d; no other node can host a replica", asks, n)
}

// next returns the eligible node for one more replica of st in addition to those on the nodes at, or 0.
// It prefers the zone with the fewest of them, then the fewest replicas of the topic, then of all streams.
func (p *planner) next(st *core.Stream, at []core.NodeID, eligible func(core.NodeID) bool) (best core.NodeID) {
	var load [3]int
	topic := p.spreadOf(st)
	for _, id := range p.nodeIDs {
		if slices.Contains(at, id) || !eligible(id) {
			continue
		}
		if l := [3]int{p.InZone(at, id), topic.Replicas[id], p.copies[id]}; best == 0 || slices.Compare(l[:], load[:]) < 0 {
			best, load = id, l
		}
	}
	return best
}

// Leaving returns what is left on a node, and which of its replicas cannot leave.
func Leaving(v View, id core.NodeID, in Input) (l core.Leaving) {
	p := newPlanner(v, in)
	l.Votes = p.Stream(core.CatalogStream).MemberOn(id) >= 0
	for _, s := range p.ReplicasToDrain(id) {
		st := p.Stream(s)
		l.Copies++
		if p.Leader(s) == id {
			l.Leads++
		}
		to, why := p.leaveDrained(st, id)
		p.reserveSpace(st, to)
		switch {
		case why != "":
			l.Held++
			if len(l.Stuck) < core.StuckMost {
				l.Stuck = append(l.Stuck, core.StuckCopy{Stream: st.Name, Why: why})
			}
		case to == nil:
			l.Moving++
		}
	}
	return l
}
