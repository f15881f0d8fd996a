package recovery

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Survivor is what one disk has, as the others are told.
type Survivor struct {
	Node    core.NodeID
	Disk    core.DiskID
	Cut     bool       // it was not shut down cleanly, and what was not flushed may be missing
	Epoch   core.Epoch // of the catalog's last entry here; 0, with Index: it cannot be read
	Index   core.Index
	Highest core.Epoch // that its copy of the catalog has seen
	Known   []Place    // the nodes in its catalog
	Copies  []Copy     // in order of their streams
}

// Place is a node with its disk.
type Place struct {
	Node    core.NodeID
	Disk    core.DiskID
	Removed bool // an operator took it out of the cluster
}

// Copy is where one disk's copy of a stream ends.
type Copy struct {
	Stream  core.StreamID
	Epoch   core.Epoch // of the last entry
	Index   core.Index
	Next    core.Offset // the offset that follows
	Held    core.Offset // all below it is known to be agreed upon
	Highest core.Epoch  // that it has seen
	Damaged bool
	Stamp   core.Stamp    // of the last record; 0: not known
	Voters  []core.DiskID // under Raft: of its group, by this log

	Unflushed bool // see core.Recovered.Unflushed; earlier releases report only Survivor.Cut
}

// Fields walks over what is sent.
func (s *Survivor) Fields(c *wire.Coder) {
	wire.Int(c, 1, &s.Node)
	wire.Name(c, 2, &s.Disk)
	c.Flag(3, &s.Cut)
	wire.Int(c, 4, &s.Epoch)
	wire.Int(c, 5, &s.Index)
	wire.Int(c, 6, &s.Highest)
	wire.List(c, 7, &s.Known, (*Place).fields)
	wire.List(c, 8, &s.Copies, (*Copy).fields)
}

func (p *Place) fields(c *wire.Coder) {
	wire.Int(c, 1, &p.Node)
	wire.Name(c, 2, &p.Disk)
	c.Flag(3, &p.Removed)
}

func (p *Copy) fields(c *wire.Coder) {
	wire.Uint(c, 1, &p.Stream)
	wire.Int(c, 2, &p.Epoch)
	wire.Int(c, 3, &p.Index)
	wire.Int(c, 4, &p.Next)
	wire.Int(c, 5, &p.Highest)
	c.Flag(6, &p.Damaged)
	wire.Int(c, 7, &p.Stamp)
	wire.Uints(c, 8, &p.Voters)
	wire.Int(c, 9, &p.Held)
	c.Flag(10, &p.Unflushed)
}

// longer compares two copies of one stream: the highest epoch wins, then the highest index.
func longer(a, b *Copy) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Index, b.Index))
}

// copyOf gives a survivor's copy of a stream; nil: its disk has nothing of it.
func (s *Survivor) copyOf(id core.StreamID) *Copy {
	i, found := slices.BinarySearchFunc(s.Copies, id, func(c Copy, id core.StreamID) int {
		return cmp.Compare(c.Stream, id)
	})
	if !found {
		return nil
	}
	return &s.Copies[i]
}

// Chosen gives the survivor with the longest catalog; nil: nobody can read one. Equal ones are
// told apart by their nodes.
func Chosen(all []Survivor) *Survivor {
	var best *Survivor
	for i := range all {
		s := &all[i]
		if s.Index > 0 && (best == nil || cmp.Or(cmp.Compare(s.Epoch, best.Epoch), cmp.Compare(s.Index, best.Index),
			cmp.Compare(best.Node, s.Node)) > 0) {
			best = s
		}
	}
	return best
}

// Missing gives the nodes that any survivor knows, that are not lost, and that are not in all. What was
// removed the longest catalog knows best.
func Missing(all []Survivor, lost []core.NodeID) (ids []core.NodeID) {
	removed := func(p Place) bool { return p.Removed }
	if best := Chosen(all); best != nil {
		removed = func(p Place) bool {
			return slices.ContainsFunc(best.Known, func(k Place) bool { return k.Node == p.Node && k.Removed })
		}
	}
	for i := range all {
		for _, p := range all[i].Known {
			there := func(s Survivor) bool { return s.Node == p.Node }
			if !removed(p) && !slices.Contains(lost, p.Node) && !slices.ContainsFunc(all, there) && !slices.Contains(ids, p.Node) {
				ids = append(ids, p.Node)
			}
		}
	}
	slices.Sort(ids)
	return ids
}
