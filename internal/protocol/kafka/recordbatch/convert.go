package recordbatch

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	headSize  = 12 // offset and size
	sizeMin   = 4 + 1 + 1 + 4 + 4
	codecMask = 0x07
	appended  = 0x08
	atMagic   = headSize + 4
)

// Old says whether records are a message set of version 0 or 1.
func Old(b []byte) bool { return len(b) > atMagic && b[atMagic] < record.MagicNow }

// message is one message as it lies in a set.
type message struct {
	magic byte
	attrs byte
	r     core.Record
}

// cut takes the first message off a set.
func cut(set []byte) (m message, rest []byte, err error) {
	if len(set) < headSize+sizeMin {
		return m, nil, fault(record.ErrShort, "message set has only %d bytes", len(set))
	}
	size := int64(int32(binary.BigEndian.Uint32(set[8:])))
	if size < sizeMin {
		return m, nil, fault(record.ErrCRC, "invalid message size %d", size)
	}
	if size > int64(len(set)-headSize) {
		return m, nil, fault(record.ErrShort, "got %d of %d bytes", len(set)-headSize, size)
	}
	b, rest := set[headSize:headSize+size], set[headSize+size:]
	if crc := crc32.ChecksumIEEE(b[4:]); crc != binary.BigEndian.Uint32(b) {
		return m, nil, fault(record.ErrCRC, "stored CRC is %08x, computed CRC is %08x", binary.BigEndian.Uint32(b), crc)
	}
	m.magic, m.attrs, m.r.Stamp = b[4], b[5], -1
	b = b[6:]
	switch {
	case m.magic > 1:
		return m, nil, fault(record.ErrForm, "unexpected magic value %d in a legacy message set", m.magic)
	case m.magic == 1 && len(b) < 8:
		return m, nil, fault(record.ErrForm, "missing timestamp")
	case m.magic == 1:
		m.r.Stamp = core.Stamp(binary.BigEndian.Uint64(b))
		b = b[8:]
	}
	var ok [2]bool
	m.r.Key, b, ok[0] = field(b)
	m.r.Value, b, ok[1] = field(b)
	if !ok[0] || !ok[1] || len(b) != 0 {
		return m, nil, fault(record.ErrForm, "key and value lengths do not match the message size")
	}
	return m, rest, nil
}

func fault(cause error, detail string, args ...any) error {
	return &core.Error{Op: "convert message", Kind: core.Invalid, Detail: fmt.Sprintf(detail, args...),
		Err: cause}
}

func field(b []byte) (v, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	n := int32(binary.BigEndian.Uint32(b))
	b = b[4:]
	if n == -1 {
		return nil, b, true
	}
	if n < 0 || int(n) > len(b) {
		return nil, nil, false
	}
	return b[:n:n], b[n:], true
}

// Up gives the messages of a set as one batch, under the codec they had. Messages
// that bear no stamp get now, so that they grow old like others. What was compressed may
// amount to bytesMax bytes.
func Up(c *record.Coder, set []byte, now core.Stamp, bytesMax int) ([]byte, error) {
	var b record.Builder
	b.Reset(0, 0, now)
	codec := record.None
	for len(set) > 0 {
		m, rest, err := cut(set)
		if err != nil {
			return nil, err
		}
		set = rest
		if m.attrs&appended != 0 {
			return nil, fault(record.ErrForm, "producers must not set the timestamp type to LogAppendTime")
		}
		k := record.Codec(m.attrs & codecMask)
		if k == record.None {
			b.Add(&m.r)
			continue
		}
		if codec = k; k > record.LZ4 {
			return nil, fault(record.ErrCodec, "compression codec %d", k)
		}
		if err := within(c, &b, &m, k, bytesMax-b.Size()); err != nil {
			return nil, err
		}
	}
	if b.Len() == 0 {
		return nil, fault(record.ErrForm, "empty message set")
	}
	if codec == record.None {
		return b.Finish(), nil
	}
	return c.Recompress(b.Finish(), codec, bytesMax)
}

// within adds the messages that one holds compressed.
func within(c *record.Coder, b *record.Builder, m *message, k record.Codec, bytesMax int) error {
	value := m.r.Value
	if k == record.LZ4 && m.magic == 0 {
		value = mendLZ4(value)
	}
	set, err := c.Unpack(k, value, max(bytesMax, 0))
	if err != nil {
		return fault(err, "failed to decompress %d bytes of %s data", len(value), k)
	}
	for len(set) > 0 {
		in, rest, err := cut(set)
		switch {
		case err != nil:
			return err
		case in.attrs&codecMask != 0:
			return fault(record.ErrForm, "nested compressed messages are not allowed")
		}
		set = rest
		b.Add(&in.r)
	}
	return nil
}

// Down appends the records of a batch from an offset on as messages of a version,
// not compressed. Headers are lost: there is no place for them.
func Down(dst []byte, c *record.Coder, batch []byte, magic byte, from core.Offset) ([]byte, error) {
	h, err := record.Parse(batch)
	if err != nil || h.Control() {
		return dst, err
	}
	attrs := byte(0)
	if h.AppendTime() && magic > 0 {
		attrs = appended
	}
	err = c.Each(batch, record.UnpackedMax, func(o core.Offset, r *core.Record) bool {
		if o < from {
			return true
		}
		dst = binary.BigEndian.AppendUint64(dst, uint64(o))
		at := len(dst)
		dst = append(dst, 0, 0, 0, 0, 0, 0, 0, 0, magic, attrs)
		if magic > 0 {
			dst = binary.BigEndian.AppendUint64(dst, uint64(r.Stamp))
		}
		dst = appendField(appendField(dst, r.Key), r.Value)
		binary.BigEndian.PutUint32(dst[at:], uint32(len(dst)-at-4))
		binary.BigEndian.PutUint32(dst[at+4:], crc32.ChecksumIEEE(dst[at+8:]))
		return true
	})
	return dst, err
}

// Answer turns the batches that were read from an offset on into messages of a version, and returns their size.
// It drops the remaining batches once the messages have reached bytesMax.
func Answer(a *core.ReadAnswer, c *record.Coder, magic byte, from core.Offset, bytesMax int) int {
	var out []byte
	for _, b := range a.Batches {
		if len(out) >= bytesMax {
			break
		}
		var err error
		if out, err = Down(out, c, b, magic, from); err != nil {
			a.Err = &core.Error{Op: "convert batch", Kind: core.Unavailable, Err: err}
			break
		}
	}
	if a.Batches = nil; len(out) > 0 {
		a.Batches = [][]byte{out}
	}
	return len(out)
}

func appendField(b, v []byte) []byte {
	if v == nil {
		return append(b, 0xff, 0xff, 0xff, 0xff)
	}
	return append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
}

// mendLZ4 gives a frame with the checksum that its head should have: clients of
// version 0 summed the magic number too.
func mendLZ4(b []byte) []byte {
	const magic, sized = 4, 0x08
	end := magic + 2
	if len(b) > magic && b[magic]&sized != 0 {
		end += 8
	}
	if len(b) <= end {
		return b
	}
	out := append([]byte(nil), b...)
	out[end] = byte(xxh32(b[magic:end]) >> 8)
	return out
}

// xxh32 is the hash of fewer than 16 bytes that LZ4's frames use.
func xxh32(b []byte) uint32 {
	const p1, p2, p3, p4, p5 = 2654435761, 2246822519, 3266489917, 668265263, 374761393
	h := uint32(p5) + uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*p3, 17) * p4
	}
	for _, x := range b {
		h = bits.RotateLeft32(h+uint32(x)*p5, 11) * p1
	}
	h = (h ^ h>>15) * p2
	h = (h ^ h>>13) * p3
	return h ^ h>>16
}
