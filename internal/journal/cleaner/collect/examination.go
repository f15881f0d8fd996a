package collect

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/kept"
)

// sparseDivisor is the share of a file below which its live entries are moved if holes would free too little.
const sparseDivisor = 4

// examination is the state of the sections of one file.
type examination struct {
	table    *kept.Table
	sections []kept.Section
	live     []bool
	erased   []byte
	held     bool // see useLocked

	liveBytes, liveExtents, garbageBytes int64
}

// visit examines a file, and frees its garbage if that is due.
func (c *Collector) visit(gen uint64, now core.Stamp) error {
	f := c.known[gen]
	if f == nil {
		return nil
	}
	c.operations++
	t, err := c.store.Open(gen)
	if err == nil {
		defer t.Close()
		err = c.collect(t, f, now)
	}
	if d, corrupt := err.(*format.CorruptionError); corrupt && d.Permanent() {
		c.handleUnreadable(gen, f)
		return nil
	}
	return err
}

func (c *Collector) collect(t *kept.Table, f *file, now core.Stamp) error {
	x, err := c.examine(t)
	if err != nil {
		return err
	}
	if !f.examined {
		c.checkPredecessors(x)
	}
	if x.liveBytes == 0 {
		c.remove(t.Gen())
		return nil
	}
	f.examined, f.live, f.garbage, f.discarded = true, x.liveBytes, x.garbageBytes, 0
	waste := x.liveExtents*c.cfg.BlockBytes + t.TableBytes()
	if !f.sparse && !f.relocated && !x.held && x.liveBytes*sparseDivisor < min(t.LogBytes(), waste*sparseDivisor*sparseDivisor) {
		f.sparse, c.sparse = true, append(c.sparse, t.Gen())
	}
	if f.garbage > 0 && !c.mustErase(f, now) {
		return nil
	}
	if err := c.erase(x); err != nil {
		return err
	}
	f.garbage, f.fresh, f.since = 0, false, now
	if !x.held { // no span is discarded when a held section becomes garbage
		delete(c.dirty, t.Gen())
	}
	return nil
}

// examine compares the sections of a file with the index.
func (c *Collector) examine(t *kept.Table) (x *examination, err error) {
	x = &examination{table: t}
	x.sections, err = t.Sections()
	if err == nil {
		x.erased, err = t.Erased()
	}
	if err != nil {
		return nil, err
	}
	x.live = make([]bool, len(x.sections))
	c.index.Lock()
	defer c.index.Unlock()
	for i := range x.sections {
		section := &x.sections[i]
		referenced, held := c.useLocked(section, t.Gen())
		held = held && x.erased[i] != kept.ErasedFlag
		x.live[i], x.held = referenced || held, x.held || held
		if x.live[i] {
			x.liveBytes, x.liveExtents = x.liveBytes+section.Bytes, x.liveExtents+int64(section.Count)
		} else if x.erased[i] != kept.ErasedFlag {
			x.garbageBytes += section.Bytes
		}
	}
	return x, nil
}

// useLocked reports whether a span refers to a section. If none does, held reports whether a manual repair may need the
// section, because corruption has removed its span from the index.
func (c *Collector) useLocked(section *kept.Section, gen uint64) (referenced, held bool) {
	if section.Stream == kept.Garbage {
		return false, false
	}
	s := c.index.GetLocked(section.Stream)
	if s == nil {
		return false, gen <= c.preserved
	}
	if s.Span(section.Span, gen) != nil {
		return true, false
	}
	k := s.Liveness()
	return false, s.Corruption != "" && k.NeedsPart(section.Range())
}

// erase punches holes for the sections that are neither live nor erased. One hole covers all that lies between two live extents.
func (c *Collector) erase(x *examination) error {
	if x.garbageBytes == 0 {
		return nil
	}
	type extent struct {
		pos, end int64
		live     bool
	}
	var all []extent
	for i := range x.sections {
		if !x.live[i] && x.erased[i] == kept.ErasedFlag {
			continue
		}
		extents, err := x.table.Extents(&x.sections[i])
		if err != nil {
			return err
		}
		for _, e := range extents {
			all = append(all, extent{e.Pos, e.End, x.live[i]})
		}
		if !x.live[i] {
			x.erased[i] = kept.ErasedFlag
		}
	}
	slices.SortFunc(all, func(a, b extent) int { return cmp.Compare(a.pos, b.pos) })
	for i := 0; i < len(all); i++ {
		if all[i].live {
			continue
		}
		pos := all[i].pos
		for i+1 < len(all) && !all[i+1].live {
			i++
		}
		c.operations++
		if err := x.table.File.Erase(pos, all[i].end-pos); err != nil {
			return fmt.Errorf("erase deleted records in %q: %w", x.table.Handle.Name, err)
		}
	}
	return x.table.SetErased(x.erased)
}

// checkPredecessors marks the streams as corrupt whose previous section is in a file that does not exist.
func (c *Collector) checkPredecessors(x *examination) {
	for i := range x.sections {
		if prev := x.sections[i].Prev; x.live[i] && prev != 0 && !c.files.HasKept(prev) {
			c.checkSpans(x.table.Gen())
			return
		}
	}
}

// handleUnreadable handles a file whose table is lost. It stays until no span covers it.
func (c *Collector) handleUnreadable(gen uint64, f *file) {
	if !c.checkSpans(gen) && gen > c.preserved {
		c.remove(gen)
		return
	}
	*f = file{examined: true}
	delete(c.dirty, gen)
}

// checkSpans marks the streams as corrupt that have lost a section of a span that covers a file. It reports whether any span
// covers the file.
func (c *Collector) checkSpans(gen uint64) (covered bool) {
	c.index.Lock()
	ids := c.index.IDsLocked()
	c.index.Unlock()
	for _, id := range ids {
		spans, corrupt := c.spansCovering(id, gen)
		covered = covered || len(spans) > 0
		for i := 0; i < len(spans) && !corrupt; i++ {
			if d, ok := errors.AsType[*format.CorruptionError](c.reader.CheckSpan(id, &spans[i])); ok && d.Permanent() {
				c.index.MarkCorrupt(id, d)
			}
		}
	}
	return covered
}

func (c *Collector) spansCovering(id core.StreamID, gen uint64) (spans []format.Part, corrupt bool) {
	c.index.Lock()
	defer c.index.Unlock()
	s := c.index.GetLocked(id)
	if s == nil {
		return nil, false
	}
	for i := range s.Parts {
		if s.Parts[i].Covers(gen) {
			spans = append(spans, s.Parts[i])
		}
	}
	return spans, s.Corruption != ""
}
