package record

import (
	"encoding/binary"
	"slices"

	"trine/internal/core"
)

// Builder makes batches of records. It is used again and again, and allocates
// only what Finish returns and what its buffer must grow. One caller at a time.
type Builder struct {
	buf      []byte
	now      core.Stamp
	first    core.Stamp
	max      core.Stamp
	count    int32
	session  core.Session
	sequence int32

	attributes int16
	strict     bool // see For
}

// Reset begins a batch. session is 0 for none, or whose batch it is and with
// which sequence its first record is numbered; now is the stamp of records that
// bear none.
func (b *Builder) Reset(session core.Session, sequence int32, now core.Stamp) {
	if cap(b.buf) < HeaderSize {
		b.buf = make([]byte, HeaderSize, 4096)
	}
	b.buf = b.buf[:HeaderSize]
	b.now, b.count, b.session, b.sequence = now, 0, session, sequence
	b.first, b.max, b.attributes, b.strict = now, -1, 0, false
}

// For names the settings of the queue that the following records are for, or nil. Until it is called after Reset, and
// for queues without strict priorities, the Builder does not store core.Record.HasPriority.
func (b *Builder) For(q *core.QueueSettings) { b.strict = q != nil && q.StrictPriorities }

// Len gives how many records the batch has, Size how many bytes.
func (b *Builder) Len() int { return int(b.count) }

// Size gives the bytes that the batch has so far.
func (b *Builder) Size() int { return len(b.buf) }

// Add appends a record to the batch; its bytes are copied.
func (b *Builder) Add(r *core.Record) {
	stamp := r.Stamp
	if stamp < 0 {
		stamp = b.now
	}
	if b.count == 0 {
		b.first = stamp
	}
	b.max = max(b.max, stamp)
	b.buf = appendRecord(b.buf, r, int64(stamp-b.first), b.count, b.strict && r.HasPriority)
	b.count++
}

func appendRecord(b []byte, r *core.Record, stampDelta int64, delta int32, hasPriority bool) []byte {
	var q []byte
	headers := len(r.Headers)
	size := 1 + varintSize(stampDelta) + varintSize(int64(delta)) + bytesSize(r.Key) + bytesSize(r.Value)
	if hasPriority || r.Priority != 0 || r.Expires != 0 || r.NotBefore != 0 {
		q = appendQueue(make([]byte, 0, 1+3*binary.MaxVarintLen64), r, hasPriority)
		size += varintSize(int64(len(QueueHeader))) + len(QueueHeader) + bytesSize(q)
		headers++
	}
	size += varintSize(int64(headers))
	for i := range r.Headers {
		h := &r.Headers[i]
		size += varintSize(int64(len(h.Key))) + len(h.Key) + bytesSize(h.Value)
	}
	at, n := len(b), varintSize(int64(size))+size
	if n > cap(b)-at {
		b = grow(b, n)
	}
	b = b[:at+n]
	at = putVarint(b, at, int64(size))
	b[at] = 0 // attributes
	at = putVarint(b, at+1, stampDelta)
	at = putVarint(b, at, int64(delta))
	if at = putLength(b, at, r.Key); len(r.Key) > 0 {
		at = putBytes(b, at, r.Key)
	}
	at = putBytes(b, putLength(b, at, r.Value), r.Value)
	at = putVarint(b, at, int64(headers))
	if q != nil {
		at = putVarint(b, at, int64(len(QueueHeader)))
		at = putLength(b, at+copy(b[at:], QueueHeader), q)
		at += copy(b[at:], q)
	}
	for i := range r.Headers {
		h := &r.Headers[i]
		at = putVarint(b, at, int64(len(h.Key)))
		at = putLength(b, at+copy(b[at:], h.Key), h.Value)
		at = putBytes(b, at, h.Value)
	}
	return b
}

// appendQueue appends the value of a record's QueueHeader.
func appendQueue(q []byte, r *core.Record, hasPriority bool) []byte {
	version := byte(queueVersion)
	if hasPriority {
		version = queueVersionPriority
	}
	q = binary.AppendUvarint(append(q, version), uint64(r.Priority))
	q = binary.AppendUvarint(q, uint64(r.Expires))
	return binary.AppendUvarint(q, uint64(r.NotBefore))
}

// grow returns a copy of b with room for n more bytes. A record that is larger than b gets no spare room.
func grow(b []byte, n int) []byte {
	switch {
	case n > len(b):
	case len(b) <= pieceBytes:
		return slices.Grow(b, n)
	default:
		n = max(n, len(b)/4)
	}
	return AppendBytes(UnclearedBuffer(len(b)+n), b)
}

// putBytes copies v to b[i:], and returns the index after it.
func putBytes(b []byte, i int, v []byte) int {
	if len(v) > pieceBytes {
		return len(appendPieces(b[:i], v))
	}
	return i + copy(b[i:], v)
}

// ownBytesMax is how large a batch is copied out of the Builder's buffer, which is then used
// again. A larger one takes the buffer with it.
const ownBytesMax = 512 << 10

// Finish gives the batch in a slice of its own, which is the caller's: valid,
// uncompressed, with base 0 and epoch -1. The Builder must be Reset before it is
// used again. A batch has at least one record.
func (b *Builder) Finish() []byte {
	core.Assert(b.count > 0, "cannot finish an empty batch")
	buf := b.buf
	if cap(buf) > ownBytesMax {
		b.buf = nil
	}
	out := buf
	if b.buf != nil || cap(buf)-len(buf) > len(buf)/8 {
		if len(buf) > pieceBytes {
			out = AppendBytes(nil, buf)
		} else {
			out = make([]byte, len(buf))
			copy(out, buf)
		}
	}
	return b.seal(out)
}

// Encode returns the batch that a Builder without a session makes of records, but copies them only once.
func Encode(records []core.Record, named *core.NamedBatch, now core.Stamp) []byte {
	size := HeaderSize
	if named != nil {
		size += len(namedHeader) + len(named.Producer) + 8*binary.MaxVarintLen64
	}
	for i := range records {
		size += records[i].SizeBound()
	}
	b := Builder{buf: UnclearedBuffer(size)}
	b.Reset(0, 0, now)
	b.AddAll(records, named)
	if cap(b.buf)-len(b.buf) > len(b.buf)/8 { // the bound is loose for small records
		return b.Finish()
	}
	return b.seal(b.buf)
}

// seal writes the header and the checksum into out, which contains the Builder's records.
func (b *Builder) seal(out []byte) []byte {
	producer, pepoch, sequence := int64(-1), int16(-1), int32(-1)
	if b.session != 0 {
		producer, pepoch, sequence = int64(b.session), 0, b.sequence
	}
	putHeader(out, Header{Length: int32(len(out) - atEpoch), Epoch: -1, Magic: MagicNow, Attributes: b.attributes,
		LastDelta: b.count - 1, First: b.first, Max: b.max,
		Producer: producer, ProducerEpoch: pepoch, Sequence: sequence, Count: b.count})
	sum(out)
	return out
}

func putHeader(b []byte, h Header) {
	SetBase(b, h.Base, h.Epoch)
	binary.BigEndian.PutUint32(b[atLength:], uint32(h.Length))
	b[atMagic] = byte(h.Magic)
	binary.BigEndian.PutUint16(b[atAttrs:], uint16(h.Attributes))
	binary.BigEndian.PutUint32(b[atDelta:], uint32(h.LastDelta))
	binary.BigEndian.PutUint64(b[atFirst:], uint64(h.First))
	binary.BigEndian.PutUint64(b[atMax:], uint64(h.Max))
	binary.BigEndian.PutUint64(b[atProducer:], uint64(h.Producer))
	binary.BigEndian.PutUint16(b[atPEpoch:], uint16(h.ProducerEpoch))
	binary.BigEndian.PutUint32(b[atSequence:], uint32(h.Sequence))
	binary.BigEndian.PutUint32(b[atCount:], uint32(h.Count))
}

// Recompress gives the same records under another codec, in a slice of its own;
// the batch itself where it has that codec already.
func (c *Coder) Recompress(batch []byte, codec Codec, bytesMax int) ([]byte, error) {
	h, err := Parse(batch)
	if err != nil || h.Codec() == codec {
		return batch, err
	}
	body, err := c.Unpack(h.Codec(), batch[HeaderSize:h.Size()], bytesMax)
	if err != nil {
		return nil, broken("recompress batch", err, "")
	}
	return c.pack(h, codec, body)
}

// pack makes a batch of h's fields and an uncompressed body.
func (c *Coder) pack(h Header, codec Codec, body []byte) ([]byte, error) {
	packed, err := c.Pack(codec, body)
	if err != nil {
		return nil, broken("compress batch", err, "")
	}
	out := make([]byte, HeaderSize+len(packed))
	copy(out[HeaderSize:], packed)
	h.Attributes = h.Attributes&^codecMask | int16(codec)
	return seal(out, h), nil
}

// seal writes h, the length and the checksum into the first HeaderSize bytes of a batch, and returns the batch.
func seal(batch []byte, h Header) []byte {
	h.Length = int32(len(batch) - atEpoch)
	putHeader(batch, h)
	sum(batch)
	return batch
}

// Filter gives a batch with those records only that keep says, under the same
// codec, with the same base and last delta: the batch itself where all are kept,
// one without records where none is.
func (c *Coder) Filter(batch []byte, bytesMax int,
	keep func(core.Offset, *core.Record) bool) ([]byte, error) {
	const op = "filter records"
	w, err := c.records(op, batch, bytesMax, true)
	if err != nil {
		return nil, err
	}
	var body []byte
	h, all := w.h, w.rest
	h.Count, h.Max = 0, -1
	for w.next(true) {
		if keep(h.Base+core.Offset(w.delta), &w.r) {
			h.Count++
			if h.Count == w.seen { // nothing is copied until a record is removed
				body = slices.Clip(all[:len(body)+len(w.raw)])
			} else {
				body = append(body, w.raw...)
			}
			h.Max = max(h.Max, w.r.Stamp)
		}
	}
	if err := w.err(op); err != nil {
		return nil, err
	}
	if h.Count == w.h.Count {
		return batch, nil
	}
	if h.Count == 0 {
		h.Max = w.h.Max
		return c.pack(h, None, nil)
	}
	return c.pack(h, h.Codec(), body)
}

// Rewrite gives the records of a batch from an offset on as change leaves them, which says
// whether it changed one: at the same offsets, under the same codec, and no producer's. The
// batch itself where nothing changed. Once they amount to most bytes the batch ends, and whole
// is false: the next record is that behind its end.
//
// An uncompressed result starts at buf[0] if it fits into the capacity of buf, which may be nil.
func (c *Coder) Rewrite(buf, batch []byte, bytesMax int, from core.Offset, most int,
	change func(*core.Record) bool) (out []byte, whole bool, err error) {
	const op = "rewrite records"
	w, err := c.records(op, batch, bytesMax, true)
	if err != nil {
		return nil, false, err
	}
	w.pass(from - w.h.Base)
	out = slices.Grow(buf[:0], HeaderSize+min(len(w.rest), max(most, 0)))[:HeaderSize]
	h, changed := w.h, false
	h.Max, h.Count = -1, 0
	for whole = true; w.next(true); h.Count++ {
		if whole = h.Count == 0 || len(out)-HeaderSize < most; !whole {
			break
		}
		r, headers := &w.r, w.r.Headers
		changed = change(r) || changed
		h.Max, h.LastDelta = max(h.Max, r.Stamp), w.delta
		out = appendRecord(out, r, int64(r.Stamp-h.First), w.delta, r.HasPriority)
		r.Headers = headers // the next record must not be decoded into memory that belongs to change
	}
	if err := w.err(op); err != nil {
		return nil, false, err
	}
	if whole {
		if h.LastDelta = w.h.LastDelta; !changed {
			return batch, true, nil
		}
	}
	if h.AppendTime() {
		h.Max = w.h.Max
	}
	h.Producer, h.ProducerEpoch, h.Sequence, h.Attributes = -1, -1, -1, h.Attributes&^bitNamed
	if h.Codec() == None {
		return seal(out, h), whole, nil
	}
	out, err = c.pack(h, h.Codec(), out[HeaderSize:])
	return out, whole, err
}

// Recompress is Coder.Recompress where no Coder is at hand.
func Recompress(batch []byte, codec Codec) ([]byte, error) {
	var c Coder
	defer c.Close()
	return c.Recompress(batch, codec, UnpackedMax)
}

// Filter is Coder.Filter where no Coder is at hand.
func Filter(batch []byte, keep func(core.Offset, *core.Record) bool) ([]byte, error) {
	var c Coder
	defer c.Close()
	return c.Filter(batch, UnpackedMax, keep)
}
