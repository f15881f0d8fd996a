package journal

import (
	"errors"

	"trine/internal/core"
	"trine/internal/core/record"
	memory "trine/internal/core/stream"
)

// keysMax bounds the keys that one compaction keeps in mind. Where there are more, it
// stops before them and the next one goes on.
const keysMax = 1 << 20

// compaction keeps the last record of every key in a stream's closed segments. It
// reads them once to learn where each key comes last, and writes them anew in groups
// of a segment's size. Offsets never change: a batch keeps its base and last delta,
// and one without records goes.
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
	keyIDs  map[string]int
	last    []core.Offset  // by key ID; assigning to a map would allocate the key again for each record
	ends    *memory.Ends   // of transactions, as the checkpoint has them
	left    map[int64]bool // producers of whose current transaction there are records
	now     core.Now
	coder   record.Coder
}

// newCompaction returns a compaction without parts. Call it with mu held.
func (j *Journal) newCompaction(s *stream, now core.Stamp) compaction {
	return compaction{j: j, s: s, now: j.ageClock(now), keep: *s.keep, maxLag: j.local[s.id].MaxCompactionLagMs,
		cleaned: s.cleaned, end: s.cp.Next, start: s.start}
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
	if err := c.learn(); err != nil {
		return true, c.suspendIfUndecodable(err)
	}
	for len(c.parts) > 0 && c.parts[0].first <= c.through {
		n, bytes := 1, c.parts[0].bytes()
		for n < len(c.parts) && c.parts[n].first <= c.through &&
			bytes+c.parts[n].bytes() <= c.segmentBytes() && c.expireTogether(&c.parts[0], &c.parts[n]) {
			bytes += c.parts[n].bytes()
			n++
		}
		if err := j.rewrite(s, c.parts[:n], 0, c.filterKeepingLast); err != nil {
			return true, c.suspendIfUndecodable(err)
		}
		c.parts = c.parts[n:]
	}
	j.ownMu.Lock()
	defer j.ownMu.Unlock()
	j.own.Reset()
	j.own.Add(Head{Stream: s.id, Kind: NoteCleaned, Index: c.through}, nil)
	return true, j.commit(&j.own)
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
func (c *compaction) learn() error {
	c.keyIDs = map[string]int{}
	for i := range c.parts {
		p := &c.parts[i]
		var bad error
		err := c.j.entriesOf(c.s, p, func(h *Head, data []byte) bool {
			if h.Index <= c.cleaned {
				return true
			}
			if len(c.last) >= keysMax {
				return false
			}
			if bad = c.undecodable(h, c.keys(h, data)); bad == nil {
				c.through = h.Index
			}
			return bad == nil
		})
		if err == nil {
			err = bad
		}
		if d, ok := err.(*Damage); ok {
			c.j.found(c.s.id, d)
			return nil
		}
		if err != nil || len(c.last) >= keysMax {
			return err
		}
	}
	return nil
}

func (c *compaction) keys(h *Head, data []byte) error {
	if b, ok := compactable(h, data); !ok || b.Control() || c.aborted(&b, h.Base) {
		return nil
	}
	return c.coder.Each(data, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
		if r.Key == nil {
			return true
		}
		if id, ok := c.keyIDs[string(r.Key)]; ok {
			c.last[id] = o
		} else {
			c.keyIDs[string(r.Key)], c.last = len(c.last), append(c.last, o)
		}
		return true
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
	if h.Index > c.through || !ok {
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
		id, ok := c.keyIDs[string(r.Key)]
		deletion := r.Key != nil && r.Value == nil
		if r.Key != nil && ok && o < c.last[id] || deletion && seen && c.passed(horizon) {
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
