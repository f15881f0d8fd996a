package convert

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop"
)

// Of gives a record as every protocol can read it: itself where nobody wrote into it what
// only his protocol knows. Its bytes may alias the record's.
func Of(r *core.Record) core.Record {
	p, _, _ := read(r)
	return *p
}

// Shown gives a record as operators read it: plain, whoever wrote it. The first headers, as many as said
// counts, are what its protocol says of the message, the others its sender's own.
func Shown(r *core.Record) (_ core.Record, said int) {
	p, said, _ := read(r)
	return *p, said
}

// read returns a converted copy of r, or r itself if it is plain.
func read(r *core.Record) (p *core.Record, said int, changed bool) {
	if !slices.ContainsFunc(r.Headers, func(h core.Header) bool { return interop.Writer(h.Key) != nil }) {
		return r, 0, false
	}
	c := &struct {
		core.Record
		headers [3]core.Header // most messages need no second allocation
	}{Record: *r}
	if said, changed = makePlain(&c.Record, c.headers[:0]); len(c.Headers) == 0 {
		c.Headers = nil
	}
	return &c.Record, said, changed
}

// makePlain converts r in place. It appends the new headers to the empty slice headers.
func makePlain(r *core.Record, headers []core.Header) (said int, changed bool) {
	for i := range r.Headers {
		h := &r.Headers[i]
		by := interop.Writer(h.Key)
		if by == nil {
			continue
		}
		if said, ok := by.Plain(r, h.Value, headers); ok {
			r.Priority, r.HasPriority, r.Expires, r.NotBefore = 0, false, 0, 0
			return said, true
		}
		if len(h.Value) > 0 && h.Value[0] < ' ' { // of a later version than this one: no client's
			r.Headers = append(append(headers, r.Headers[:i]...), r.Headers[i+1:]...)
			return 0, true
		}
	}
	return 0, false
}

// Batch gives a batch with its records from an offset on made plain: itself where they are.
// What clients sent as batches is plain, and not looked into. Once the records amount to most
// bytes, and a few may unpack to any number, the batch ends, and whole is false.
// It uses buf as [record.Coder.Rewrite] does.
func Batch(c *record.Coder, buf, b []byte, from core.Offset, most int) (p []byte, whole bool, err error) {
	h, err := record.Parse(b)
	if err != nil || !Gathered(&h) {
		return b, true, err
	}
	var headers []core.Header
	return c.Rewrite(buf, b, record.UnpackedMax, from, most, func(r *core.Record) bool {
		_, changed := makePlain(r, headers)
		if changed {
			headers = r.Headers[:0]
		}
		return changed
	})
}

// InlineMax is up to which Weight batches may be looked through on the node's loop.
const InlineMax = 32 << 10

// Weight is what it costs to look through batches: their bytes, and more than InlineMax where
// they are compressed, since those may become any number.
func Weight(batches [][]byte) (n int) {
	for _, b := range batches {
		n += len(b)
		if h, err := record.Parse(b); err == nil && h.Codec() != record.None {
			n += InlineMax
		}
	}
	return n
}

// Compressed reports whether any of the batches is compressed.
func Compressed(batches [][]byte) bool {
	return slices.ContainsFunc(batches, func(b []byte) bool {
		h, err := record.Parse(b)
		return err == nil && h.Codec() != record.None
	})
}

// Gathered says whether a batch was made here, of records that clients sent one by one.
func Gathered(h *record.Header) bool {
	return (h.Producer < -1 || h.Producer/RestoredGathered == 1) && !h.Control()
}

// A restore writes batches under producer ids of its own: from RestoredGathered up to twice that for those that
// were gathered, and likewise from RestoredPlain for those that clients sent.
const (
	RestoredPlain    = 1 << 60
	RestoredGathered = record.ForeignSessions
)

// Restored reports whether a restore wrote a batch that was originally appended whole, as those of a state machine
// are. The answer does not change when the batch is compacted, or copied to a standby cluster.
func Restored(h *record.Header) bool { return h.Producer/RestoredPlain == 1 }

// Keyed gives a record the key that its writer gave it in his protocol's words, and no value
// where he deletes that key: what compaction goes by.
func Keyed(r core.Record) core.Record {
	if p, _, changed := read(&r); changed {
		r.Key, r.Value = p.Key, interop.Body(r.Value)
		if p.Value == nil {
			r.Value = nil
		}
	}
	return r
}
