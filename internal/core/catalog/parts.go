package catalog

import (
	"math"
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/wire"
)

func (w *writer) peer(p core.Peer) {
	w.int(int64(p.Node))
	w.uint(uint64(p.Disk))
	w.uint(uint64(p.Incarnation))
}

func (r *reader) peer() core.Peer {
	return core.Peer{Node: core.NodeID(r.int32()), Disk: core.DiskID(r.Uint()),
		Incarnation: core.Incarnation(r.Uint())}
}

func (w *writer) owner(o core.Owner) {
	w.int(int64(o.Node))
	w.uint(uint64(o.Incarnation))
	w.uint(o.Conn)
}

func (r *reader) owner() core.Owner {
	return core.Owner{Node: core.NodeID(r.int32()), Incarnation: core.Incarnation(r.Uint()),
		Conn: r.Uint()}
}

// hasMinZones is a bit in a policy's flush byte. It announces a varint with the minimum number of
// zones.
const hasMinZones = 0x80

func (w *writer) policy(p core.Policy) {
	w.int(int64(p.Copies))
	w.int(int64(p.MinInSync))
	w.byte(byte(p.Commit))
	w.byte(byte(p.Election))
	if p.MinZones == 0 {
		w.byte(byte(p.Flush))
		return
	}
	w.byte(byte(p.Flush) | hasMinZones)
	w.int(int64(p.MinZones))
}

func (r *reader) policy() core.Policy {
	p := core.Policy{Copies: int(r.int32()), MinInSync: int(r.int32()),
		Commit: core.Commit(r.Byte()), Election: core.Election(r.Byte()),
		Flush: core.Flush(r.Byte())}
	if p.Flush&hasMinZones != 0 {
		p.Flush &^= hasMinZones
		p.MinZones = int(r.int32())
	}
	return p
}

// hasTiering is a bit in the byte that stores Keep.Compact. It announces the fields of core.Tiering, which are never
// written without tiering.
const hasTiering = 0x80

func (w *writer) keep(k core.Keep) {
	w.int(k.MsMax)
	w.int(k.BytesMax)
	w.int(k.SegmentBytes)
	w.int(k.SegmentMs)
	if w.bool(k.Compact); k.Tier != (core.Tiering{}) {
		w.b[len(w.b)-1] |= hasTiering
		w.bytes(wire.Append(nil, k.Tier.Fields))
	}
	w.int(k.TombstoneMs)
	w.int(k.CompactLagMs)
	w.uint(uint64(math.Float32bits(k.DirtyRatio)))
}

func (r *reader) keep() core.Keep {
	k := core.Keep{MsMax: r.Int(), BytesMax: r.Int(), SegmentBytes: r.Int(), SegmentMs: r.Int()}
	flags := r.Byte()
	if k.Compact = flags&1 != 0; flags&^hasTiering > 1 {
		r.Fail("invalid boolean value")
	}
	if flags&hasTiering != 0 {
		var tier core.Tiering // keeps k off the heap
		if err := wire.Decode(r.Bytes(), tier.Fields); err != nil {
			r.Fail(err.Error())
		}
		k.Tier = tier
	}
	k.TombstoneMs, k.CompactLagMs, k.DirtyRatio = r.Int(), r.Int(), math.Float32frombits(r.uint32())
	return k
}

// hasQueueOptions is a bit in the last byte of a queue's settings. It announces the fields of core.QueueOptions, which
// are written only if one of them is set.
const hasQueueOptions = 0x80

// SetsSafeQueueOptions reports whether changes set queue options that require core.SafeDefaultsVersion.
func SetsSafeQueueOptions(cs []core.Change) bool {
	return anyQueue(cs, func(q *core.QueueSettings) bool { return q.SetAside || q.Replaced })
}

func anyQueue(cs []core.Change, matches func(*core.QueueSettings) bool) bool {
	sets := func(q *core.QueueSettings) bool { return q != nil && matches(q) }
	return slices.ContainsFunc(cs, func(ch core.Change) bool {
		return ch.Define != nil && sets(ch.Define.Queue) || ch.Alter != nil && sets(ch.Alter.Queue)
	})
}

func (w *writer) queue(q *core.QueueSettings) {
	w.byte(q.Priorities)
	w.int(q.TTLMs)
	w.int(q.LengthMax)
	w.int(q.BytesMax)
	w.bool(q.DropHead)
	w.int(int64(q.DeliveryLimit))
	w.bool(q.SingleActive)
	w.int(q.IdleMs)
	w.bool(q.AutoDelete)
	w.optional(q.ForwardTo)
	w.bool(q.ForwardRetry)
	if w.bool(q.ReturnToBack); q.QueueOptions != (core.QueueOptions{}) {
		w.b[len(w.b)-1] |= hasQueueOptions
		w.bytes(wire.Append(nil, q.QueueOptions.Fields))
	}
}

func (r *reader) queue() *core.QueueSettings {
	q := &core.QueueSettings{Priorities: r.Byte(), TTLMs: r.Int(), LengthMax: r.Int(),
		BytesMax: r.Int(), DropHead: r.bool(), DeliveryLimit: r.int32(), SingleActive: r.bool(),
		IdleMs: r.Int(), AutoDelete: r.bool(), ForwardTo: r.optional(), ForwardRetry: r.bool()}
	last := r.Byte()
	if q.ReturnToBack = last&1 != 0; last&^hasQueueOptions > 1 {
		r.Fail("invalid boolean value")
	}
	if last&hasQueueOptions != 0 {
		if err := wire.Decode(r.Bytes(), q.QueueOptions.Fields); err != nil {
			r.Fail(err.Error())
		}
	}
	return q
}

func (w *writer) nodes(ns []core.NodeID) {
	w.uint(uint64(len(ns)))
	for _, n := range ns {
		w.int(int64(n))
	}
}

func (r *reader) nodes() []core.NodeID {
	n := r.Count(1)
	if n == 0 {
		return nil
	}
	ns := make([]core.NodeID, n)
	for i := range ns {
		ns[i] = core.NodeID(r.int32())
	}
	return ns
}

func (w *writer) members(ms []core.Member) {
	w.uint(uint64(len(ms)))
	for _, m := range ms {
		w.int(int64(m.Node))
		w.uint(uint64(m.Disk))
		w.bool(m.InSync)
	}
}

func (r *reader) members() []core.Member {
	n := r.Count(3)
	if n == 0 {
		return nil
	}
	ms := make([]core.Member, n)
	for i := range ms {
		ms[i] = core.Member{Node: core.NodeID(r.int32()), Disk: core.DiskID(r.Uint()),
			InSync: r.bool()}
	}
	return ms
}

func (w *writer) definition(d *core.Definition) {
	w.string(d.Name)
	w.policy(d.Policy)
	w.keep(d.Keep)
	w.bool(d.Queue != nil)
	if d.Queue != nil {
		w.queue(d.Queue)
	}
	w.nodes(d.At)
	w.owner(d.Owner)
	w.optional(d.Labels)
}

func (r *reader) definition() core.Definition {
	d := core.Definition{Name: r.Text(), Policy: r.policy(), Keep: r.keep()}
	if r.bool() {
		d.Queue = r.queue()
	}
	d.At, d.Owner, d.Labels = r.nodes(), r.owner(), r.optional()
	return d
}

// alteration writes which fields are set in one byte, then those.
func (w *writer) alteration(a *core.Alteration) {
	var set byte
	fields := [...]bool{a.Policy != nil, a.Keep != nil, a.Queue != nil, a.At != nil, a.Labels != nil}
	for i, is := range fields {
		if is {
			set |= 1 << i
		}
	}
	w.byte(set)
	if a.Policy != nil {
		w.policy(*a.Policy)
	}
	if a.Keep != nil {
		w.keep(*a.Keep)
	}
	if a.Queue != nil {
		w.queue(a.Queue)
	}
	if a.At != nil {
		w.nodes(a.At)
	}
	if a.Labels != nil {
		w.optional(a.Labels)
	}
}

func (r *reader) alteration() *core.Alteration {
	a := &core.Alteration{}
	set := r.Byte()
	if set > 31 {
		r.Fail("update sets an unknown field")
	}
	if set&1 != 0 {
		p := r.policy()
		a.Policy = &p
	}
	if set&2 != 0 {
		k := r.keep()
		a.Keep = &k
	}
	if set&4 != 0 {
		a.Queue = r.queue()
	}
	if set&8 != 0 {
		a.At = r.nodes()
	}
	if set&16 != 0 {
		a.Labels = r.optional()
	}
	return a
}

// addresses are written in the order of their names.
func (w *writer) addresses(m map[string]string) {
	names := make([]string, 0, len(m))
	for name := range m {
		names = append(names, name)
	}
	sort.Strings(names)
	w.uint(uint64(len(names)))
	for _, name := range names {
		w.string(name)
		w.string(m[name])
	}
}

func (r *reader) addresses() map[string]string {
	n := r.Count(2)
	if n == 0 {
		return nil
	}
	m := make(map[string]string, n)
	for i := 0; i < n; i++ {
		name := r.Text()
		m[name] = r.Text()
	}
	return m
}
