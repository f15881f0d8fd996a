package writer

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
)

// Synced is a writer for the synced path. Only one goroutine may use it at a time.
type Synced struct {
	group
	order []int // see arrange
}

// Write stores writes through the log, with one flush for all. The segments of large entries are flushed
// before that. After an error, the outcome of the writes is unknown.
func (g *Synced) Write(ws []core.Write) ([]Rejection, error) {
	if err := g.set.dir.Writable(); err != nil {
		return nil, err
	}
	g.begin(g.set.appending.Load())
	defer g.end()
	size := entryBytes(ws)
	g.set.written.Add(size)
	for _, i := range g.arrange(ws, size) {
		g.split()
		err := g.encode(&ws[i], core.FlushEach)
		if err != nil && core.KindOf(err) == core.Unknown {
			return g.rejected, g.set.dir.Fail(err)
		}
		if err != nil {
			g.reject(&ws[i], err)
		}
	}
	if err := g.commit(); err != nil {
		return g.rejected, err
	}
	g.removeUnusedSegments()
	return g.rejected, nil
}

// arrange returns the positions of the writes in the order in which they are logged. A large call is sorted by stream, which
// keeps the order within each. If its file is kept, the extents are then long, and one hole can erase a topic's partitions.
func (g *Synced) arrange(ws []core.Write, size int64) []int {
	g.order = g.order[:0]
	for i := range ws {
		g.order = append(g.order, i)
	}
	if size > format.JoinBytesMax {
		slices.SortStableFunc(g.order, func(a, b int) int { return cmp.Compare(ws[a].Stream, ws[b].Stream) })
	}
	return g.order
}

// encode validates a write, and adds its frames to the current batch.
func (g *Synced) encode(w *core.Write, path core.Flush) error {
	if err := g.validate(w); err != nil {
		return err
	}
	s := g.stream(w.Stream)
	var own *format.Part
	if g.set.IsLarge(w) {
		var err error
		own, err = g.writeOwnSegment(s, w)
		if err != nil {
			return err
		}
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
	case !w.Fill:
		g.addEntries(s, batch, w, 0)
	}
	g.addState(batch, w)
	if w.Checkpoint != nil {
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
