package forecast

import (
	"cmp"

	"trine/internal/core"
)

// replicaView is what the metadata and the leader know of one replica, or of a witness's vote.
type replicaView struct {
	*nodeView
	member   bool // it is in the metadata; a Raft group may still count a disk that is not
	inSync   bool // it counts for commit; Raft: it votes
	eligible bool // see Stream.Eligible
	lagging  bool // see CopyState.Lagging
	distant  bool // it lags by LagLimit or more, so it cannot take part in the next commits
	inactive bool // it has acknowledged nothing for StallLimit, for whatever reason
	damaged  bool
	complete bool // it is known to have every committed entry
	unplaced bool // the leader has not learned its position yet

	incomplete bool // it is known to lack committed entries
}

// current reports whether a replica is up to date and can store new messages.
func (r *replicaView) current() bool {
	return r.inSync && r.up && !r.stalled && !r.full && !r.lagging && !r.damaged && (r.witness || !r.cramped)
}

// replicaSet is a stream with the state of its replicas.
type replicaSet struct {
	*core.Stream
	replicas []replicaView // Members in their order, then the witness, then other Raft voters
	groupState
}

// groupState is what a replicaSet knows of its replicas as a whole.
type groupState struct {
	quorum     int  // replicas and witnesses that an acknowledgement needs
	dataVoters int  // Raft: replicas with messages that may vote, at most
	witnessed  bool // a witness votes
	lone       bool // see Survey.Lone
	deposed    bool // the node that the metadata names as the leader says that it is not
	reported   bool // the leader's progress is known
	stalled    bool // the leader has committed none of its pending entries for StallLimit
}

// replicaSet combines the metadata of a stream with its leader's survey. It appends to buf.
func (o *Outlook) replicaSet(s *core.Stream, leader *core.Survey, buf []replicaView) replicaSet {
	set := replicaSet{Stream: s}
	set.reported, set.deposed = leader != nil && leader.Leads, leader != nil && !leader.Leads
	led := false
	for _, m := range s.Members {
		v := o.node(m.Disk)
		led = led || m.Node == s.Leader && v.up && (leader == nil || leader.Leads)
		buf = append(buf, replicaView{nodeView: v, member: true, inSync: m.InSync, eligible: s.IsEligible(m.Disk), complete: m.InSync && v.up})
	}
	if w := s.Witness; w.Disk != 0 {
		buf = append(buf, replicaView{nodeView: o.node(w.Disk), inSync: w.InSync})
	}
	if set.reported {
		buf, set.lone = o.withProgress(s, leader, buf), leader.Lone
		set.stalled = leader.Stalled >= core.StallLimit
	}
	for i := range s.Members {
		buf[i].damaged = leader != nil && has(leader.Damaged, s.Members[i].Disk)
	}
	set.replicas, set.quorum = buf, max(1, min(s.Policy.MinInSync, s.Policy.Copies))
	if !s.Policy.Raft() {
		return set
	}
	voters := set.count(func(r *replicaView) bool { return r.inSync })
	witnesses := set.count(func(r *replicaView) bool { return r.inSync && r.witness })
	set.witnessed, set.dataVoters = witnesses > 0, voters-witnesses
	if !set.reported {
		// A learner may be the successor of a replaced disk, whose vote counts until a leader removes it.
		most := max(voters, min(len(buf), s.Policy.Copies))
		if set.dataVoters = most - witnesses; !led {
			voters = most
		}
	}
	set.quorum = voters/2 + 1
	return set
}

// withProgress corrects the replicas by what their leader knows. A quiesced leader lists none: all are complete.
func (o *Outlook) withProgress(s *core.Stream, leader *core.Survey, replicas []replicaView) []replicaView {
	if len(leader.Copies) == 0 {
		return replicas
	}
	for i := range replicas {
		replicas[i].complete = false
		replicas[i].inSync = replicas[i].inSync && !s.Policy.Raft() // only the group's log says who votes
	}
	for _, c := range leader.Copies {
		i := 0
		for i < len(s.Members) && s.Members[i].Disk != c.Disk {
			i++
		}
		switch {
		case i < len(s.Members) || c.Disk == s.Witness.Disk:
		case s.Policy.Raft() && c.InSync:
			i, replicas = len(replicas), append(replicas, replicaView{nodeView: o.node(c.Disk)})
		default:
			continue
		}
		r := &replicas[i]
		r.inSync = c.InSync && (r.inSync || s.Policy.Raft())
		r.lagging, r.complete, r.unplaced = c.Lagging(), c.Last >= leader.Held, c.Last == 0
		r.incomplete = !r.complete && !r.unplaced
		r.distant, r.inactive = c.Lag >= core.LagLimit, c.Stalled >= core.StallLimit
	}
	return replicas
}

// count returns the number of replicas and witnesses for which is returns true.
func (s *replicaSet) count(is func(*replicaView) bool) int {
	n := 0
	for i := range s.replicas {
		if is(&s.replicas[i]) {
			n++
		}
	}
	return n
}

// zones returns the number of zones among the members for which is returns true.
func (s *replicaSet) zones(is func(*replicaView) bool) int {
	var buf [8]string
	zones := buf[:0]
	for i := range s.Members {
		if r := &s.replicas[i]; is(r) && !has(zones, r.zone) {
			zones = append(zones, r.zone)
		}
	}
	return len(zones)
}

// homeOf returns the node that leads a stream or, if none does, the one that it waits for or else prefers.
func homeOf(s *core.Stream) core.NodeID {
	if s.Leader == 0 && len(s.Members) > 0 {
		return cmp.Or(s.Home, s.Members[0].Node)
	}
	return s.Leader
}

// elects reports whether another replica takes over from a failed leader.
func elects(p core.Policy) bool { return p.Election != core.ElectNone }
