package journal

import (
	"errors"

	"trine/internal/core"
	"trine/internal/core/record"
	memory "trine/internal/core/stream"
)

// compaction keeps the last record of every key in a stream's closed segments. It
// reads them once to learn where each key comes last, and writes them anew in groups
// of a segment's size. Offsets never change: a batch keeps its base and last delta,
// and one without records goes.
//
// If the keys do not fit into the table, it stops before the first that does not, and the next compaction continues there.
//
// The deletion of a key goes too, but not before TombstoneMs after the compaction that
// saw it first: who reads on from the key's last value meets it until then. When that
// is stands in the batch.
//
// Nothing goes that an open transaction may still change: a compaction ends where the first one begins.
// Records of transactions that were rolled back go at once, and supersede nothing. The markers of
// transactions stay for as long as readers may need them: see marker.
type compaction struct {
	j       *Journal
	s       *stream
	keep    core.Keep
	maxLag  int64       // LocalRules.MaxCompactionLagMs
	end     core.Offset // of the stream, as its checkpoint has it
	start   core.Offset
	parts   []part
	cleaned core.Index // what an earlier compaction has seen
	through core.Index // what this one has seen
	keys    keyTable
	resumed *partialEntry  // where an earlier compaction has stopped
	partial *partialEntry  // where this one stops
	pauseAt int64          // see pause
	ends    *memory.Ends   // of transactions, as the checkpoint has them
	left    map[int64]bool // producers of whose current transaction there are records
	now     core.Now
	coder   record.Coder
}

// partialEntry is a batch in which only the keys below an offset were compacted. A restart forgets it, and repeats them.
type partialEntry struct {
	index core.Index
	epoch core.Epoch
	next  core.Offset
}

func (p *partialEntry) is(h *Head) bool { return p != nil && p.index == h.Index && p.epoch == h.Epoch }

// newCompaction returns a compaction without parts. Call it with mu held.
func (j *Journal) newCompaction(s *stream, now core.Stamp) compaction {
	return compaction{j: j, s: s, now: j.ageClock(now), keep: *s.keep, maxLag: j.local[s.id].MaxCompactionLagMs,
		cleaned: s.cleaned, end: s.cp.Next, start: s.start, resumed: s.partial,
		keys: keyTable{limit: max(1, int(j.opt.memoryShare(keyTableShare, keysMax*keyTableBytes)/keyTableBytes))}}
}

// compact runs a compaction if the stream's rules ask for one and it is due.
func (j *Journal) compact(s *stream, now core.Stamp) (bool, error) {
	j.mu.Lock()
	if s.keep == nil || !s.keep.Compact || s.unconfirmed || s.damageText() != "" {
		j.mu.Unlock()
		return false, nil
	}
	c := j.newCompaction(s, now)
	for i := range s.parts {
		p := s.parts[i]
		young := c.keep.CompactLagMs > 0 && p.stamp > c.now.RetentionCutoff(c.keep.CompactLagMs)
		if p.kind != inSegment || p.flags&partOpen != 0 || p.last > s.cp.Index || young {
			break
		}
		c.parts = append(c.parts, p)
	}
	cp, at := s.cp.Index, s.cpAt
	j.mu.Unlock()
	if !c.due() {
		return false, nil
	}
	if err := c.transactions(cp, at); err != nil || !c.due() {
		return false, err
	}
	defer c.coder.Close()
	err := c.run(now)
	if err == errUnreadable {
		return true, nil
	}
	return true, c.suspendIfUndecodable(err)
}

// run compacts the parts, and records how far it came. now is the argument of Clean.
func (c *compaction) run(now core.Stamp) error {
	j := c.j
	c.pauseAt = j.cleaner.read + j.opt.LogBytes
	if err := c.learn(now); err != nil {
		return err
	}
	defer j.opt.countMemory(len(c.keys.last) * keyTableBytes)()
	last := c.through
	if c.partial != nil {
		last = c.partial.index
	}
	for len(c.parts) > 0 && c.parts[0].first <= last {
		n, bytes := 1, c.parts[0].bytes()
		for n < len(c.parts) && c.parts[n].first <= last &&
			bytes+c.parts[n].bytes() <= c.segmentBytes() && c.expireTogether(&c.parts[0], &c.parts[n]) {
			bytes += c.parts[n].bytes()
			n++
		}
		if err := c.pause(now); err != nil {
			return err
		}
		if err := j.rewrite(c.s, c.parts[:n], 0, c.filterKeepingLast); err != nil {
			return err
		}
		c.parts = c.parts[n:]
	}
	j.mu.Lock()
	c.s.partial = c.partial
	j.mu.Unlock()
	j.ownMu.Lock()
	defer j.ownMu.Unlock()
	j.own.Reset()
	j.own.Add(Head{Stream: c.s.id, Kind: NoteCleaned, Index: c.through}, nil)
	return j.commit(&j.own)
}

// pause regularly stores checkpoints and frees the space of queues, which must not wait for a long compaction.
func (c *compaction) pause(now core.Stamp) error {
	j := c.j
	if j.cleaner.read < c.pauseAt {
		return nil
	}
	c.pauseAt, j.cleaner.compacting = j.cleaner.read+j.opt.LogBytes, c.s
	defer func() { j.cleaner.compacting = nil }()
	p := newCleanerPass(j, now, 0)
	err := p.run(p.flush, p.recycle, p.dropSegments)
	j.mu.Lock()
	defer j.mu.Unlock()
	if err == nil && c.s.removed { // recycling may have forgotten it, and a note would then create it again
		return errUnreadable
	}
	return err
}

// batchError is the failure to decode the batch that contains an offset.
type batchError struct {
	error
	offset core.Offset
}

// undecodable wraps an error from decoding a batch. It returns nil if err is nil, or if the batch's records are deleted.
func (c *compaction) undecodable(h *Head, err error) error {
	if err == nil || h.Next() <= c.start {
		return nil
	}
	return batchError{err, max(h.Base, c.start)}
}

// suspendIfUndecodable returns err unless it is a batchError. The keys of such a batch are unknown, so its stream is not
// compacted until the batch is deleted.
func (c *compaction) suspendIfUndecodable(err error) error {
	bad, ok := errors.AsType[batchError](err)
	if !ok {
		return err
	}
	if !c.j.MarkUndecodable(c.s.id, bad.offset, bad.error) && c.j.opt.Undecodable != nil {
		c.j.opt.Undecodable(c.s.id, bad.offset, bad.error)
	}
	return nil
}

func (c *compaction) segmentBytes() int64 {
	c.j.mu.Lock()
	defer c.j.mu.Unlock()
	return c.j.segmentBytes(c.s)
}

// expireTogether reports whether two segments may be merged without delaying the retention of the
// first one's records.
func (c *compaction) expireTogether(first, last *part) bool {
	return c.keep.MsMax <= 0 || !spans(first.oldest, last.stamp, c.keep.SegmentAgeMs())
}

// due reports whether enough of the stream was written since the last compaction, or a record has
// waited for the maximum lag.
func (c *compaction) due() bool {
	var dirty, total int64
	for i := range c.parts {
		p := &c.parts[i]
		if total += p.bytes(); p.last > c.cleaned {
			dirty += p.bytes()
			if c.maxLag > 0 && p.olderThan(c.maxLag, c.now.Wall) {
				return true
			}
		}
	}
	return dirty > 0 && float32(dirty) >= c.keep.DirtyRatio*float32(total)
}

// learn notes where each key comes last in what is new, and how far it came. What an
// earlier compaction has seen holds each key once.
func (c *compaction) learn(now core.Stamp) error {
	for i := 0; i < len(c.parts) && c.partial == nil; i++ {
		p := &c.parts[i]
		if p.last <= c.cleaned {
			continue
		}
		if err := c.pause(now); err != nil {
			return err
		}
		err := c.j.scan(c.s, p, func(h *Head, data []byte) (bool, error) {
			err := c.learnKeys(h, data)
			return c.partial == nil, c.undecodable(h, err)
		})
		if err != nil {
			return err
		}
		c.through = p.last
	}
	if c.partial != nil {
		c.through = c.partial.index - 1
	}
	return nil
}

// learnKeys adds the keys of an entry to the table. It sets c.partial if one does not fit.
func (c *compaction) learnKeys(h *Head, data []byte) error {
	if b, ok := compactable(h, data); !ok || h.Index <= c.cleaned || b.Control() || c.aborted(&b, h.Base) {
		return nil
	}
	from := core.Offset(0)
	if c.resumed.is(h) && h.Index == c.cleaned+1 {
		from = c.resumed.next
	}
	return c.coder.EachFrom(from, data, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
		fits := r.Key == nil || c.keys.put(r.Key, o)
		if !fits {
			c.partial = &partialEntry{h.Index, h.Epoch, o}
		}
		return fits
	})
}

// compactable says whether an entry has records.
func compactable(h *Head, data []byte) (record.Header, bool) {
	b, err := record.Parse(data)
	return b, h.Kind == uint8(core.EntryBatch) && err == nil
}

// filterKeepingLast is filter, except that it never removes the stream's last batch: consumers
// reach the end of a stream by reading that batch.
func (c *compaction) filterKeepingLast(h *Head, data []byte) ([]byte, error) {
	left, err := c.filter(h, data)
	if err != nil || left == nil && h.Kind == uint8(core.EntryBatch) && h.Next() == c.end {
		return data, c.undecodable(h, err)
	}
	return left, nil
}

// filter gives what is left of an entry's data, nil for nothing.
func (c *compaction) filter(h *Head, data []byte) ([]byte, error) {
	if h.Kind != uint8(core.EntryBatch) {
		return nil, nil // below the checkpoint nobody reads it
	}
	b, ok := compactable(h, data)
	if h.Index > c.through && !c.partial.is(h) || !ok {
		return data, nil
	}
	switch {
	case b.Control():
		return c.marker(&b, h.Base, data)
	case c.aborted(&b, h.Base):
		return nil, nil
	}
	horizon, seen := b.Horizon()
	left, deletions := 0, false
	thin, err := c.coder.Filter(data, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
		deletion := r.Key != nil && r.Value == nil && h.Index <= c.through // else the key's older records may remain
		if r.Key != nil && c.keys.superseded(r.Key, o) || deletion && seen && c.passed(horizon) {
			return false
		}
		left++
		deletions = deletions || deletion
		return true
	})
	if err == nil && deletions && !seen {
		thin, err = c.coder.SetHorizon(thin, c.newHorizon(), record.UnpackedMax)
	}
	if err != nil {
		return nil, err
	}
	if left == 0 {
		return nil, nil
	}
	if b.Transactional() {
		c.left[b.Producer] = true
	}
	return thin, nil
}

// entriesOf gives fn the entries of one part.
func (j *Journal) entriesOf(s *stream, p *part, fn func(*Head, []byte) bool) error {
	j.mu.Lock()
	h := j.pin(p.kind, p.file)
	j.mu.Unlock()
	defer j.release([]*handle{h})
	r := reader{j: j, s: s.id}
	return r.part(h, p, p.pos, fn)
}
