package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/ordered"
	"trine/internal/core/wire"
)

// checkpoint encodes and decodes the parts of a catalog.
type checkpoint struct{ *Catalog }

func (c *Catalog) checkpoint() checkpoint { return checkpoint{c} }

// checkpointVersion is the first byte of an encoded catalog.
// Version 1 does not say where a move began. Version 3, from cluster version 2 on, ends with
// numbered fields (later.go).
const (
	checkpointFirst  = 2
	checkpointFields = 3
)

func empty(cluster uint64) *Catalog {
	return &Catalog{
		cluster:   cluster,
		version:   1,
		nodes:     make(map[core.NodeID]*node),
		disks:     make(map[core.DiskID]core.NodeID),
		diskRuns:  make(map[core.DiskID]core.DiskRun),
		streams:   make(map[core.StreamID]*stream),
		names:     ordered.NewMap[*stream](),
		on:        make(map[core.DiskID]*idSet),
		documents: ordered.NewMap[*core.Document](),
		owned:     make(map[run]*belongings),
		changed:   changed{documents: make(map[string]core.Document), nodes: true},
	}
}

// Encode gives the whole catalog: equal catalogs give equal bytes.
func (c *Catalog) Encode() []byte {
	for e := c.NewEncoder(nil); ; {
		if _, encoded := e.Next(); encoded != nil {
			return encoded
		}
	}
}

// header writes what precedes the streams in a checkpoint.
func (w *writer) header(c *Catalog) {
	if c.has(ruleMembership) {
		w.byte(checkpointFields)
	} else {
		w.byte(checkpointFirst)
	}
	w.uint(c.cluster)
	w.int(int64(c.applied))
	w.bool(c.unfinished)
	w.uint(uint64(len(c.nodeIDs)))
	for _, id := range c.nodeIDs {
		w.node(c.nodes[id])
	}
	disks := make([]core.DiskID, 0, len(c.disks))
	for d := range c.disks {
		disks = append(disks, d)
	}
	slices.Sort(disks)
	w.uint(uint64(len(disks)))
	for _, d := range disks {
		w.uint(uint64(d))
		w.int(int64(c.disks[d]))
	}
	w.uint(uint64(c.ids.size()))
}

func (w *writer) document(d *core.Document) {
	w.string(d.Key)
	w.bytes(d.Value)
	w.int(int64(d.Revision))
	w.owner(d.Owner)
}

func (w *writer) node(n *node) {
	w.peer(n.Peer)
	w.bool(n.alive)
	w.bool(n.leaving)
	w.string(n.rack)
	w.addresses(n.addresses)
	w.int(int64(n.revision))
}

func (w *writer) stream(st *stream) {
	w.uint(uint64(st.ID))
	w.definition(&st.Definition)
	w.int(int64(st.Created))
	w.int(int64(st.Revision))
	w.uint(uint64(st.Gen))
	w.int(int64(st.Epoch))
	w.int(int64(st.Leader))
	w.members(st.Members)
	w.uint(uint64(st.lead))
	w.members(st.first)
	w.nodes(st.to)
	w.nodes(st.From)
	w.bool(st.Changing)
	if st.Changing {
		w.policy(st.want)
	}
	w.int(int64(st.seal))
	w.int(int64(st.seen))
	w.uint(uint64(len(st.doubt)))
	for _, d := range st.doubt {
		w.uint(uint64(d))
	}
	w.uint(uint64(len(st.told)))
	for _, t := range st.told {
		w.uint(uint64(t.disk))
		w.int(int64(t.epoch))
		w.int(int64(t.index))
	}
}

// Decode reads what Encode gave. Everything in it counts as changed.
func Decode(b []byte) (*Catalog, error) {
	r := newReader(b)
	version := r.Byte()
	if version < 1 || version > checkpointFields {
		r.Fail("unsupported version")
	}
	c := empty(r.Uint())
	c.applied, c.unfinished = core.Index(r.Int()), r.bool()
	for i := r.Count(7); i > 0 && !r.Failed(); i-- {
		c.checkpoint().readNode(r)
	}
	for i := r.Count(2); i > 0 && !r.Failed(); i-- {
		d, of := core.DiskID(r.Uint()), core.NodeID(r.int32())
		if _, twice := c.disks[d]; twice || c.nodes[of] == nil {
			r.Fail("duplicate disk, or disk of an unknown node")
		}
		c.disks[d] = of
	}
	for _, id := range c.nodeIDs {
		if n := c.nodes[id]; !r.Failed() && c.disks[n.Disk] != id {
			r.Fail("node refers to a disk that it does not own")
		}
	}
	for i := r.Count(20); i > 0 && !r.Failed(); i-- {
		c.checkpoint().readStream(r, version)
	}
	if c.streams[core.CatalogStream] == nil {
		r.Fail("missing metadata stream")
	}
	for i := r.Count(5); i > 0 && !r.Failed(); i-- {
		c.checkpoint().readDocument(r)
	}
	if version >= checkpointFields {
		if err := wire.Decode(r.Bytes(), c.checkpoint().readFields); err != nil {
			r.Fail(err.Error())
		} else if !c.has(ruleMembership) {
			r.Fail("missing cluster version")
		}
	}
	for _, id := range c.moving.list() { // this depends on the cluster version, which follows the streams
		if st := c.streams[id]; len(st.to) > len(st.Members) && !st.Changing && !c.awaitsAdmission(st) {
			r.Fail(fmt.Sprintf("stream %d: invalid replica count %d (%d reassignment targets)", id, len(st.Members), len(st.to)))
		}
	}
	if err := r.end("decode cluster metadata"); err != nil {
		return nil, err
	}
	return c, nil
}

func (cp checkpoint) readNode(r *reader) {
	p := r.peer()
	if r.Failed() || cp.nodes[p.Node] != nil || p.Node < 1 {
		r.Fail("duplicate or invalid node ID")
		return
	}
	n := cp.addNode(p.Node)
	n.Peer, n.alive, n.leaving = p, r.bool(), r.bool()
	n.rack, n.addresses, n.revision = r.Text(), r.addresses(), core.Revision(r.Int())
	if n.alive {
		cp.alive++
	}
}

func (cp checkpoint) readStream(r *reader, version byte) {
	s := &core.Stream{ID: core.StreamID(r.Uint())}
	s.Definition = r.definition()
	s.Created, s.Revision = core.Revision(r.Int()), core.Revision(r.Int())
	s.RoleRevision = s.Created // unless roleFields has another
	s.Gen, s.Epoch = core.Generation(r.uint32()), core.Epoch(r.int32())
	s.Leader, s.Members = core.NodeID(r.int32()), r.members()
	st := &stream{Stream: s, lead: core.DiskID(r.Uint()), first: r.members(), to: r.nodes()}
	s.Home = cp.disks[st.lead]
	st.setFirst(st.first)
	switch {
	case version > 1:
		s.From = r.nodes()
	case st.to != nil:
		s.From = core.NodesOf(s.Members)
	}
	s.To = slices.Clone(st.to)
	if s.Changing = r.bool(); s.Changing {
		st.want = r.policy()
	}
	st.seal, st.seen = core.Index(r.Int()), core.Epoch(r.int32())
	for i := r.Count(1); i > 0; i-- {
		st.doubt = append(st.doubt, core.DiskID(r.Uint()))
	}
	for i := r.Count(3); i > 0; i-- {
		st.told = append(st.told,
			told{disk: core.DiskID(r.Uint()), epoch: core.Epoch(r.int32()), index: core.Index(r.Int())})
	}
	if !r.Failed() {
		if why := cp.wrong(st); why != "" {
			r.Fail(fmt.Sprintf("stream %q (ID %d): %s", st.Name, st.ID, why))
			return
		}
		cp.addStream(st)
	}
}

// wrong says what about a decoded stream cannot be; "" where it can.
func (cp checkpoint) wrong(st *stream) string {
	_, named := cp.names.Get(st.Name)
	switch {
	case cp.streams[st.ID] != nil || st.ID != core.CatalogStream && (named || st.Name == ""):
		return "duplicate or unnamed stream"
	case st.Policy.Mode() == "" || st.Changing && st.want.Mode() == "":
		return "unsupported replication policy"
	case st.Policy.Raft() && (st.lead != 0 || st.Leader != 0):
		return fmt.Sprintf("a leader is assigned (node %d, disk %d), but Raft elects its own leader", st.Leader, st.lead)
	case !st.Policy.Raft() && (st.member(st.lead) < 0 || st.InSyncCount() == 0):
		return fmt.Sprintf("expected a replica on the leader's disk %d and at least one in-sync replica (found %d in sync)", st.lead, st.InSyncCount())
	case st.Leader != 0 && st.Leader != cp.disks[st.lead]:
		return fmt.Sprintf("the leader is node %d, but the leader replica is on node %d", st.Leader, cp.disks[st.lead])
	case len(st.Members) == 0 || len(st.to) > copiesMax:
		return fmt.Sprintf("invalid replica count %d (%d reassignment targets)", len(st.Members), len(st.to))
	case (st.to == nil) != (st.From == nil):
		return fmt.Sprintf("incomplete reassignment: source nodes %v, target nodes %v", st.From, st.to)
	}
	for _, m := range st.Members {
		if cp.nodes[m.Node] == nil || cp.disks[m.Disk] != m.Node {
			return fmt.Sprintf("the replica on node %d refers to unknown disk %d", m.Node, m.Disk)
		}
	}
	for _, id := range slices.Concat(st.to, st.From, st.At) {
		if cp.nodes[id] == nil {
			return fmt.Sprintf("placement refers to unknown node %d", id)
		}
	}
	for _, d := range st.doubt {
		if st.member(d) < 0 {
			return fmt.Sprintf("disk %d is marked as possibly incomplete, but has no replica", d)
		}
	}
	for _, t := range st.told {
		if st.member(t.disk) < 0 {
			return fmt.Sprintf("disk %d reported a log position, but has no replica", t.disk)
		}
	}
	return ""
}

func (cp checkpoint) readDocument(r *reader) {
	d := &core.Document{Key: r.Text(), Value: r.Bytes()}
	d.Revision, d.Owner = core.Revision(r.Int()), r.owner()
	if d.Value == nil {
		d.Value = []byte{}
	}
	if _, twice := cp.documents.Get(d.Key); twice || d.Key == "" {
		r.Fail("duplicate or empty metadata key")
		return
	}
	cp.documents.Put(d.Key, d)
	cp.changed.documents[d.Key] = *d
	if d.Owner != (core.Owner{}) {
		cp.belongings(d.Owner).documents[d.Key] = struct{}{}
	}
}

// Replace says that c, newly decoded, takes the place of old: what old had and c
// has not counts as gone.
func (c *Catalog) Replace(old *Catalog) {
	c.changed.gone = append(c.changed.gone, old.changed.gone...)
	for _, id := range old.ids.list() {
		if c.streams[id] == nil {
			c.changed.gone = append(c.changed.gone, old.streams[id].Stream)
		}
	}
	old.documents.Each("", func(key string, d *core.Document) {
		if _, there := c.documents.Get(key); !there {
			c.changed.documents[key] = core.Document{Key: key, Revision: core.Revision(c.applied)}
		}
	})
}
