package recovery

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

// Disk is what the disk of one survivor has.
type Disk struct {
	Survivor
	Cluster uint64
	Voters  []core.DiskID // of the catalog

	machine *catalog.Catalog // nil: it cannot be read; with all entries, agreed upon or not
	memory  *stream.Memory
	seen    stream.Results
	next    core.Offset
}

// Read takes what a disk has. voters are the first of the catalog, as the node keeps them.
func Read(d *core.DiskReport, voters []core.Member) (*Disk, error) {
	out := &Disk{Cluster: d.Cluster, Survivor: Survivor{Node: d.Node, Disk: d.Disk, Cut: d.Owes}}
	for i := range d.Streams {
		if r := &d.Streams[i]; r.Stream == core.CatalogStream && !r.Headless {
			if err := out.readCatalog(r, voters); err != nil {
				return nil, err
			}
		}
	}
	if out.machine == nil {
		return out, nil
	}
	for _, n := range out.machine.Nodes() {
		out.Known = append(out.Known, Place{n.Node, n.Disk, n.Removed})
	}
	for i := range d.Streams {
		if r := &d.Streams[i]; r.Stream != core.CatalogStream {
			out.Copies = append(out.Copies, out.read(r))
		}
	}
	slices.SortFunc(out.Copies, func(a, b Copy) int { return cmp.Compare(a.Stream, b.Stream) })
	return out, nil
}

// readCatalog applies all that there is of the catalog. What is not known to be agreed upon may
// have been, by those who are lost.
func (d *Disk) readCatalog(r *core.Recovered, voters []core.Member) (err error) {
	m, memory := catalog.New(d.Cluster, voters), stream.NewMemory()
	if cp := r.Checkpoint; cp != nil {
		seen, rest, ok := stream.DecodeResults(cp.Machine)
		if !ok {
			return core.Fail("read metadata checkpoint", core.Invalid, "unrecognized format")
		}
		if m, err = catalog.Decode(rest); err != nil {
			return err
		}
		if memory, err = stream.DecodeMemory(cp.Memory); err != nil {
			return err
		}
		d.seen, d.next = seen, cp.Next
	}
	for i := range r.Tail {
		e := &r.Tail[i]
		memory.Append(e)
		d.next = e.Next()
		id, seq, command, ok := stream.Open(e.Data)
		if e.Kind == core.EntryCatalog && ok && d.seen.Find(id, seq) == nil {
			d.seen.Add(id, stream.Result{Seq: seq, Index: e.Index, Data: m.Apply(e.Index, command)})
		}
	}
	d.machine, d.memory = m, memory
	d.Epoch, d.Index = end(r)
	d.Highest = max(d.Epoch, r.State.Epoch)
	d.Voters, err = replica.Voters(r, 1, voters)
	return err
}

// end gives the epoch and index of the last entry.
func end(r *core.Recovered) (core.Epoch, core.Index) {
	if n := len(r.Tail); n > 0 {
		return r.Tail[n-1].Epoch, r.Tail[n-1].Index
	}
	if r.Checkpoint != nil {
		return r.Checkpoint.Epoch, r.Checkpoint.Index
	}
	return 0, 0
}

// read takes where a copy ends.
func (d *Disk) read(r *core.Recovered) Copy {
	c := Copy{Stream: r.Stream, Damaged: r.Damage != "", Unflushed: r.Unflushed, Next: r.Start}
	if r.Checkpoint != nil {
		c.Next = r.Checkpoint.Next
	}
	c.Epoch, c.Index = end(r)
	c.Highest, c.Held = max(c.Epoch, r.State.Epoch), c.Next
	for i := range r.Tail {
		e := &r.Tail[i]
		if c.Next = e.Next(); e.Index <= r.State.Commit {
			c.Held = c.Next
		}
		if h, err := record.Parse(e.Data); e.Kind == core.EntryBatch && err == nil {
			c.Stamp = max(c.Stamp, h.Max)
		}
	}
	if st := d.machine.Stream(r.Stream); st != nil && st.Policy.Raft() {
		c.Voters, _ = replica.Voters(r, st.Gen, d.machine.First(r.Stream)) // none: it is taken for no majority
	}
	return c
}

// datedMost bounds what is read for a report's times.
const datedMost = 1000

// Date has the last records of copies read whose time is not in memory, as far as these are few.
func (d *Disk) Date(load func(core.Load) ([]core.Entry, error)) {
	for i, read := 0, 0; i < len(d.Copies) && read < datedMost; i++ {
		c := &d.Copies[i]
		if c.Stamp != 0 || c.Next == 0 || c.Damaged {
			continue
		}
		read++
		es, _ := load(core.Load{Stream: c.Stream, From: c.Next - 1, BytesMax: 1})
		for k := range es { // an error, or nothing: its time stays unknown
			if h, err := record.Parse(es[k].Data); es[k].Kind == core.EntryBatch && err == nil {
				c.Stamp = max(c.Stamp, h.Max)
			}
		}
	}
}

// ClusterOf derives the id of what is left of a cluster: each survivor the same.
func ClusterOf(old uint64, lost []core.NodeID) uint64 {
	h := fnv.New64a()
	h.Write([]byte("trine recovery 1"))
	h.Write(binary.BigEndian.AppendUint64(nil, old))
	for _, id := range slices.Compact(slices.Sorted(slices.Values(lost))) {
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(id)))
	}
	return h.Sum64() | 1
}

// Address gives where a node was called last, of those that it told the others; "": not known.
func (d *Disk) Address(id core.NodeID, name string) string {
	if d.machine != nil {
		for _, n := range d.machine.Nodes() {
			if n.Node == id {
				return n.Addresses[name]
			}
		}
	}
	return ""
}

// IsWitness reports whether a node keeps no messages.
func (d *Disk) IsWitness(id core.NodeID) bool {
	return d.machine != nil && slices.ContainsFunc(d.Known, func(p Place) bool {
		return p.Node == id && d.machine.IsWitness(p.Disk)
	})
}
