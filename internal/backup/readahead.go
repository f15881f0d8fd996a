package backup

import (
	"context"

	"trine/internal/core"
	"trine/internal/core/record"
)

// remoteReadBytes is how much a backup requests from other nodes at a time, for all streams together. A stream has one
// read in flight, because the next one starts at its result, so the link is idle for one round trip per read.
const remoteReadBytes = 8 << 20

// readAhead is a read that runs while the result of the previous one is written.
type readAhead struct {
	from   core.Offset
	answer chan core.ReadAnswer
}

// readSize returns the size of the next read from another node.
func (r *reader) readSize() int {
	return max(r.remoteBytes/max(int(r.remoteReaders.Load()), 1), readBytes)
}

// readBatches reads from t.at on. If another node leads the stream, it also starts the following read, provided that
// needed reports that its first offset belongs in the backup.
func (r *reader) readBatches(ctx context.Context, t *taken, how core.Read, needed func(core.Offset) bool) (core.ReadAnswer, error) {
	ahead := r.ahead
	r.ahead = nil
	if !r.remote || how.Copy || !how.Stable {
		return r.s.read(ctx, t.ID, t.at, how)
	}
	how.BytesMax = r.readSize()
	var a core.ReadAnswer
	if ahead != nil {
		a = <-ahead.answer // also if it is not used, so that its memory is free again
	}
	if len(a.Batches) == 0 || ahead.from != t.at {
		var err error
		if a, err = r.s.read(ctx, t.ID, t.at, how); err != nil || len(a.Batches) == 0 {
			return a, err
		}
	}
	last, err := record.Parse(a.Batches[len(a.Batches)-1])
	if err != nil || last.Size() > how.BytesMax || last.Next() >= a.Stable || !needed(last.Next()) {
		return a, nil // take reports an invalid batch, and a very large one has used up the memory
	}
	id, next := t.ID, &readAhead{from: last.Next(), answer: make(chan core.ReadAnswer, 1)}
	r.ahead = next
	go func() { // ends with the read's timeout at the latest
		answer, _ := r.s.read(ctx, id, next.from, how) // after an error it has no batches, and is repeated
		next.answer <- answer
	}()
	return a, nil
}
