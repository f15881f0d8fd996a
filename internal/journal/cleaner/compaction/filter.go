package compaction

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/format"
)

// filterKeepingLast is filter, except that it never removes the stream's last batch: consumers
// reach the end of a stream by reading that batch.
func (j *job) filterKeepingLast(h *format.Header, data []byte) ([]byte, error) {
	left, err := j.filter(h, data)
	if err != nil || left == nil && h.Kind == uint8(core.EntryBatch) && h.Next() == j.end {
		return data, j.undecodable(h, err)
	}
	return left, nil
}

// filter returns the data that remains of an entry, or nil if nothing does.
func (j *job) filter(h *format.Header, data []byte) ([]byte, error) {
	if h.Kind != uint8(core.EntryBatch) {
		return nil, nil // the checkpoint has replaced it
	}
	b, ok := format.ParseBatch(h, data)
	if h.Index > j.through && !j.partial.Matches(h) || !ok {
		return data, nil
	}
	switch {
	case b.Control():
		return j.filterMarker(&b, h.Base, data)
	case j.aborted(&b, h.Base):
		return nil, nil
	}
	horizon, seen := b.Horizon()
	left, deletions := 0, false
	filtered, err := j.coder.Filter(data, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
		deletion := r.Key != nil && r.Value == nil && h.Index <= j.through // else the key's older records may remain
		if r.Key != nil && j.keys.superseded(r.Key, o) || deletion && seen && j.passed(horizon) {
			return false
		}
		left++
		deletions = deletions || deletion
		return true
	})
	if err == nil && deletions && !seen {
		filtered, err = j.coder.SetHorizon(filtered, j.newHorizon(), record.UnpackedMax)
	}
	if err != nil {
		return nil, err
	}
	if left == 0 {
		return nil, nil
	}
	if b.Transactional() {
		j.hasRecords[b.Producer] = true
	}
	return filtered, nil
}

// newHorizon returns when a tombstone or marker that this compaction is the first to see may be deleted.
func (j *job) newHorizon() core.Stamp { return j.now.Wall + j.tombstoneMs() }

// passed reports whether a result of newHorizon has been reached.
func (j *job) passed(horizon core.Stamp) bool {
	return !j.now.InDoubt() && horizon <= j.now.Wall-j.now.SkippedSince(horizon-j.tombstoneMs())
}

func (j *job) tombstoneMs() core.Stamp { return core.Stamp(min(j.rules.TombstoneMs, 1<<62)) }
