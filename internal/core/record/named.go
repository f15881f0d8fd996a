package record

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// The first record of a named producer's batch has namedHeader as its last header, and the batch has bitNamed among its
// attributes. Readers of records never see that header.
const (
	namedHeader = "trine.p"
	bitNamed    = 0x4000
)

func namedFields(n *core.NamedBatch) func(*wire.Coder) {
	return func(c *wire.Coder) {
		c.Text(1, &n.Producer)
		c.Flag(2, &n.After.Set)
		wire.Uint(c, 3, &n.After.ID)
		wire.Uint(c, 4, &n.Last)
	}
}

// AddAll adds records to the batch. If named is not nil, they must be its only records.
func (b *Builder) AddAll(records []core.Record, named *core.NamedBatch) {
	if named != nil {
		core.Assert(b.count == 0, "the batch of producer %q already has records", named.Producer)
		first := records[0]
		n := len(first.Headers)
		first.Headers = append(first.Headers[:n:n], core.Header{Key: namedHeader, Value: wire.Append(nil, namedFields(named))})
		b.Add(&first)
		b.attributes, records = bitNamed, records[1:]
	}
	for i := range records {
		b.Add(&records[i])
	}
}

// Named reports whether the batch belongs to a named producer.
func (h Header) Named() bool { return h.Attributes&bitNamed != 0 }

// NamedBatchOf returns what Builder.AddAll has recorded in a batch with the header h. It reports false for other
// batches.
func NamedBatchOf(h *Header, batch []byte) (core.NamedBatch, bool) {
	if !h.Named() || h.Codec() != None {
		return core.NamedBatch{}, false
	}
	var n core.NamedBatch
	w := walk{h: *h, rest: batch[HeaderSize:h.Size()], thin: true}
	ok := w.next(false) && wire.Decode(w.named, namedFields(&n)) == nil && n.Validate() == nil
	return n, ok
}
