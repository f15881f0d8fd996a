package stream

import (
	"cmp"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

// table is one of the two tables of core.Tracking.
type table map[string]tracked

type tracked struct {
	name    string
	value   uint64
	changed core.Index
}

func (t *tracked) fields(c *wire.Coder) {
	c.Text(1, &t.name)
	wire.Uint(c, 2, &t.value)
	wire.Int(c, 3, &t.changed)
}

func (t *table) set(name string, value uint64, at core.Index) {
	if *t == nil {
		*t = table{}
	}
	(*t)[name] = tracked{name, value, at}
}

// evict enforces core.TrackedMax after the entry at index has been applied, and keeps the names that this entry has
// set. It drops many names at once, so that new names do not sort the table each time.
func (t table) evict(index core.Index) {
	if len(t) <= core.TrackedMax {
		return
	}
	all := t.sorted()
	slices.SortStableFunc(all, func(a, b tracked) int { return cmp.Compare(a.changed, b.changed) })
	for _, old := range all[:len(all)-core.TrackedMax*7/8] {
		if old.changed < index {
			delete(t, old.name)
		}
	}
}

// changes returns what an entry must set to apply an update. merge returns the new value of an existing name.
//
// If the update causes an eviction, the result also contains the unchanged names, which protects them from eviction.
// Otherwise, a standby could evict names that its primary still has.
func (t table) changes(update []core.Tracked, evicts bool, merge func(old, value uint64) uint64) (changes []core.Tracked) {
	size := len(t)
	for _, u := range update {
		if _, exists := t[u.Name]; !exists {
			size++
		}
	}
	for _, u := range update {
		old, exists := t[u.Name]
		if exists {
			u.Value = merge(old.value, u.Value)
		}
		if !exists || u.Value != old.value || evicts && size > core.TrackedMax {
			changes = append(changes, u)
		}
	}
	return changes
}

func (t table) sorted() []tracked {
	return slices.SortedFunc(maps.Values(t), func(a, b tracked) int { return cmp.Compare(a.name, b.name) })
}

// list returns all values, or that of one name.
func (t table) list(all bool, name string) (out []core.Tracked) {
	if one, ok := t[name]; ok && !all {
		return []core.Tracked{{Name: name, Value: one.value}}
	}
	if all && len(t) > 0 {
		for _, one := range t.sorted() {
			out = append(out, core.Tracked{Name: one.name, Value: one.value})
		}
	}
	return out
}

// code encodes or decodes the table as field n of a checkpoint.
func (t *table) code(c *wire.Coder, n wire.Number) {
	all := t.sorted()
	if wire.List(c, n, &all, (*tracked).fields); c.Reading() {
		for _, one := range all {
			t.set(one.name, one.value, one.changed)
		}
	}
}

// trackBatch records the ID of a named producer's batch.
func (m *Memory) trackBatch(h *record.Header, e *core.Entry) {
	if n, ok := record.NamedBatchOf(h, e.Data); ok {
		m.named.set(n.Producer, n.Last, e.Index)
		m.named.evict(e.Index)
	}
}

// trackingEntry is the content of a core.EntryTracking.
type trackingEntry struct {
	core.Tracking
	keepOffsets bool // it evicts no stored offset; set from core.SafeDefaultsVersion on
}

func (t *trackingEntry) fields(c *wire.Coder) {
	t.Fields(c)
	c.Flag(4, &t.keepOffsets)
}

// track applies a core.EntryTracking.
func (m *Memory) track(e *core.Entry) {
	var t trackingEntry
	if wire.Decode(e.Data, t.fields) != nil {
		return // not written by this package; every replica ignores it
	}
	for _, p := range t.Producers {
		m.named.set(p.Name, p.Value, e.Index)
	}
	for _, o := range t.Offsets {
		m.offsets.set(o.Name, o.Value, e.Index)
	}
	m.named.evict(e.Index)
	if !t.keepOffsets {
		m.offsets.evict(e.Index)
	}
}

// CheckNamed returns Mismatch if a named producer's batch does not continue at the producer's highest ID, and New for
// all other batches.
func (m *Memory) CheckNamed(h *record.Header, batch []byte) Verdict {
	if n, ok := record.NamedBatchOf(h, batch); ok && n.After != m.highest(n.Producer) {
		return Mismatch
	}
	return New
}

func (m *Memory) highest(producer string) core.HighestID {
	t, ok := m.named[producer]
	return core.HighestID{ID: t.value, Set: ok}
}

// TrackingEntries returns the entry that applies the update of a request, or none if the update changes nothing. If it
// leaves out stored offsets because of core.StoredOffsetsBytesMax, it also returns an error.
func (m *Memory) TrackingEntries(r *core.TrackRequest, version int) (entries []core.Entry, full *core.Error) {
	e, offsets := trackingEntry{keepOffsets: version >= core.SafeDefaultsVersion}, r.Update.Offsets
	if r.RoleRevision == 0 && len(m.offsets) > 0 { // links and restores copy a table that was limited at its source
		offsets, full = m.offsets.admit(offsets)
	}
	e.Producers = m.named.changes(r.Update.Producers, true, func(old, value uint64) uint64 { return max(old, value) })
	e.Offsets = m.offsets.changes(offsets, !e.keepOffsets, func(_, value uint64) uint64 { return value })
	if e.Empty() {
		return nil, full
	}
	return []core.Entry{{Kind: core.EntryTracking, Data: wire.Append(nil, e.fields)}}, full
}

// admit returns the part of an update that keeps the table within core.StoredOffsetsBytesMax.
func (t table) admit(update []core.Tracked) (admitted []core.Tracked, full *core.Error) {
	isNew := func(u core.Tracked) bool {
		_, exists := t[u.Name]
		return !exists
	}
	if (len(t)+len(update))*(core.StoredOffsetBytes("")+core.TrackedNameMax) <= core.StoredOffsetsBytesMax || !slices.ContainsFunc(update, isNew) {
		return update, nil
	}
	room := core.StoredOffsetsBytesMax
	for name := range t {
		room -= core.StoredOffsetBytes(name)
	}
	for _, u := range update {
		if size := core.StoredOffsetBytes(u.Name); isNew(u) && size <= room {
			room -= size
		} else if isNew(u) {
			full = cmp.Or(full, core.Fail("store offset", core.TooLarge, "cannot add consumer %q: the stream's %d offsets have reached the limit of %d bytes",
				u.Name, len(t), core.StoredOffsetsBytesMax))
			continue
		}
		admitted = append(admitted, u)
	}
	return admitted, full
}

// Tracking returns the values of all names, or those of one name.
func (m *Memory) Tracking(all bool, name string) core.Tracking {
	return core.Tracking{Producers: m.named.list(all, name), Offsets: m.offsets.list(all, name)}
}

// LowestOffset returns the lowest offset that a consumer has stored, and reports whether there is any.
func (m *Memory) LowestOffset() (lowest uint64, ok bool) {
	for _, stored := range m.offsets { // the order does not affect the minimum
		if !ok || stored.value < lowest {
			lowest, ok = stored.value, true
		}
	}
	return lowest, ok
}

// AllTracking returns the values of all names, or nil if there are none.
func (m *Memory) AllTracking() *core.Tracking {
	if len(m.named) == 0 && len(m.offsets) == 0 {
		return nil
	}
	t := m.Tracking(true, "")
	return &t
}
