package recovery

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// judging is what decides about one stream after the other.
type judging struct {
	machine   *catalog.Catalog
	survivors []Survivor
	lost      int // nodes
}

// on gives the survivor with a disk; nil: it is lost.
func (j *judging) on(d core.DiskID) *Survivor {
	for i := range j.survivors {
		if j.survivors[i].Disk == d {
			return &j.survivors[i]
		}
	}
	return nil
}

// best gives the longest copy of a stream, the highest epoch that any has seen, and up to where any
// knows it to be agreed upon. Of equal ones a whole one is better, then the first of the members'.
func (j *judging) best(st *core.Stream) (who *Survivor, c *Copy, highest core.Epoch, held core.Offset) {
	rank := func(s *Survivor) int {
		i := slices.IndexFunc(st.Members, func(m core.Member) bool { return m.Disk == s.Disk })
		if i < 0 {
			i = len(st.Members)
		}
		return i
	}
	for i := range j.survivors {
		s := &j.survivors[i]
		one := s.copyOf(st.ID)
		if one == nil {
			continue
		}
		highest, held = max(highest, one.Highest), max(held, one.Held)
		better := c == nil
		if !better {
			d := longer(one, c)
			better = d > 0 || d == 0 && (c.Damaged && !one.Damaged || c.Damaged == one.Damaged && rank(s) < rank(who))
		}
		if better {
			who, c = s, one
		}
	}
	return who, c, highest, held
}

// unsound reports whether a survivor's copy may lack what it confirmed.
func unsound(st *core.Stream, s *Survivor) bool {
	c := s.copyOf(st.ID)
	return c != nil && (c.Damaged || c.Unflushed) || s.Cut && st.Policy.Flush == core.FlushLazy
}

// stream says what is left of a stream, and which copy goes on.
func (j *judging) stream(st *core.Stream) (Stream, catalog.Remain) {
	out := Stream{Name: st.Name, Mode: st.Policy.Mode(), Copies: st.Policy.Copies}
	who, c, highest, held := j.best(st)
	left := catalog.Remain{Epoch: highest}
	if who == nil { // a member that survived has what was written: nothing
		i := slices.IndexFunc(st.Members, func(m core.Member) bool { return j.on(m.Disk) != nil })
		if i < 0 {
			out.State, out.Why = Lost, "all replicas were on lost nodes"
			return out, left
		}
		out.Node = st.Members[i].Node
		left.Disk = st.Members[i].Disk
	} else {
		out.Node, out.Held, out.End, out.Stamp, out.Damage = who.Node, min(held, c.Next), c.Next, c.Stamp, c.Damaged
		left.Disk, left.Index = who.Disk, c.Index
	}
	out.State = Partial
	switch {
	case st.Policy.Raft():
		j.majority(st, c, &out)
	case st.Policy.Election == core.ElectNone && j.on(j.machine.Home(st.ID)) != nil:
		if unsound(st, j.on(j.machine.Home(st.ID))) {
			out.Why = "the leader survived, but its replica is corrupt or may have lost unflushed messages"
			break
		}
		out.State, out.Why = Complete, "the leader survived and has every acknowledged message"
	case st.Policy.Commit == core.CommitLeader:
		out.Led, out.Why = true, "the leader was lost, and it acknowledged messages before replicating them"
	default:
		j.inSync(st, &out)
	}
	if out.State == Complete && !out.Led {
		out.Held = out.End
	}
	return out, left
}

// majority judges a stream under Raft.
func (j *judging) majority(st *core.Stream, c *Copy, out *Stream) {
	var voters []core.DiskID
	if c != nil {
		voters = c.Voters
	} else {
		for _, m := range j.machine.First(st.ID) {
			if m.InSync {
				voters = append(voters, m.Disk)
			}
		}
	}
	lost := 0
	for _, d := range voters {
		if s := j.on(d); s == nil || unsound(st, s) {
			lost++
		}
	}
	if out.Led = lost > 0; len(voters) > 0 && lost <= len(voters)/2 {
		out.State, out.Why = Complete, "at least half of the replicas survived"
		return
	}
	out.Why = "a majority of the replicas were lost"
}

// inSync judges a stream whose copies in sync confirm together.
func (j *judging) inSync(st *core.Stream, out *Stream) {
	lost, unsure := 0, 0
	for _, m := range st.Members {
		if s := j.on(m.Disk); s == nil {
			lost++
		} else if unsound(st, s) {
			unsure++
		}
	}
	lost = min(lost+max(0, st.Policy.Copies-len(st.Members)), j.lost) // some may have been made since
	need := max(1, min(st.Policy.MinInSync, st.Policy.Copies))
	out.Led = lost > 0
	switch {
	case lost+unsure < need:
		out.State, out.Why = Complete, "every acknowledged write reached a surviving replica"
	case lost == 0:
		out.Why = "the surviving replicas are corrupt or may have lost unflushed messages"
	default:
		out.Why = "some acknowledged messages may have been stored only on the lost nodes"
	}
}
