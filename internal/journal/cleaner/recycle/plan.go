package recycle

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/pack"
	"trine/internal/journal/wal"
)

// Old packs are rewritten beyond these limits.
const (
	PacksMax     = 32
	packWasteMax = 64 << 20 // bytes beyond twice the live data
)

// job recycles one log file, the oldest packs, or both. Or it keeps several log files.
type job struct {
	rec     *Recycler
	logs    []*wal.File            // consecutive generations
	staying map[*index.Stream]bool // whose entries stay in those files; nil if the files are recycled
	old     []*pack.Pack           // the packs to recycle
	covered uint64
	moves   []*move
	pack    *pack.Writer
	created []uint64 // new segments
	pins    []*filecache.Handle
	copied  int64
	flushes []uint64 // the segments that were written
}

// move is the data of one stream in the recycled files.
type move struct {
	s          *index.Stream
	log        uint64 // the generation of the job's last log file, or 0
	runs       []run
	cp         bool // they contain its checkpoint
	cpAt       format.Location
	cpNew      format.Location
	live       index.Liveness
	listed     bool               // the new pack has a descriptor of the stream
	tombstoned bool               // that descriptor records its removal
	described  []format.Part      // the parts in that descriptor
	changes    *index.Publication // since it was encoded; nil if none of those parts remains
}

// run is a sequence of parts that are merged into at most one.
type run struct {
	old       []format.Part
	catchUp   bool              // they are catch-up entries: all are kept, because their checkpoint is not known yet
	toSegment bool              // the destination is a segment, not the new pack
	stays     bool              // the entries stay in their files, and the result is a span
	into      *format.Part      // if not nil, the preceding segment or span, to which they are appended
	file      *filecache.Handle // of into, if that is a segment
	result    format.Part       // zero if no entry is live
	moved     bool
}

// plan selects the files to recycle, and finds the streams that use them. It returns nil if no file is due.
func (rec *Recycler) plan() *job {
	rec.index.Lock()
	defer rec.index.Unlock()
	j := &job{rec: rec, covered: rec.covered}
	j.selectFiles()
	if len(j.logs) == 0 && j.old == nil {
		return nil
	}
	seen := map[*index.Stream]bool{}
	for _, s := range rec.streamsIn(j.logs) {
		seen[s] = true
	}
	if len(j.logs) > 0 {
		j.covered = j.logs[len(j.logs)-1].Gen
	}
	if len(j.logs) > 0 && j.logs[0].Gen <= rec.dueGen {
		for s := range rec.index.AllLocked() {
			if rec.compactor.AwaitsLocked(s, rec.now) { // its records may all be in packs
				seen[s] = true
			}
		}
	}
	for _, p := range j.old {
		for s := range rec.index.AllLocked() {
			if s.LastPack == p.Number || s.RefersTo(format.InPack, p.Number) {
				seen[s] = true
			}
		}
	}
	for s := range seen {
		if s.Stored {
			j.moves = append(j.moves, j.planStream(s))
		}
	}
	sort.Slice(j.moves, func(a, b int) bool { return j.moves[a].s.ID < j.moves[b].s.ID })
	return j
}

// selectFiles sets the job's log files and packs. The caller holds the index lock.
func (j *job) selectFiles() {
	rec := j.rec
	due := rec.log.Files.Recyclable(rec.cfg.LogFiles, rec.dueGen)
	if i := slices.IndexFunc(due, func(f *wal.File) bool { return f.Gen == rec.unsuitable }); i > 0 {
		due = due[:i]
	}
	if len(due) > 0 && due[0].Gen != rec.unsuitable && rec.cfg.MayKeep != nil && rec.cfg.MayKeep() {
		waiting := len(rec.log.Files.Recyclable(rec.cfg.LogFiles, 0))
		overloaded := rec.overload.update(due[0], waiting, saturatedFactor*rec.cfg.SmallBytes, rec.now)
		if logs, streams := rec.chooseKept(due, overloaded); len(logs) > 0 {
			j.old = rec.duePacks(false)
			if j.old == nil {
				j.logs, j.staying = logs, streams
			}
			return
		}
	}
	j.logs = due[:min(len(due), 1)]
	j.old = rec.duePacks(len(j.logs) > 0)
}

// duePacks returns the oldest packs if there are many or a purge has scheduled them, and the
// oldest one together with a log file if the packs hold much garbage.
func (rec *Recycler) duePacks(withLog bool) []*pack.Pack {
	if len(rec.packs) > PacksMax {
		return slices.Clone(rec.packs[:PacksMax/2])
	}
	if n := sort.Search(len(rec.packs), func(i int) bool { return rec.packs[i].Number > rec.purge.pack }); n > 0 {
		return slices.Clone(rec.packs[:min(n, PacksMax/2)])
	}
	if len(rec.packs) < 2 || !withLog {
		return nil
	}
	var size, live int64
	for _, p := range rec.packs {
		size += p.Size
	}
	for s := range rec.index.AllLocked() {
		for i := range s.Parts {
			if s.Parts[i].Kind == format.InPack {
				live += s.Parts[i].Bytes()
			}
		}
	}
	if size > 2*live+packWasteMax {
		return slices.Clone(rec.packs[:1])
	}
	return nil
}

// recycles reports whether the job recycles a file.
func (j *job) recycles(k format.FileKind, file uint64) bool {
	return k == format.InLog && len(j.logs) > 0 && file >= j.logs[0].Gen && file <= j.logs[len(j.logs)-1].Gen ||
		k == format.InPack && slices.ContainsFunc(j.old, func(p *pack.Pack) bool { return p.Number == file })
}

// planStream lists a stream's data in the recycled files. The caller holds the index lock.
func (j *job) planStream(s *index.Stream) *move {
	m := &move{s: s, live: s.Liveness()}
	if len(j.logs) > 0 {
		m.log = j.covered
	}
	if s.HasCheckpoint && j.recycles(s.CheckpointAt.Kind, s.CheckpointAt.File) {
		m.cp, m.cpAt = true, s.CheckpointAt
	}
	if j.staying[s] {
		j.planSpans(m)
	} else {
		j.planParts(m, s.Parts, j.rec.compactor.AwaitsLocked(s, j.rec.now))
	}
	regular := len(m.runs)
	j.planParts(m, s.CatchUp, false)
	for i := regular; i < len(m.runs); i++ {
		m.runs[i].catchUp = true
	}
	return m
}

// planParts groups the parts that move into runs. If separate is set, all parts in packs move too, and every run goes to a
// segment, however small it is. The caller holds the index lock.
func (j *job) planParts(m *move, ps []format.Part, separate bool) {
	age := j.rec.index.SegmentAgeLocked(m.s)
	for i := 0; i < len(ps); {
		from := i
		bytes, moves, first, last := int64(0), separate, core.Stamp(-1), core.Stamp(-1)
		for ; i < len(ps) && (ps[i].Kind == format.InPack || j.recycles(ps[i].Kind, ps[i].File)); i++ {
			p := &ps[i]
			if format.ExceedsSpan(first, p.MaxTime, age) {
				break
			}
			if first < 0 {
				first = p.FirstTime
			}
			bytes, last = bytes+p.Bytes(), max(last, p.MaxTime)
			moves = moves || j.recycles(p.Kind, p.File)
		}
		switch {
		case i == from:
			i++
		case !moves:
		case bytes < j.rec.cfg.SmallBytes && !separate:
			j.planSmall(m, ps[from:i])
		default:
			u := run{old: slices.Clone(ps[from:i]), toSegment: true}
			if from > 0 && m.s != j.rec.compactor.Paused() {
				if p := ps[from-1]; p.Kind == format.InSegment && p.Flags == 0 && !format.ExceedsSpan(p.FirstTime, last, age) &&
					p.Bytes()+bytes <= j.rec.index.SegmentBytesLocked(m.s) {
					u.into, u.file = &p, j.rec.files.Pin(p.Kind, p.File)
					j.pins = append(j.pins, u.file)
				}
			}
			m.runs = append(m.runs, u)
		}
	}
}

// planSmall moves only the parts whose files are recycled, into the new pack.
func (j *job) planSmall(m *move, ps []format.Part) {
	for from := 0; from < len(ps); {
		to := from
		for to < len(ps) && j.recycles(ps[to].Kind, ps[to].File) {
			to++
		}
		if to > from {
			m.runs = append(m.runs, run{old: slices.Clone(ps[from:to])})
		}
		from = max(to, from+1)
	}
}
