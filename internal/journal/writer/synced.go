package writer

import (
	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// Synced is a writer for the synced path. Only one goroutine may use it at a time.
type Synced struct {
	group
	tails []*tail         // see direct.go
	busy  []*index.Stream // see bulk.go
}

// Write stores writes through the log, with one flush for all. The segments of the entries that bypass the log are flushed
// before that. After an error, the outcome of the writes is unknown.
func (g *Synced) Write(ws []core.Write) ([]Rejection, error) {
	if err := g.set.dir.Writable(); err != nil {
		return nil, err
	}
	g.begin(g.set.appending.Load())
	defer g.end()
	g.set.written.Add(entryBytes(ws))
	for i := range ws {
		g.split()
		err := g.encode(&ws[i], core.FlushEach)
		if err != nil && core.KindOf(err) == core.Unknown {
			return g.rejected, g.set.dir.Fail(err)
		}
		if err != nil {
			g.reject(&ws[i], err)
		}
	}
	if err := g.flushTails(); err != nil {
		return g.rejected, g.set.dir.Fail(err)
	}
	if err := g.commit(); err != nil {
		return g.rejected, err
	}
	if err := g.truncateRejected(); err != nil {
		return g.rejected, g.set.dir.Fail(err)
	}
	g.removeUnusedSegments()
	return g.rejected, nil
}

// end ends a call.
func (g *Synced) end() {
	g.releaseTails()
	g.updateCredits()
	g.tails, g.busy = nil, core.Emptied(g.busy)
	g.group.end()
}

// encode validates a write, and adds its frames to the current batch.
func (g *Synced) encode(w *core.Write, path core.Flush) error {
	if err := g.validate(w); err != nil {
		return err
	}
	s := g.stream(w.Stream)
	var own *format.Part
	var direct *tail
	var err error
	if g.set.IsLarge(w) {
		returnToLog(s)
		own, err = g.writeOwnSegment(s, w)
	} else {
		direct, err = g.writeDirect(s, w)
	}
	if err != nil {
		return err
	}
	batch := &g.batches[len(g.batches)-1]
	batch.Requests = append(batch.Requests, w)
	g.truncateCorrupt(s, batch, w)
	if w.Remove {
		g.remove(s, batch)
	}
	if err := g.switchPath(s, batch, w, path); err != nil {
		return err
	}
	if w.Fill {
		if w.Anew {
			g.dropCatchUp(s, batch)
		}
		if err := g.closeSegment(s, batch, true); err != nil { // one that WriteCatchUp began
			return err
		}
		g.addEntries(s, batch, w, format.FlagCatchUp)
	}
	if err := g.installAndTruncate(s, batch, w); err != nil {
		return err
	}
	switch {
	case own != nil:
		g.addOwnSegment(s, batch, own)
	case direct != nil:
		g.addDirect(direct, batch, w)
		g.countBytes(s, w)
	case !w.Fill:
		g.addEntries(s, batch, w, 0)
		g.countBytes(s, w)
	}
	g.addState(batch, w)
	s.PlannedStart = max(s.PlannedStart, w.Trim)
	if w.Checkpoint != nil {
		s.PlannedStart = max(s.PlannedStart, w.Checkpoint.Start)
		s.PlannedCheckpoint = max(s.PlannedCheckpoint, w.Checkpoint.Index)
		if err := g.closeSegment(s, batch, false); err != nil { // what it covers must be flushed
			return err
		}
		batch.Add(format.Header{Stream: w.Stream, Kind: format.NoteCheckpoint},
			varint.EncodeCheckpoint(w.Checkpoint))
	}
	if w.Reclaim != nil {
		wanted := varint.Of(func(e *varint.Encoder) { e.Reclaim(w.Reclaim) })
		batch.Add(format.Header{Stream: w.Stream, Kind: format.NoteReclaim}, wanted)
	}
	return nil
}
