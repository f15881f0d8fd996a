package catalog

import (
	"slices"

	"trine/internal/core/wire"
)

const (
	recordsPerPiece = 64 // streams or documents

	// What an Encoder does in about a microsecond, which is its unit of work.
	bytesEncodedPerUnit   = 400
	bytesCopiedPerUnit    = 2 << 10
	streamsScannedPerUnit = 32
)

// Encoder encodes a checkpoint in small pieces. It first encodes each piece into its own buffer, and then joins them, because
// growing a single buffer would copy all of it at once. The catalog must not change until the encoder is done.
type Encoder struct {
	tasks   []func(*writer) (scanned int)
	scratch writer
	pieces  [][]byte
	size    int // of pieces
	joined  []byte
}

// NewEncoder returns an encoder whose result is prefix, followed by the result of Encode.
func (c *Catalog) NewEncoder(prefix []byte) *Encoder {
	e, ids, documents := &Encoder{}, c.ids.list(), c.documents.Values("")
	add := func(write func(*writer)) {
		e.tasks = append(e.tasks, func(w *writer) int {
			write(w)
			return 0
		})
	}
	add(func(w *writer) {
		w.b = append(w.b, prefix...)
		w.header(c)
	})
	streams := make([]*stream, 0, len(ids))
	for piece := range slices.Chunk(ids, recordsPerPiece) {
		add(func(w *writer) {
			for _, id := range piece {
				st := c.streams[id]
				w.stream(st)
				streams = append(streams, st)
			}
		})
	}
	add(func(w *writer) { w.uint(uint64(len(documents))) })
	for piece := range slices.Chunk(documents, recordsPerPiece) {
		add(func(w *writer) {
			for _, d := range piece {
				w.document(d)
			}
		})
	}
	if !c.has(ruleMembership) {
		return e
	}
	var fields []byte
	for _, group := range c.checkpoint().fields() {
		e.tasks = append(e.tasks, func(*writer) int {
			fields = wire.Append(fields, func(w *wire.Coder) { group(w, streams) })
			return len(streams)
		})
	}
	add(func(w *writer) { w.bytes(fields) })
	return e
}

// Next does the next piece of the work, and returns its size. The last call also returns the result.
func (e *Encoder) Next() (work int, encoded []byte) {
	if len(e.tasks) > 0 {
		w := &e.scratch
		w.b = w.b[:0]
		scanned := e.tasks[0](w)
		e.tasks, e.pieces, e.size = e.tasks[1:], append(e.pieces, slices.Clone(w.b)), e.size+len(w.b)
		return 1 + len(w.b)/bytesEncodedPerUnit + scanned/streamsScannedPerUnit, nil
	}
	if e.joined == nil {
		e.joined = make([]byte, 0, e.size)
	}
	piece := e.pieces[0]
	if e.joined, e.pieces[0], e.pieces = append(e.joined, piece...), nil, e.pieces[1:]; len(e.pieces) == 0 {
		encoded = e.joined
	}
	return len(piece) / bytesCopiedPerUnit, encoded
}
