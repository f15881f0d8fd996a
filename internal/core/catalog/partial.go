package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// A new replica of a tiered stream gets in sync without the records that are in the bucket, and fetches those within
// the local retention later. Its node marks it as partial before it omits them, and removes the mark when it has them.
// No move drops a replica while its replacement is partial.

// PartialChanges marks replicas on one node as partial, or as complete.
type PartialChanges struct {
	By                core.Peer
	Partial, Complete []core.StreamID
}

func (p *PartialChanges) fields(w *wire.Coder) {
	wire.Int(w, 1, &p.By.Node)
	wire.Name(w, 2, &p.By.Disk)
	wire.Name(w, 3, &p.By.Incarnation)
	wire.Uints(w, 4, &p.Partial)
	wire.Uints(w, 5, &p.Complete)
}

// MarkPartial returns the command for the changes.
func MarkPartial(p PartialChanges) []byte { return later(kindPartial, p.fields) }

func (mv moves) applyPartial(in *reader) Result {
	var p PartialChanges
	if !in.fields(p.fields) {
		return in.invalid()
	}
	if !mv.runs(p.By.Node, p.By.Incarnation) {
		return refused(core.Fenced, "", "the process running as node %d is no longer registered", p.By.Node)
	}
	for _, id := range p.Partial {
		if st := mv.streams[id]; st != nil && st.member(p.By.Disk) >= 0 && !st.IsPartial(p.By.Disk) {
			mv.edit(st).Partial = append(slices.Clone(st.Partial), p.By.Disk)
		}
	}
	for _, id := range p.Complete {
		if st := mv.streams[id]; st != nil && st.IsPartial(p.By.Disk) {
			mv.unmarkPartial(st, p.By.Disk)
			mv.arrived(st)
		}
	}
	return Result{}
}

// awaitsBackfill reports whether a move must wait until a replica that stays is complete. One that the stream had before
// matters only if the move drops more replicas than it adds.
func (st *stream) awaitsBackfill(m core.Member) bool {
	return st.IsPartial(m.Disk) && (!slices.Contains(st.From, m.Node) || len(st.to) < len(st.From))
}

func (mv moves) unmarkPartial(st *stream, d core.DiskID) {
	if !st.IsPartial(d) {
		return
	}
	s := mv.edit(st)
	if s.Partial = slices.DeleteFunc(slices.Clone(s.Partial), func(o core.DiskID) bool { return o == d }); len(s.Partial) == 0 {
		s.Partial = nil
	}
}

// replicaList is what a checkpoint has about a stream with marked replicas.
type replicaList struct {
	id    core.StreamID
	disks []core.DiskID
}

// markedReplicas writes or reads a list of replicas that each stream has. It returns the streams that it has read.
func (cp checkpoint) markedReplicas(w *wire.Coder, n wire.Number, streams []*stream, of func(*stream) *[]core.DiskID) (read idSet) {
	var all []replicaList
	for _, st := range streams {
		if disks := *of(st); len(disks) > 0 {
			all = append(all, replicaList{st.ID, disks})
		}
	}
	wire.List(w, n, &all, func(p *replicaList, w *wire.Coder) {
		wire.Uint(w, 1, &p.id)
		wire.Uints(w, 2, &p.disks)
	})
	if !w.Reading() {
		return read
	}
	for _, p := range all {
		st := cp.streams[p.id]
		if st == nil || slices.ContainsFunc(p.disks, func(d core.DiskID) bool { return st.member(d) < 0 }) {
			w.Fail(fmt.Errorf("stream %d has no replicas on the disks %x, which are marked as partial or new", p.id, p.disks))
			return read
		}
		*of(st) = p.disks
		read.add(p.id)
	}
	return read
}
