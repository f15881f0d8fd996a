package recycle

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/kept"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// spanGapMax is how many generations may lie between two sections of a span. It limits the tables that a seek reads in vain.
const spanGapMax = 64

// errNotKept means that a log file of a job must be copied after all.
var errNotKept = errors.New("a log file cannot be kept")

// planSpans groups a stream's parts in the job's log files into runs that become spans. The caller holds the index lock.
func (j *job) planSpans(m *move) {
	ps := m.s.Parts
	limit, age := j.rec.index.SegmentBytesLocked(m.s), j.rec.index.SegmentAgeLocked(m.s)
	for i := 0; i < len(ps); {
		if !j.recycles(ps[i].Kind, ps[i].File) {
			i++
			continue
		}
		u, from := run{stays: true}, i
		span := format.Part{Kind: format.InKept, File: ps[i].File, FirstTime: -1}
		if i > 0 && ps[i-1].IsSpan() && m.s != j.rec.compactor.Paused() && extends(&ps[i-1], &ps[i], limit, age) {
			into := ps[i-1]
			u.into, u.result, span = &into, into, into
		}
		for ; i == from || i < len(ps) && j.recycles(ps[i].Kind, ps[i].File) && extends(&span, &ps[i], limit, age); i++ {
			span.LaterFiles, span.End = uint32(ps[i].File-span.File), span.End+ps[i].Bytes()
			if span.FirstTime < 0 {
				span.FirstTime = ps[i].FirstTime
			}
		}
		u.old = slices.Clone(ps[from:i])
		m.runs = append(m.runs, u)
	}
}

// extends reports whether a part of the log can be added to a span, given the size and the age of the stream's segments.
func extends(span, p *format.Part, limit, age int64) bool {
	if span.Flags&format.PartTruncated != 0 || span.Bytes() >= limit || p.File-span.LastFile() > spanGapMax ||
		format.ExceedsSpan(span.FirstTime, p.MaxTime, age) {
		return false
	}
	// A span that is half full ends at a round generation. The spans of similar streams thus end together, and retention
	// frees whole files.
	shift := bits.Len64((p.File - span.File) / 2)
	return 2*span.Bytes() < limit || p.File>>shift == span.LastFile()>>shift
}

// pending is a part of the log whose entries a scan has yet to find.
type pending struct {
	part  *format.Part
	run   *run
	found core.Index
}

// tableBuilder lists the sections of one log file, and extends the results of their runs.
type tableBuilder struct {
	gen        uint64
	largeNote  int64 // size from which a note is erased
	parts      map[core.StreamID][]pending
	sections   map[*run]*kept.Draft
	drafts     []*kept.Draft
	garbage    kept.Draft
	keptBytes  int64
	incomplete int // parts with entries that were not found yet
}

// writeTables appends the tables to the job's log files, and flushes them. It returns errNotKept without changing a file if
// one is corrupt, or if erasing its garbage would cost about as much as the copy.
func (j *job) writeTables() error {
	var tables [][]*kept.Draft
	for _, f := range j.logs {
		b := j.newTableBuilder(f)
		err := kept.Scan(f, b.add)
		if err != nil || b.incomplete != 0 || int64(b.garbage.Count)*j.rec.cfg.SmallBytes/blockDivisor > b.keptBytes/2 {
			j.rec.unsuitable = f.Gen
			return errNotKept
		}
		if b.garbage.Count > 0 {
			b.drafts = append(b.drafts, &b.garbage)
		}
		tables = append(tables, b.drafts)
	}
	for i, f := range j.logs {
		if err := kept.WriteTable(f, j.rec.dir.ID, tables[i]); err != nil {
			return err
		}
	}
	return datadir.ForEach(len(j.logs), j.rec.cfg.FlushesAtOnce, func(i int) error { return j.logs[i].Data.Sync() })
}

func (j *job) newTableBuilder(f *wal.File) *tableBuilder {
	b := &tableBuilder{gen: f.Gen, largeNote: j.rec.cfg.SmallBytes / extentDivisor,
		parts: map[core.StreamID][]pending{}, sections: map[*run]*kept.Draft{}}
	for _, m := range j.moves {
		for i := range m.runs {
			u := &m.runs[i]
			for k := 0; k < len(u.old) && u.stays; k++ {
				if p := &u.old[k]; p.File == f.Gen {
					b.parts[m.s.ID] = append(b.parts[m.s.ID], pending{part: p, run: u})
					b.incomplete++
				}
			}
		}
	}
	return b
}

// add takes the next frame of the file.
func (b *tableBuilder) add(pos int64, h *format.Header, data []byte) {
	if !h.IsEntry() {
		if h.Stream == core.CatalogStream && h.Kind != format.NoteState || h.Size() >= b.largeNote { // the metadata has secrets
			b.garbage.AddGarbage(pos, h.Size())
		}
		return
	}
	parts := b.parts[h.Stream]
	if len(parts) == 0 || pos < parts[0].part.Pos || pos >= parts[0].part.End || h.Flags&format.FlagCatchUp != 0 ||
		h.Index != parts[0].part.First+parts[0].found {
		b.garbage.AddGarbage(pos, h.Size())
		return
	}
	b.addEntry(parts[0].run, pos, h, data)
	parts[0].found++
	if h.Index == parts[0].part.Last {
		b.parts[h.Stream] = parts[1:]
		b.incomplete--
	}
}

// addEntry adds an entry to the section and to the span of its run.
func (b *tableBuilder) addEntry(u *run, pos int64, h *format.Header, data []byte) {
	span, section := &u.result, b.sections[u]
	if section == nil {
		section = &kept.Draft{Section: kept.Section{Stream: h.Stream, Prev: span.LastFile()}}
		if span.Kind == 0 {
			*span = format.Part{Kind: format.InKept, File: b.gen, Pos: pos, End: pos, First: h.Index, Last: h.Index - 1,
				Base: h.Base, MaxTime: -1, FirstTime: -1}
		}
		section.Span, section.MaxTime = span.First, span.MaxTime
		b.sections[u], b.drafts = section, append(b.drafts, section)
	}
	section.AddEntry(pos, h, data)
	b.keptBytes += h.Size()
	if h.Index != span.Last+1 {
		span.Flags |= format.PartGaps
	}
	if span.FirstTime < 0 {
		span.FirstTime = format.MaxTimestamp(h, data)
	}
	span.LaterFiles, span.End = uint32(b.gen-span.File), span.End+h.Size()
	span.Last, span.Next, span.MaxTime = h.Index, h.Next(), section.MaxTime
	u.moved = true
}

// removeTable removes a table that an interrupted job has left in a log file that is now copied. Recovery would otherwise
// take the file for a kept one.
func (j *job) removeTable(f *wal.File) error {
	has, err := kept.HasTable(f.Data, j.rec.dir.ID, f.Gen)
	if err != nil {
		return format.Corrupt(f.Name, f.End, err)
	}
	if !has {
		return nil
	}
	return datadir.TruncateAndSync(f.Data, f.End)
}

// registerKept renames the job's log files, and makes them readable as kept files. The pack must be durable. The new name
// only saves recovery from reading a file, so it needs no flush, and a full disk may prevent it.
func (j *job) registerKept() error {
	for _, f := range j.logs {
		name := j.rec.dir.FileName(format.FileID{Kind: format.InKept, Number: f.Gen})
		err := j.rec.dir.Rename(f.Name, name)
		if vfs.Full(err) {
			name = f.Name
		} else if err != nil {
			return j.rec.dir.Fail(fmt.Errorf("keep log %q: %w", f.Name, err))
		}
		j.rec.files.AddKept(f.Gen, name)
	}
	return nil
}
