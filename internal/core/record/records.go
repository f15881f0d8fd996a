package record

import (
	"encoding/binary"
	"math"
	"unsafe"

	"trine/internal/core"
)

// QueueHeader is the key of the header that a queue machine reads.
const QueueHeader = "trine.q"

const (
	queueVersion = 1
	// queueVersionPriority is the same header for a record with core.Record.HasPriority.
	queueVersionPriority = 2

	recordMin = 7 // length, attributes, two deltas, two lengths, count of headers
)

// walk reads records one after another.
type walk struct {
	h      Header
	rest   []byte
	raw    []byte // the present record with its length
	delta  int32
	stamp  int64 // delta
	r      core.Record
	queue  []byte // the value of its queue header, if it has one
	named  []byte // the value of its namedHeader, if it has one
	thin   bool   // records may be missing, as after compaction
	seen   int32
	failed string
}

// next reads one record into w. full: its headers too, else they are only checked.
func (w *walk) next(full bool) bool {
	if w.seen == w.h.Count {
		if len(w.rest) != 0 {
			w.failed = "trailing bytes after the last record"
		}
		return false
	}
	n, i := varintAt(w.rest, 0)
	size := n.signed()
	if size < recordMin-1 || size > int64(len(w.rest)-i) {
		w.failed = "invalid record length"
		return false
	}
	end := i + int(size)
	b := w.rest[:end:end]
	w.raw, w.rest = b, w.rest[end:]
	n, i = varintAt(b, i+1) // after the attributes
	w.stamp = n.signed()
	n, i = varintAt(b, i)
	wide := n.signed()
	delta := int32(wide)
	switch {
	case i > len(b) || int64(delta) != wide:
		delta, i = 0, len(b)+1
	case !w.thin && delta != w.seen, delta < 0, w.seen > 0 && delta <= w.delta, delta > w.h.LastDelta:
		w.failed = "invalid record offset"
		return false
	}
	w.delta = delta
	w.seen++
	n, i = varintAt(b, i)
	w.r.Key, i = bytesAt(b, n, i)
	n, i = varintAt(b, i)
	w.r.Value, i = bytesAt(b, n, i)
	if w.headers(b, i, full) != len(b) {
		w.failed = "invalid record"
		return false
	}
	w.r.Stamp = w.h.First + core.Stamp(w.stamp)
	if w.h.AppendTime() {
		w.r.Stamp = w.h.Max
	}
	return true
}

// pass goes on behind the records below a delta, as long as their lengths and offsets can be read: what is wrong
// with one is for next to find.
func (w *walk) pass(delta core.Offset) {
	rest, last, seen := w.rest, w.delta, w.seen
	for ; seen < w.h.Count; seen++ {
		n, i := varintAt(rest, 0)
		size := n.signed()
		if size < recordMin-1 || size > int64(len(rest)-i) {
			break
		}
		b := rest[:i+int(size)]
		_, i = varintAt(b, i+1) // the timestamp, after the attributes
		n, i = varintAt(b, i)
		at := n.signed()
		if i > len(b) || at < 0 || at > math.MaxInt32 || core.Offset(at) >= delta || seen > 0 && int32(at) <= last {
			break
		}
		rest, last = rest[len(b):], int32(at)
	}
	w.rest, w.delta, w.seen = rest, last, seen
}

// headers reads the headers at b[at:], and returns the index after them. That is beyond len(b) if they are malformed.
func (w *walk) headers(b []byte, at int, full bool) int {
	w.r.Headers = w.r.Headers[:0]
	w.r.Priority, w.r.HasPriority, w.r.Expires, w.r.NotBefore = 0, false, 0, 0
	w.queue = nil
	count, at := varintAt(b, at)
	n := count.signed()
	if n < 0 || n > int64(len(b)-at)/2 {
		return len(b) + 1
	}
	for i := range n {
		var key, value []byte
		size, start := varintAt(b, at)
		key, at = bytesAt(b, size, start)
		size, start = varintAt(b, at)
		if value, at = bytesAt(b, size, start); key == nil || at > len(b) {
			return len(b) + 1
		}
		if i == 0 && string(key) == QueueHeader {
			w.queue = value
		}
		if w.h.Attributes&bitNamed != 0 && w.delta == 0 && i == n-1 && string(key) == namedHeader {
			w.named = value
			continue
		}
		if !full || w.queue != nil && i == 0 && readQueue(value, &w.r) {
			continue
		}
		w.r.Headers = AppendHeader(w.r.Headers, unsafe.String(unsafe.SliceData(key), len(key)), value)
	}
	return at
}

// AppendHeader is faster than appending a composite literal, which is built on the stack and then copied.
func AppendHeader(headers []core.Header, key string, value []byte) []core.Header {
	headers = append(headers, core.Header{})
	h := &headers[len(headers)-1]
	h.Key, h.Value = key, value
	return headers
}

// readQueue reads a queue header's value; false where it is none that is known.
func readQueue(b []byte, r *core.Record) bool {
	if !knownQueueHeader(b) {
		return false
	}
	hasPriority := b[0] == queueVersionPriority
	b = b[1:]
	var v [3]uint64
	for i := range v {
		n := 0
		if v[i], n = binary.Uvarint(b); n <= 0 || v[i] > 1<<62 {
			return false
		}
		b = b[n:]
	}
	if len(b) != 0 || v[0] > 255 {
		return false
	}
	r.Priority, r.Expires, r.NotBefore = uint8(v[0]), core.Stamp(v[1]), core.Stamp(v[2])
	r.HasPriority = hasPriority
	return true
}

func knownQueueHeader(b []byte) bool {
	return len(b) > 0 && (b[0] == queueVersion || b[0] == queueVersionPriority)
}

// records unpacks a batch and begins a walk over its records.
func (c *Coder) records(op string, batch []byte, bytesMax int, thin bool) (walk, error) {
	h, err := Parse(batch)
	if err != nil {
		return walk{}, err
	}
	body, err := c.Unpack(h.Codec(), batch[HeaderSize:h.Size()], bytesMax)
	if err != nil {
		return walk{}, broken(op, err, "%d bytes of %s", h.Size()-HeaderSize, h.Codec())
	}
	if int64(h.Count)*recordMin > int64(len(body)) {
		return walk{}, broken(op, ErrForm, "%d records in %d bytes", h.Count, len(body))
	}
	return walk{h: h, rest: body, thin: thin}, nil
}

func (w *walk) err(op string) error {
	if w.failed == "" {
		return nil
	}
	return broken(op, ErrForm, "%s, after %d of %d records", w.failed, w.seen, w.h.Count)
}

// CheckRecords walks a batch's records: each must be well formed, their offsets
// must run from 0 to the last offset delta without a gap, and together they may amount
// to bytesMax bytes. With Check, it is what batches from strangers must pass.
func (c *Coder) CheckRecords(batch []byte, bytesMax int) error {
	_, err := c.Survey(batch, bytesMax)
	return err
}

// Surveyed is what Survey found in a batch's records. What the header says of it is not believed.
type Surveyed struct {
	Greatest core.Stamp
	Least    core.Stamp // of those that have one
	NoKey    bool       // one of them at least
}

// Survey is CheckRecords, and says what the records have in common.
func (c *Coder) Survey(batch []byte, bytesMax int) (Surveyed, error) {
	const op = "check records"
	w, err := c.records(op, batch, bytesMax, false)
	if err != nil {
		return Surveyed{}, err
	}
	if w.h.Named() {
		return Surveyed{}, broken(op, ErrForm, "reserved attribute bit %#x is set", bitNamed)
	}
	if w.h.Span() != w.h.Count {
		return Surveyed{}, broken(op, ErrForm, "%d records, last offset delta %d", w.h.Count, w.h.LastDelta)
	}
	s := Surveyed{Least: math.MaxInt64, Greatest: math.MinInt64}
	for w.next(false) {
		s.Greatest = max(s.Greatest, w.r.Stamp)
		if w.r.Stamp >= 0 {
			s.Least = min(s.Least, w.r.Stamp)
		}
		s.NoKey = s.NoKey || w.r.Key == nil
	}
	s.Least = min(s.Least, s.Greatest)
	return s, w.err(op)
}

// Each calls fn for the records of a batch in order, until it returns false. The
// record is used again for the next one; its bytes alias the batch, or, where it
// was compressed, live until the next call of the Coder.
func (c *Coder) Each(batch []byte, bytesMax int, fn func(core.Offset, *core.Record) bool) error {
	return c.EachFrom(0, batch, bytesMax, fn)
}

// EachFrom is Each for the records from an offset on.
func (c *Coder) EachFrom(from core.Offset, batch []byte, bytesMax int,
	fn func(core.Offset, *core.Record) bool) error {
	const op = "read records"
	w, err := c.records(op, batch, bytesMax, true)
	if err != nil {
		return err
	}
	w.pass(from - w.h.Base)
	for w.next(true) {
		if !fn(w.h.Base+core.Offset(w.delta), &w.r) {
			return nil
		}
	}
	return w.err(op)
}

// CheckRecords is Coder.CheckRecords where no Coder is at hand.
func CheckRecords(b []byte, bytesMax int) error {
	var c Coder
	defer c.Close()
	return c.CheckRecords(b, bytesMax)
}

// Each is Coder.Each where no Coder is at hand; what fn is shown stays.
func Each(batch []byte, bytesMax int, fn func(core.Offset, *core.Record) bool) error {
	var c Coder
	defer c.Close()
	return c.Each(batch, bytesMax, fn)
}

// One gives the record at offset. NotExist where the batch does not have it.
func One(batch []byte, offset core.Offset) (core.Record, error) {
	var found core.Record
	ok := false
	err := Each(batch, UnpackedMax, func(o core.Offset, r *core.Record) bool {
		if o == offset {
			found, ok = *r, true
		}
		return o < offset
	})
	if err == nil && !ok {
		err = &core.Error{Op: "read record", Kind: core.NotExist}
	}
	return found, err
}

// Close frees what the codecs hold. The Coder may be used again.
func (c *Coder) Close() {
	if c.unzstd != nil {
		c.unzstd.Close()
	}
	if c.unzstdCapped != nil {
		c.unzstdCapped.Close()
	}
	if c.zenc != nil {
		c.zenc.Close()
	}
	*c = Coder{}
}
