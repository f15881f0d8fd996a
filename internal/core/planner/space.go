package planner

import (
	"fmt"

	"trine/internal/core"
)

// The planner gives a node a replica only if the disk has enough space, after all other replicas that the node is
// fetching, and after a headroom for live writes.

// nodeSpace is the planner's account of one disk.
type nodeSpace struct {
	room     int64 // until the node rejects messages, once it has fetched its replicas; can be negative
	headroom int64
	canceled int64 // the size of the moves to the node that this plan cancels
}

// overcommitted reports whether the copies to the node would use up more than half of its headroom.
func (s *nodeSpace) overcommitted() bool { return s.room+s.canceled < s.headroom/2 }

// shortage is the additional free space that a node needs for a replica. The zero value means none.
type shortage struct {
	node    core.NodeID
	lacking int64
	size    int64 // of the replica
}

func (s shortage) String() string {
	return fmt.Sprintf("not enough disk space: node %d needs %d MiB more for a replica of %d MiB", s.node, mebibytes(s.lacking),
		mebibytes(s.size))
}

func mebibytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// addTo counts a replica that does not fit. The total assumes that the first one uses up all room.
func (s shortage) addTo(o *core.RepairObstacle, stream string) {
	if o.Replicas++; o.Replicas > 1 {
		o.Bytes += core.SpaceToFree(s.size)
		return
	}
	o.Reason, o.Example, o.Target, o.Bytes = core.RepairNoSpace, stream, s.node, s.lacking
}

// keepFigure avoids a change of the metadata whenever the free space changes a little.
func keepFigure(o, old *core.RepairObstacle) {
	if off := o.Bytes - old.Bytes; o.Reason == old.Reason && o.Target == old.Target && max(off, -off) <= old.Bytes/10 {
		o.Bytes = old.Bytes
	}
}

// sizeOf returns the size of a stream's largest replica, and whether an in-sync one has reported its size.
func (p *planner) sizeOf(st *core.Stream) (size int64, known bool) {
	for _, m := range st.Members {
		if u := p.Usage[m.Node]; u != nil && p.Current(m.Disk) {
			size, known = max(size, u.Of(st.ID).Bytes), known || m.InSync
		}
	}
	return size, known
}

// spaceOn returns the account of a node's disk, or nil if its free space is not known.
func (p *planner) spaceOn(id core.NodeID) *nodeSpace {
	u := p.Usage[id]
	if u == nil || u.Free < 0 {
		return nil
	}
	if s := p.spaces[id]; s != nil {
		return s
	}
	s := &nodeSpace{room: u.Free - u.Reserved, headroom: u.Headroom()}
	disk := p.nodes[id].Disk
	for _, stream := range p.StreamsOn(disk) {
		// A replica that is complete now may not have been so when the node reported.
		if st := p.Stream(stream); !st.Members[st.MemberOn(id)].InSync || st.IsPartial(disk) || st.Revision > p.UsageAt {
			size, _ := p.sizeOf(st)
			stored := u.Of(stream)
			s.room -= max(size-stored.Bytes-stored.Fetched, 0)
		}
	}
	p.spaces[id] = s
	return s
}

// withRoom narrows eligible to the nodes with enough space for a replica of a stream. Each time that the returned
// function rejects a node for lack of space, it keeps the smallest shortage in least.
func (p *planner) withRoom(st *core.Stream, eligible func(core.NodeID) bool, least *shortage) func(core.NodeID) bool {
	if p.Usage == nil {
		return eligible
	}
	size, known := p.sizeOf(st)
	return func(id core.NodeID) bool {
		if ok := eligible(id); !ok || st.MemberOn(id) >= 0 {
			return ok
		}
		s := p.spaceOn(id)
		if s == nil || !known {
			return known && p.Usage[id] != nil
		}
		lacking := size + s.headroom - s.room
		if lacking > 0 && (least.node == 0 || core.SpaceToFree(lacking) < least.lacking) {
			*least = shortage{id, core.SpaceToFree(lacking), size}
		}
		return lacking <= 0
	}
}

// reserveSpace counts the new replicas of a stream on the nodes to.
func (p *planner) reserveSpace(st *core.Stream, to []core.NodeID) {
	for _, id := range to {
		if st.MemberOn(id) >= 0 {
			continue
		}
		if s := p.spaceOn(id); s != nil {
			size, _ := p.sizeOf(st)
			s.room -= size
		}
	}
}

// blockRebalancing records that a move for the sake of balance does not fit. It keeps the one that lacks the least.
func (p *planner) blockRebalancing(st *core.Stream, s shortage) {
	if s.node == 0 {
		return
	}
	if p.unbalanced.Replicas == 0 || s.lacking < p.unbalanced.Bytes {
		p.unbalanced = core.RepairObstacle{}
		s.addTo(&p.unbalanced, st.Name)
	}
}

// rebalancingRecord returns the new value of core.RebalancingKey, or nil if it is up to date. A plan that has found
// something to move is not blocked.
func (p *planner) rebalancingRecord() *core.RepairObstacle {
	d, _ := p.Document(core.RebalancingKey)
	old, now := core.DecodeObstacle(d.Value), p.unbalanced
	if len(p.moves) > 0 || len(p.Moving()) > 0 {
		now = core.RepairObstacle{}
	}
	if keepFigure(&now, &old); now == old {
		return nil
	}
	return &now
}

// NeedsUsage reports whether a plan may begin or cancel a move, and thus needs Input.Usage, which in lacks.
func NeedsUsage(v View, in Input) bool {
	if len(v.Copying()) > 0 || len(v.Moving()) > 0 || WantsReplicas(v) {
		return true
	}
	for _, n := range v.Nodes() {
		if n.Draining && v.CountOn(n.Disk) > 0 || v.IsDown(n.Node) && v.RepairDelay() != 0 && hasTarget(v, n.Disk) {
			return true
		}
	}
	if uneven, _ := v.Unbalanced(); !uneven || !in.Even {
		return false
	}
	plan, _ := Plan(v, in)
	return len(plan.Moves) > 0
}

// hasTarget reports whether a running node lacks a replica of any stream on a disk.
func hasTarget(v View, d core.DiskID) bool {
	for _, n := range v.Nodes() {
		if !n.Alive {
			continue
		}
		theirs := v.StreamsOn(n.Disk)
		for _, s := range v.StreamsOn(d) { // merging the lists is much faster than looking up each stream
			for len(theirs) > 0 && theirs[0] < s {
				theirs = theirs[1:]
			}
			if (len(theirs) == 0 || theirs[0] != s) && s != core.CatalogStream && v.Stream(s).MemberOn(n.Node) < 0 {
				return true
			}
		}
	}
	return false
}
