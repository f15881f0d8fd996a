package recycle

import (
	"slices"
	"sort"

	"trine/internal/core/varint"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/pack"
)

// publish completes the pack with the current state of the streams, and then switches the index to the new locations.
func (j *job) publish() error {
	rec := j.rec
	directory, seq := j.describe()
	p, err := j.pack.Finish(directory, j.covered, seq)
	if err == nil && j.staying != nil {
		err = j.registerKept()
	}
	rec.index.Lock()
	defer rec.index.Unlock()
	for _, m := range j.moves {
		m.changes, m.s.Publishing = m.s.Publishing, nil
	}
	if err != nil {
		return err
	}
	rec.packs, rec.covered = append(rec.packs, p), j.covered
	for _, m := range j.moves {
		s := m.s
		if m.cp && s.CheckpointAt == m.cpAt {
			s.CheckpointAt = m.cpNew
		}
		s.Parts, s.CatchUp = m.restoreTruncated(m.apply(s.Parts)), m.apply(s.CatchUp)
		s.Version++
		if m.listed {
			if m.tombstoned && !s.Tombstoned {
				s.LastLivePack = s.LastPack
			}
			s.LastPack, s.Tombstoned = p.Number, m.tombstoned
		} else if s.Removed && s.LastLog <= j.covered {
			rec.index.DeleteLocked(s.ID)
		}
		m.retainSegments(rec.files)
	}
	for _, n := range j.created {
		if !j.usesSegment(n) {
			rec.files.MarkObsolete(format.FileID{Kind: format.InSegment, Number: n})
		}
	}
	for _, f := range j.logs {
		if j.staying != nil {
			rec.log.Files.RetireKept(f)
		} else {
			rec.log.Files.Retire(f)
		}
		rec.index.ForgetLogLocked(f.Gen)
	}
	for _, p := range j.old {
		rec.packs = slices.DeleteFunc(rec.packs, func(q *pack.Pack) bool { return p == q })
		rec.files.MarkObsolete(format.FileID{Kind: format.InPack, Number: p.Number})
	}
	rec.copied.Add(j.copied)
	return nil
}

// describe returns the directory of the new pack, and the last write of the log that it includes.
func (j *job) describe() (directory []byte, seq uint64) {
	rec := j.rec
	e := varint.Encode()
	rec.index.Lock()
	defer rec.index.Unlock()
	var listed []*move
	for _, m := range j.moves {
		m.listed = !m.s.Removed || rec.needsTombstone(m.s)
		if m.listed {
			listed = append(listed, m)
		}
	}
	e.Uint(uint64(len(listed)))
	for _, m := range listed {
		m.tombstoned, m.s.Publishing = m.s.Removed, &index.Publication{}
		s, cpAt := m.s, m.s.CheckpointAt
		if m.cp && cpAt == m.cpAt {
			cpAt = m.cpNew
		}
		m.described = m.apply(s.Parts)
		pack.EncodeDescriptor(e, s, cpAt, flushedParts(m.described, s.Durable), flushedParts(m.apply(s.CatchUp), nil))
	}
	return e.Data(), rec.index.AppliedLocked()
}

// needsTombstone reports whether a pack may still describe a removed stream as present. Packs are deleted oldest first,
// and an earlier job's deletions are durable once this one has flushed the directory.
func (rec *Recycler) needsTombstone(s *index.Stream) bool {
	if !s.Tombstoned {
		return s.LastPack != 0
	}
	return slices.ContainsFunc(rec.packs, func(p *pack.Pack) bool { return p.Number == s.LastLivePack })
}

// usesSegment reports whether any stream refers to a new segment.
func (j *job) usesSegment(n uint64) bool {
	for _, m := range j.moves {
		if m.s.RefersTo(format.InSegment, n) {
			return true
		}
	}
	return false
}

// retainSegments keeps the segments that the job has appended to, even if their earlier entries were deleted meanwhile.
func (m *move) retainSegments(files *filecache.Cache) {
	for i := range m.runs {
		if u := &m.runs[i]; u.file != nil && m.s.RefersTo(format.InSegment, u.into.File) {
			files.Retain(u.file)
			delete(m.s.Uses, u.into.File) // it has grown since it was measured
		}
	}
}

// flushedParts returns the parts for a descriptor, in which an open segment ends at its recorded flush.
func flushedParts(ps []format.Part, durable *format.Part) []format.Part {
	out := slices.Clone(ps)
	for i := range out {
		p := &out[i]
		if p.Flags&format.PartOpen == 0 {
			continue
		}
		if durable != nil && durable.File == p.File {
			*p = *durable
			continue
		}
		*p = format.Part{Kind: format.InSegment, Flags: p.Flags, File: p.File, Pos: p.Pos, End: p.Pos,
			First: p.First, Last: p.First - 1, Base: p.Base, Next: p.Base, MaxTime: -1, FirstTime: -1}
	}
	return out
}

// apply returns ps with the moved parts replaced by their copies. It preserves concurrent truncations and deletions.
func (m *move) apply(ps []format.Part) []format.Part {
	out := make([]format.Part, 0, len(ps))
	runs := m.runs // those that can still follow, because they have the order of the parts
	for i := 0; i < len(ps); {
		at, n := 0, 0
		// The index is locked, and a stream can have a part for each write. Newer parts must not each scan all runs.
		if p := &ps[i]; p.Kind == format.InPack || p.Kind == format.InLog && p.File <= m.log {
			at, n = findRun(runs, ps[i:])
		}
		if n == 0 {
			out = append(out, m.unmoved(ps[i]))
			i++
			continue
		}
		u := &runs[at]
		runs, i = runs[at:], i+n
		if u.result.Kind == 0 {
			continue
		}
		p := u.result
		if last := ps[i-1].Last; last < u.old[len(u.old)-1].Last {
			if p.First > last && (u.into == nil || u.into.First > last) {
				continue
			}
			if p.Last > last {
				p.Last, p.Flags = last, p.Flags|format.PartTruncated
				p.Next = min(p.Next, ps[i-1].Next)
			}
		}
		if u.into != nil && len(out) > 0 && sameStart(&out[len(out)-1], u.into) {
			out[len(out)-1] = p
			continue
		}
		out = append(out, p)
	}
	return slices.Clone(out) // releases the capacity of the merged parts
}

// restoreTruncated adds to ps the head of a result in which a truncation has ended. Recovery keeps that head, although all
// of the old parts may be gone, because the result also covers the reclaimed entries before and between them.
func (m *move) restoreTruncated(ps []format.Part) []format.Part {
	if m.changes == nil || m.changes.CutAt == 0 {
		return ps
	}
	left, _ := format.TruncateParts(m.described, m.changes.CutAt)
	if len(left) == 0 {
		return ps
	}
	head := left[len(left)-1]
	if !slices.ContainsFunc(m.runs, func(u run) bool { return u.moved && !u.catchUp && sameStart(&u.result, &head) }) {
		return ps
	}
	if m.changes.CutBase >= 0 {
		head.Next = min(head.Next, m.changes.CutBase)
	}
	from := sort.Search(len(ps), func(i int) bool { return ps[i].First >= head.First })
	to := sort.Search(len(ps), func(i int) bool { return ps[i].First > head.Last })
	if to < len(ps) {
		head.Next = min(head.Next, ps[to].Base)
	}
	return slices.Replace(ps, from, to, head)
}

// unmoved returns a part that stays as it is. A span that the job meant to extend cannot be extended later, because the new
// tables have sections for it that it must not cover. If the extension takes place, its result replaces the span.
func (m *move) unmoved(p format.Part) format.Part {
	if p.IsSpan() && slices.ContainsFunc(m.runs, func(u run) bool { return u.into != nil && sameStart(u.into, &p) }) {
		p.Flags |= format.PartTruncated
	}
	return p
}

func sameStart(a, b *format.Part) bool { return a.Kind == b.Kind && a.File == b.File && a.Pos == b.Pos }

// findRun returns the run with whose parts ps begins, and how many of them have not been deleted meanwhile, or 0.
func findRun(runs []run, ps []format.Part) (at, n int) {
	for at := range runs {
		u := &runs[at]
		for k := 0; u.moved && k < len(u.old); k++ {
			if n < len(ps) && sameStart(&ps[n], &u.old[k]) {
				n++
			}
		}
		if n > 0 {
			return at, n
		}
	}
	return 0, 0
}
