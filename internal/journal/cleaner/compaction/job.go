package compaction

import (
	"errors"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/stream"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// job is one compaction of a stream's closed segments.
type job struct {
	comp       *Compactor
	s          *index.Stream
	rules      core.Keep
	maxLag     int64       // LocalRules.MaxCompactionLagMs
	end        core.Offset // the next offset in the stream's checkpoint
	start      core.Offset
	parts      []format.Part
	compacted  core.Index // the last entry that earlier jobs have indexed
	through    core.Index // the last entry that this job has indexed
	keys       keyTable
	resumed    *index.PartialEntry // where an earlier compaction has stopped
	partial    *index.PartialEntry // where this one stops
	pauseAt    int64               // see pause
	yield      func() error
	ends       *stream.Ends   // the outcomes of transactions, from the checkpoint
	hasRecords map[int64]bool // producers whose current transaction still has records
	now        core.Now
	coder      record.Coder
}

// run compacts the parts, and records the progress in the log.
func (j *job) run() error {
	j.pauseAt = j.comp.rewriter.BytesRead() + j.comp.cfg.PauseBytes
	if err := j.indexKeys(); err != nil {
		return err
	}
	defer j.comp.rewriter.CountMemory(len(j.keys.last) * BytesPerKey)()
	last := j.through
	if j.partial != nil {
		last = j.partial.Index
	}
	for len(j.parts) > 0 && j.parts[0].First <= last {
		n, bytes := 1, j.parts[0].Bytes()
		for n < len(j.parts) && j.parts[n].First <= last &&
			bytes+j.parts[n].Bytes() <= j.segmentBytes() && j.expireTogether(&j.parts[0], &j.parts[n]) {
			bytes += j.parts[n].Bytes()
			n++
		}
		if err := j.pause(); err != nil {
			return err
		}
		err := j.comp.rewriter.Rewrite(j.s, j.parts[:n], 0, j.filterKeepingLast)
		if err == rewrite.ErrUnreadable && j.trimmed(&j.parts[0]) { // starting over might never overtake retention
			n, err = 1, nil
		}
		if err != nil {
			return err
		}
		j.parts = j.parts[n:]
	}
	j.comp.index.Lock()
	j.s.Partial = j.partial
	j.comp.index.Unlock()
	batch := j.comp.pipeline.Acquire()
	defer j.comp.pipeline.Release()
	batch.Add(format.Header{Stream: j.s.ID, Kind: format.NoteCompacted, Index: j.through}, nil)
	return j.comp.pipeline.Commit(batch)
}

// trimmed reports whether retention has deleted a part since the job began.
func (j *job) trimmed(p *format.Part) bool {
	j.comp.index.Lock()
	defer j.comp.index.Unlock()
	return !j.s.Removed && j.s.Corruption == "" && j.s.Start > j.start && p.Next <= j.s.Start && !j.s.Has(p)
}

// pause regularly stores checkpoints and frees the space of queues, which must not wait for a long compaction.
func (j *job) pause() error {
	if j.comp.rewriter.BytesRead() < j.pauseAt {
		return nil
	}
	j.pauseAt, j.comp.paused = j.comp.rewriter.BytesRead()+j.comp.cfg.PauseBytes, j.s
	defer func() { j.comp.paused = nil }()
	err := j.yield()
	j.comp.index.Lock()
	defer j.comp.index.Unlock()
	if err == nil && j.s.Removed { // recycling may have forgotten it, and a note would then create it again
		return rewrite.ErrUnreadable
	}
	return err
}

// batchError is the failure to decode the batch that contains an offset.
type batchError struct {
	error
	offset core.Offset
}

// undecodable wraps an error from decoding a batch. It returns nil if err is nil, or if the batch's records are deleted.
func (j *job) undecodable(h *format.Header, err error) error {
	if err == nil || h.Next() <= j.start {
		return nil
	}
	return batchError{err, max(h.Base, j.start)}
}

// suspendIfUndecodable returns err unless it is a batchError. The keys of such a batch are unknown, so its stream is not
// compacted until the batch is deleted.
func (j *job) suspendIfUndecodable(err error) error {
	bad, ok := errors.AsType[batchError](err)
	if !ok {
		return err
	}
	if !j.comp.index.MarkUndecodable(j.s.ID, bad.offset, bad.error) && j.comp.cfg.Undecodable != nil {
		j.comp.cfg.Undecodable(j.s.ID, bad.offset, bad.error)
	}
	return nil
}

func (j *job) segmentBytes() int64 {
	j.comp.index.Lock()
	defer j.comp.index.Unlock()
	return j.comp.index.SegmentBytesLocked(j.s)
}

// expireTogether reports whether two segments may be merged without delaying the retention of the
// first one's records.
func (j *job) expireTogether(first, last *format.Part) bool {
	return j.rules.MsMax <= 0 || !format.ExceedsSpan(first.FirstTime, last.MaxTime, j.rules.SegmentAgeMs())
}

// due reports whether enough of the stream was written since the last compaction, or a record has
// waited for the maximum lag.
func (j *job) due() bool {
	var dirty, total int64
	for i := range j.parts {
		p := &j.parts[i]
		total += p.Bytes()
		if p.Last > j.compacted {
			dirty += p.Bytes()
			if j.maxLag > 0 && p.OlderThan(j.maxLag, j.now.Wall) {
				return true
			}
		}
	}
	return dirty > 0 && float32(dirty) >= j.rules.DirtyRatio*float32(total)
}

// indexKeys finds the last offset of each key in the new entries. The compacted ones have each key only once.
func (j *job) indexKeys() error {
	for i := 0; i < len(j.parts) && j.partial == nil; i++ {
		p := &j.parts[i]
		if p.Last <= j.compacted {
			continue
		}
		if err := j.pause(); err != nil {
			return err
		}
		err := j.comp.rewriter.Scan(j.s, p, func(h *format.Header, data []byte) (bool, error) {
			err := j.indexEntry(h, data)
			return j.partial == nil, j.undecodable(h, err)
		})
		if err != nil {
			return err
		}
		j.through = p.Last
	}
	if j.partial != nil {
		j.through = j.partial.Index - 1
	}
	return nil
}

// indexEntry adds the keys of an entry to the table. It sets j.partial if one does not fit.
func (j *job) indexEntry(h *format.Header, data []byte) error {
	if b, ok := format.ParseBatch(h, data); !ok || h.Index <= j.compacted || b.Control() || j.aborted(&b, h.Base) {
		return nil
	}
	from := core.Offset(0)
	if j.resumed.Matches(h) && h.Index == j.compacted+1 {
		from = j.resumed.Next
	}
	return j.coder.EachFrom(from, data, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
		fits := r.Key == nil || j.keys.put(r.Key, o)
		if !fits {
			j.partial = &index.PartialEntry{Index: h.Index, Epoch: h.Epoch, Next: o}
		}
		return fits
	})
}
