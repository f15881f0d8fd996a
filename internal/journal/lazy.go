package journal

import (
	"fmt"
	"path"
	"syscall"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/vfs"
)

// WriteLazy carries out Writes by way of the streams' own segments and returns once
// they are in the page cache: they survive the process, not the machine. Votes,
// cuts, installs, removals, rules and trims are flushed through the log first; a
// checkpoint is noted by the cleaner once what it covers was flushed. Refusals are
// as WriteEach gives them.
func (j *Journal) WriteLazy(ws []core.Write) ([]Refusal, error) {
	return j.lazy.Write(ws)
}

// LazyWriter writes to the unsynced path. Different writers may run concurrently if no two of them, and no call of
// WriteEach, WriteLazy or WriteFill, write to the same stream at a time. A writer needs no cleanup.
type LazyWriter struct {
	j     *Journal
	round round
}

// NewLazyWriter returns an additional writer for the unsynced path.
func (j *Journal) NewLazyWriter() *LazyWriter { return &LazyWriter{j: j} }

// Write is like [Journal.WriteLazy]. Only one goroutine may call it at a time.
func (w *LazyWriter) Write(ws []core.Write) ([]Refusal, error) {
	return w.round.carryOut(w.j, ws, false)
}

// WriteFill carries out Writes that do nothing but fill in entries below a checkpoint
// to come, of streams on either road, and returns once they are flushed: a large body
// goes straight to where it will stay, beside what others wait for and in parts no larger
// than one call brings.
func (j *Journal) WriteFill(ws []core.Write) ([]Refusal, error) {
	return j.fill.carryOut(j, ws, true)
}

func (r *round) carryOut(j *Journal, ws []core.Write, fills bool) ([]Refusal, error) {
	if err := j.writable(); err != nil {
		return nil, err
	}
	size := entryBytes(ws)
	j.cleaner.written.Add(size)
	r.begin(j, j.appending.Add(size)-size)
	defer j.appending.Add(-size)
	defer r.leave()
	r.fills, r.newFile = fills, false
	if r.has == nil || len(r.has)+len(r.later) > core.KeptMost { // a map keeps what it had at most
		r.has, r.later = map[lazyList]bool{}, map[core.StreamID]bool{}
	}
	for i := range ws {
		first, then := inOrder(&ws[i])
		ok, err := r.take(first)
		if ok && then != nil {
			_, err = r.take(then)
		}
		if err != nil {
			return r.refused, err
		}
	}
	err := r.finish()
	return r.refused, err
}

// leave ends a call. Control records are rarely large on this path, so a large buffer for them is not kept.
func (r *round) leave() {
	r.group.leave()
	r.short = nil
	if len(r.writes) > 0 && cap(r.writes[0].buf) > largeData {
		r.writes = nil
	}
}

// inOrder parts a Write where its notes and its entries go another way than its
// fields: what is filled in comes before an install, votes and trims after entries.
func inOrder(w *core.Write) (one, other *core.Write) {
	if len(w.Entries) == 0 || w.State == nil && w.Trim == 0 && (!w.Fill || w.Install == nil) {
		return w, nil
	}
	first, then := *w, *w
	first.State, first.Trim, first.Checkpoint, first.Reclaim = nil, 0, nil, nil
	then.Keep, then.Remove, then.Cut, then.Entries, then.Fill, then.Anew = nil, false, 0, nil, false, false
	if w.Fill {
		first.Install, first.Cut = nil, 0
		then.Cut = w.Cut
	} else {
		then.Install = nil
	}
	return &first, &then
}

// take plans a Write, or refuses it; an error is the journal's end.
func (r *round) take(w *core.Write) (ok bool, err error) {
	if err = r.plan(w); err == nil {
		return true, nil
	}
	if core.KindOf(err) == core.Unknown {
		return false, r.j.fail(err)
	}
	r.refuse(w, err)
	return false, nil
}

var (
	errBarred  = fmt.Errorf("an earlier write to this stream was rejected: %w", syscall.ENOSPC)
	errLogFull = fmt.Errorf("no space left for the write-ahead log: %w", syscall.ENOSPC)
)

// round is Writes of which no stream's notes must wait for another's entries: first
// all notes, then all entries. The next one has its memory.
type round struct {
	group
	appends []lazyAppend
	has     map[lazyList]bool      // with entries in appends
	later   map[core.StreamID]bool // with anything in appends that follows the notes
	short   map[core.StreamID]bool // lack entries that were planned in this call
	toFlush []core.StreamID        // that have reached LocalRules.FlushRecords
	newFile bool
	fills   bool // for WriteFill
	buf     []byte
}

type lazyList struct {
	stream core.StreamID
	fill   bool
}

type lazyAppend struct {
	s *stream
	w *core.Write
}

func (r *round) plan(w *core.Write) error {
	again := w.Fill && len(w.Entries) > 0 && w.Entries[0].Index <= r.stream(w.Stream).fillTip
	if (w.Remove || w.Install != nil || w.Cut != 0 || w.State != nil || w.Trim != 0 ||
		w.Keep != nil || w.Anew || again) &&
		r.later[w.Stream] {
		if err := r.finish(); err != nil {
			return err
		}
		r.writes = r.writes[:0]
	}
	if err := r.check(w); err != nil {
		return err
	}
	r.split()
	lw, s := &r.writes[len(r.writes)-1], r.stream(w.Stream)
	lw.of = append(lw.of, w)
	r.giveUp(s, lw, w)
	if w.Remove {
		r.remove(s, lw)
	}
	if !r.fills {
		if err := r.takeRoad(s, lw, w, core.FlushLazy); err != nil {
			return err
		}
	}
	if w.Anew {
		r.unfill(s, lw)
	}
	if err := r.replace(s, lw, w); err != nil {
		return err
	}
	if w.Install != nil && !w.Fill && len(w.Entries) > 0 {
		// The entries replace some that may have been acknowledged, so they must take effect together with the note.
		r.entries(s, lw, w, 0)
		rest := *w
		rest.Entries, w = nil, &rest
	}
	if err := r.flushTrimmed(s, w.Trim); err != nil {
		return err
	}
	r.notes(lw, w)
	if len(w.Entries) > 0 {
		if l := (lazyList{w.Stream, w.Fill}); !r.has[l] {
			r.has[l] = true
			if err := r.segment(s, lw, w); err != nil {
				return err
			}
		}
		if last := w.Entries[len(w.Entries)-1].Index; w.Fill {
			s.fillTip = last
		} else {
			s.tip = last
		}
	}
	if w.Checkpoint != nil {
		s.tipCP = max(s.tipCP, w.Checkpoint.Index)
	}
	r.later[w.Stream] = r.later[w.Stream] || len(w.Entries) > 0 || w.Checkpoint != nil ||
		w.Reclaim != nil
	r.appends = append(r.appends, lazyAppend{s, w})
	return nil
}

// segment sees to it that the stream has an open segment with room.
func (r *round) segment(s *stream, lw *logWrite, w *core.Write) error {
	r.j.mu.Lock()
	if !w.Fill {
		s.writing = true // until this round is over: the segment that is open now stays open
	}
	old, roll := r.j.openPartLocked(s, w.Fill)
	r.j.mu.Unlock()
	if old.kind != 0 && !r.ended[lazyList{s.id, w.Fill}] {
		if !roll && old.last < w.Entries[0].Index {
			return nil
		}
		if err := r.closeOpen(s, lw, w.Fill); err != nil {
			return err
		}
	}
	r.hold(s)
	n, err := r.j.newSegment(s.id)
	if err != nil {
		return err
	}
	r.newFile, r.segments = true, append(r.segments, ownSegment{s.id, n})
	e := &w.Entries[0]
	lw.Add(Head{Stream: s.id, Kind: NoteSegment}, segmentNote(n, e.Index, e.Base, w.Fill))
	r.j.mu.Lock()
	s.roll = false
	r.j.mu.Unlock()
	return nil
}

// openPart copies the open segment as it is, kind 0 where there is none, and says
// whether it is to end.
func (j *Journal) openPart(s *stream, fill bool) (p part, roll bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.openPartLocked(s, fill)
}

func (j *Journal) openPartLocked(s *stream, fill bool) (p part, roll bool) {
	if o := s.open(fill); o != nil {
		p = *o
	}
	return p, s.roll || p.bytes() >= j.segmentBytes(s)
}

// closeOpen flushes the open segment, if there is one, and notes that it ends here.
func (g *group) closeOpen(s *stream, lw *logWrite, fill bool) error {
	l := lazyList{s.id, fill}
	p, _ := g.j.openPart(s, fill)
	if p.kind == 0 || g.ended[l] {
		return nil
	}
	g.hold(s)
	g.end(l)
	if p, _ = g.j.openPart(s, fill); p.kind == 0 {
		return nil // the cleaner gave it up meanwhile
	}
	if err := g.j.syncSegment(p.file); err != nil {
		return err
	}
	p.flags &^= partOpen
	lw.Add(Head{Stream: s.id, Kind: NoteFlushed}, flushedNote(&p, fill))
	return nil
}

// end notes that the open segment ends with the notes that are gathered.
func (g *group) end(l lazyList) {
	if g.ended == nil {
		g.ended = map[lazyList]bool{}
	}
	g.ended[l] = true
}

func segmentNote(number uint64, first core.Index, base core.Offset, fill bool) []byte {
	return varint.Of(func(e *varint.Encoder) {
		e.Uint(number)
		e.Int(int64(first))
		e.Int(int64(base))
		e.Bool(fill)
	})
}

func flushedNote(p *part, fill bool) []byte {
	return varint.Of(func(e *varint.Encoder) {
		putPart(e, p)
		e.Bool(fill)
	})
}

// segmentBytes is where the stream's segments end. Call it with mu held.
func (j *Journal) segmentBytes(s *stream) int64 {
	if s.keep != nil && s.keep.SegmentBytes > 0 {
		return s.keep.SegmentBytes
	}
	return j.opt.SegmentBytes
}

// newSegment makes an empty segment. The directory is yet to be flushed.
func (j *Journal) newSegment(id core.StreamID) (uint64, error) {
	n := j.draw(&j.number)
	name := j.fileName(fileKey{inSegment, n})
	f, err := j.fs.Create(name)
	if err == nil {
		_, err = f.WriteAt(fileHead(segmentMagic, j.disk, n, id), 0)
		if e := f.Close(); err == nil {
			err = e
		}
	}
	if err != nil {
		err = fmt.Errorf("create segment %q: %w", name, err)
		if vfs.Full(err) {
			j.fs.Remove(name)
			return 0, &core.Error{Op: "write journal", Name: streamName(id), Kind: core.Full, Err: err}
		}
	}
	return n, err
}

func (j *Journal) syncSegment(number uint64) error {
	j.mu.Lock()
	h := j.pin(inSegment, number)
	j.mu.Unlock()
	return j.sync(h)
}

// sync flushes a pinned file and lets go of it.
func (j *Journal) sync(h *handle) error {
	f, err := j.file(h)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = j.verifyInherited(h, f)
	}
	j.release([]*handle{h})
	return err
}

// takeRoad notes that a stream takes another road from here on. The old one is
// flushed first.
func (g *group) takeRoad(s *stream, lw *logWrite, w *core.Write, road core.Flush) error {
	if s.tipRoad == road || !w.Sync && len(w.Entries) == 0 && w.Install == nil &&
		(s.tipKnown || w.State == nil) {
		return nil
	}
	g.hold(s)
	if road == core.FlushEach {
		for _, fill := range []bool{false, true} {
			if err := g.closeOpen(s, lw, fill); err != nil {
				return err
			}
		}
	}
	lw.Add(Head{Stream: s.id, Kind: NoteRoad, Count: int32(road)}, nil)
	s.tipRoad, s.tipKnown = road, true
	return nil
}

// finish carries out a round.
func (r *round) finish() error {
	defer r.letGo()
	defer r.rest()
	if r.newFile {
		r.newFile = false
		if err := r.j.fs.SyncDir(path.Join(r.j.dir, segmentDir)); err != nil {
			return r.j.fail(err)
		}
	}
	before := len(r.refused)
	r.ended = nil
	if err := r.commit(); err != nil {
		return err
	}
	logFull := len(r.refused) > before
	r.refused = r.refused[:before]
	if logFull {
		r.removeUnusedSegments()
	}
	r.segments = nil
	for _, a := range r.appends {
		var err error
		switch {
		case logFull:
			err = errLogFull
		case r.short[a.s.id] && (len(a.w.Entries) > 0 || a.w.Checkpoint != nil):
			err = errBarred
		case len(a.w.Entries) > 0:
			err = r.append(a.s, a.w)
		}
		switch {
		case err == nil:
			r.j.postpone(a.s, a.w)
		case vfs.Full(err):
			r.refuseAppend(a.w, err)
		default:
			return r.j.fail(err)
		}
	}
	if r.fills {
		return r.flush()
	}
	return r.j.flushBacklogs(r.toFlush)
}

// refuseAppend refuses a write that was planned, and then found no space.
func (r *round) refuseAppend(w *core.Write, cause error) {
	if r.short == nil {
		r.short = map[core.StreamID]bool{}
	}
	r.short[w.Stream] = true
	r.refuse(w, &core.Error{Op: "write journal", Name: streamName(w.Stream), Kind: core.Full, Err: cause})
}

// rest lets the cleaner at the open segments again.
func (r *round) rest() {
	r.j.mu.Lock()
	defer r.j.mu.Unlock()
	for l := range r.has {
		if !l.fill {
			r.j.streamOf(l.stream).writing = false
		}
	}
	clear(r.has)
	clear(r.later)
	r.appends, r.toFlush = core.Emptied(r.appends), nil
}

// flush has all that was filled in on disk, each segment at once.
func (r *round) flush() error {
	done := map[uint64]bool{}
	for _, a := range r.appends {
		p, _ := r.j.openPart(a.s, true)
		if p.kind == 0 || done[p.file] {
			continue
		}
		done[p.file] = true
		if err := r.j.syncSegment(p.file); err != nil {
			return r.j.fail(err)
		}
	}
	return nil
}

// postpone keeps a checkpoint until the entries that it covers are flushed.
func (j *Journal) postpone(s *stream, w *core.Write) {
	if w.Checkpoint == nil && w.Reclaim == nil && !w.FlushSoon {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if w.Checkpoint != nil {
		s.pend = w.Checkpoint
	}
	if w.Reclaim != nil {
		s.pendRec = w.Reclaim
	}
	s.flushSoon = s.flushSoon || w.FlushSoon
	j.wait(s)
}
