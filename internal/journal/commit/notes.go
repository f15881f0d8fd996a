package commit

import (
	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/wal"
)

// Acquire locks and returns an empty batch, which all background work shares. The caller must call Release.
func (pl *Pipeline) Acquire() *wal.Batch {
	pl.sharedMu.Lock()
	pl.shared.Reset()
	return &pl.shared
}

// Release unlocks the batch that Acquire returned.
func (pl *Pipeline) Release() { pl.sharedMu.Unlock() }

// RecordFlush appends an empty write if no write records the last flush yet. Recovery can then tell corruption from a torn
// write.
func (pl *Pipeline) RecordFlush() error {
	if pl.log.FlushRecorded() {
		return nil
	}
	batch := pl.Acquire()
	defer pl.Release()
	return pl.Commit(batch)
}

// RotateLog continues the log in another file.
func (pl *Pipeline) RotateLog() error {
	batch := pl.Acquire()
	defer pl.Release()
	if err := pl.log.Rotate(); err != nil {
		return err
	}
	return pl.Commit(batch) // the previous file counts as full once the new one has a write
}

// ReplaceSegments records that segments are replaced by p, or by nothing if p is zero.
func (pl *Pipeline) ReplaceSegments(s *index.Stream, old []format.Part, p format.Part) error {
	batch := pl.Acquire()
	defer pl.Release()
	batch.Add(format.Header{Stream: s.ID, Kind: format.NoteParts}, format.PartsNote(old, p))
	return pl.Commit(batch)
}

// Trim records a stream's new start offset.
func (pl *Pipeline) Trim(id core.StreamID, start core.Offset) error {
	batch := pl.Acquire()
	defer pl.Release()
	batch.Add(format.Header{Stream: id, Kind: format.NoteTrim, Base: start}, nil)
	return pl.Commit(batch)
}
