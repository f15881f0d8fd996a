package journal

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/varint"
)

const (
	restMs        = 1000 // an unsynced stream that was not written to for so long is flushed
	flushesAStep  = 16
	flushesAtStop = 256
	waitersAStep  = 512
)

// settle flushes all segments and notes all checkpoints, before a stop in order. Where the log
// has no room for the notes, the segments are flushed all the same: a start reads on from there.
func (j *Journal) settle() (full error) {
	for {
		did, err := j.flushWaiting(0, true)
		if core.KindOf(err) == core.Full {
			full = err
		} else if err != nil {
			return err
		}
		if !did {
			return full
		}
	}
}

// wait puts a stream on the list of those whose open segment is to be flushed. Call
// it with mu held.
func (j *Journal) wait(s *stream) {
	if !s.waiting {
		s.waiting = true
		j.waiting = append(j.waiting, s)
	}
}

// flushWaiting flushes open segments of streams that rest, or that have a checkpoint to note;
// of all of them where the journal closes.
func (j *Journal) flushWaiting(now core.Stamp, closing bool) (did bool, err error) {
	ss := j.due(now, closing)
	if len(ss) == 0 {
		return false, nil
	}
	err = j.flushOpen(ss, closing)
	for i := 0; i < len(ss) && err == nil && !closing; i++ {
		err = j.rollIfRequested(ss[i])
	}
	if core.KindOf(err) == core.Full && !closing {
		j.mu.Lock()
		for _, s := range ss {
			j.wait(s)
		}
		j.mu.Unlock()
	}
	return true, err
}

// due takes from the list whose turn it is.
func (j *Journal) due(now core.Stamp, closing bool) (ss []*stream) {
	j.mu.Lock()
	defer j.mu.Unlock()
	n, most := min(len(j.waiting), waitersAStep), flushesAStep
	if closing {
		most = flushesAtStop
	}
	var left []*stream
	for i, s := range j.waiting[:n] {
		if len(ss) == most {
			left = append(left, j.waiting[i:n]...)
			break
		}
		end := int64(0)
		if p := s.open(false); p != nil {
			end = p.end
		}
		switch {
		case s.pend != nil || s.pendRec != nil || s.flushSoon || closing || end == s.restEnd && now-s.restAt >= restMs:
			s.waiting = false
			ss = append(ss, s)
		default:
			if end != s.restEnd {
				s.restEnd, s.restAt = end, now
			}
			left = append(left, s)
		}
	}
	// who waits on goes to the back, so that all are looked at in turn
	j.waiting = append(slices.Clone(j.waiting[n:]), left...)
	return ss
}

// openFlush is a stream whose open segment is flushed as far as p goes.
type openFlush struct {
	s     *stream
	p     part       // kind 0: it has none
	last  core.Index // the stream's last entry before the flush
	cp    *core.Checkpoint
	rec   *core.Reclaim
	noted bool

	// What was waiting before the flush, and stream.ver at that time.
	earlierCP  *core.Checkpoint
	earlierRec *core.Reclaim
	ver        uint32
}

// flushOpen flushes the open segments of streams and then notes how far they go, with the
// checkpoints that waited for that, in one write of the log. What is filled in waits for its
// install.
func (j *Journal) flushOpen(ss []*stream, atOnce bool) error {
	all := make([]openFlush, len(ss))
	var hs []*handle
	j.mu.Lock()
	for i, s := range ss {
		all[i] = openFlush{s: s, last: s.last, earlierCP: s.pend, earlierRec: s.pendRec, ver: s.ver}
		s.dirty = false
		if o := s.open(false); o != nil {
			all[i].p = *o
			hs = append(hs, j.pin(inSegment, o.file)) // before the stream can let go of it
		}
	}
	j.mu.Unlock()
	if err := j.syncAll(hs, atOnce); err != nil {
		return err
	}
	for len(all) > 0 { // streams whose writer is closing a segment do not delay the others
		ids := make([]core.StreamID, len(all))
		for i := range all {
			ids[i] = all[i].s.id
		}
		locked := j.shape.lockFree(ids)
		var ready, busy []openFlush
		for _, o := range all {
			if slices.Contains(locked, o.s.id) {
				ready = append(ready, o)
			} else {
				busy = append(busy, o)
			}
		}
		err := j.noteFlushed(ready)
		j.shape.unlock(locked...)
		if err != nil {
			return err
		}
		all = busy
	}
	return nil
}

// noteFlushed records flushes in the log. Call it with the streams' shape locks held.
func (j *Journal) noteFlushed(all []openFlush) error {
	j.ownMu.Lock()
	defer j.ownMu.Unlock()
	j.own.Reset()
	for from, i := 0, 0; i < len(all); i++ {
		j.noteOpen(&all[i])
		if j.own.Size() < splitBytes && i+1 < len(all) {
			continue
		}
		if !j.own.Empty() {
			if err := j.commit(&j.own); err != nil {
				return err
			}
			j.notedOpen(all[from : i+1])
		}
		from = i + 1
		j.own.Reset()
	}
	return nil
}

// noteOpen adds to the journal's own write what is to be noted of a stream.
func (j *Journal) noteOpen(o *openFlush) {
	s, p := o.s, &o.p
	q, _ := j.openPart(s, false)
	j.mu.Lock()
	known, gone := s.durable, s.removed
	o.cp, o.rec = s.pend, s.pendRec
	if !o.covers() && o.ver == s.ver { // a fast writer replaces its checkpoint during every flush
		o.cp, o.rec = o.earlierCP, o.earlierRec
	}
	j.mu.Unlock()
	if gone {
		return
	}
	before := j.own.frames
	if q.file == p.file && p.kind != 0 && (known == nil || known.end < p.end) {
		j.own.Add(Head{Stream: s.id, Kind: NoteFlushed}, flushedNote(p, false))
	}
	if o.covers() && o.cp != nil {
		j.own.Add(Head{Stream: s.id, Kind: NoteCheckpoint}, varint.EncodeCheckpoint(o.cp))
	}
	if o.rec != nil {
		wanted := varint.Of(func(e *varint.Encoder) { e.Reclaim(o.rec) })
		j.own.Add(Head{Stream: s.id, Kind: NoteReclaim}, wanted)
	}
	o.noted = j.own.frames > before
}

// covers reports whether what the checkpoint covers is flushed. A stream without an open segment may
// have begun one during the flush.
func (o *openFlush) covers() bool {
	if o.p.kind == 0 {
		return o.cp == nil || o.cp.Index <= o.last
	}
	return o.cp == nil || o.cp.Index <= o.p.last
}

// notedOpen forgets what waited to be noted; what came meanwhile waits on.
func (j *Journal) notedOpen(all []openFlush) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range all {
		o := &all[i]
		if !o.noted {
			continue
		}
		if o.s.pend == o.cp && o.covers() {
			o.s.pend = nil
		}
		if o.s.pendRec == o.rec {
			o.s.pendRec = nil
		}
		if o.s.pend != nil || o.s.pendRec != nil {
			j.wait(o.s)
		}
	}
}

// syncAll flushes pinned files and lets go of them: several at once if told so and allowed.
func (j *Journal) syncAll(hs []*handle, atOnce bool) error {
	workers := 1
	if atOnce {
		workers = j.opt.FlushesAtOnce
	}
	return forEach(len(hs), workers, func(i int) error { return j.sync(hs[i]) })
}

// forEach calls do for 0 to n-1, and returns the first error. With fewer than two workers, it starts no goroutine.
func forEach(n, workers int, do func(int) error) error {
	errs := make([]error, n)
	if workers < 2 {
		for i := range n {
			errs[i] = do(i)
		}
		return cmp.Or(errs...)
	}
	var all sync.WaitGroup
	var next atomic.Int64
	for range min(n, workers) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
				errs[i] = do(int(i))
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// flushTrimmed flushes the open segment if it has records below start. A trim is durable at once. If a power failure
// then lost those records, the stream would end before its start, and the next records could not be read.
func (g *group) flushTrimmed(s *stream, start core.Offset) error {
	if start == 0 {
		return nil
	}
	g.hold(s)
	if p, _ := g.j.openPart(s, false); p.kind != 0 && p.base < start {
		return g.j.syncSegment(p.file)
	}
	return nil
}
