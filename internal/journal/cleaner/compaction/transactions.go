package compaction

import (
	"errors"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/stream"
	"trine/internal/journal/format"
)

// stableOffset is the offset below which a stream has no open transaction, as of a checkpoint.
type stableOffset struct {
	cp     core.Index
	stable core.Offset
}

const stableOffsetsMax = 1024 // streams whose stable offset is cached

// loadTransactions reads the state of transactions from the checkpoint, and excludes the parts that an open one may still
// change. It caches the stable offset, because a transaction can stay open for a long time.
func (j *job) loadTransactions(checkpoint core.Index, at format.Location) error {
	if o, known := j.comp.stable[j.s.ID]; known && o.cp == checkpoint {
		j.limitTo(o.stable)
		if !j.due() {
			return nil
		}
	}
	cp, err := j.comp.reader.ReadCheckpoint(j.s.ID, at)
	if err == nil {
		j.ends, err = stream.EndsOf(cp)
	}
	var d *format.CorruptionError
	if errors.As(err, &d) {
		j.parts = nil
		j.comp.index.MarkCorrupt(j.s.ID, d)
		return nil
	}
	if err != nil {
		return err
	}
	j.limitTo(j.ends.Stable)
	if !j.due() {
		j.comp.remember(j.s.ID, stableOffset{checkpoint, j.ends.Stable})
	}
	j.hasRecords = map[int64]bool{}
	return nil
}

// limitTo excludes the parts that end after an offset.
func (j *job) limitTo(o core.Offset) {
	for i := range j.parts {
		if j.parts[i].Next > o {
			j.parts = j.parts[:i]
			return
		}
	}
}

// aborted reports whether a batch is of a transaction that was rolled back.
func (j *job) aborted(b *record.Header, at core.Offset) bool {
	return b.Transactional() && j.ends.Aborted(b.Producer, at)
}

// filterMarker returns what remains of a transaction's end marker. Consumers need it while the stream has records of the
// transaction or lists it as aborted; otherwise they would treat the producer's next transaction as aborted. After that,
// it expires like a tombstone.
func (j *job) filterMarker(b *record.Header, at core.Offset, data []byte) ([]byte, error) {
	left := j.hasRecords[b.Producer]
	delete(j.hasRecords, b.Producer)
	horizon, seen := b.Horizon()
	switch {
	case left || j.ends.Aborted(b.Producer, at):
		return data, nil
	case seen && j.passed(horizon):
		return nil, nil
	case seen:
		return data, nil
	}
	return j.coder.SetHorizon(data, j.newHorizon(), record.UnpackedMax)
}

// remember records how far a stream can be compacted until its next checkpoint.
func (comp *Compactor) remember(id core.StreamID, o stableOffset) {
	if len(comp.stable) >= stableOffsetsMax {
		clear(comp.stable)
	}
	comp.stable[id] = o
}
