package journaltest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/journal/format"
)

// RecordsEntry returns a batch of records with keys and values. An empty value is a tombstone.
func RecordsEntry(i core.Index, base core.Offset, stamp core.Stamp, kvs ...[2]string) core.Entry {
	var b record.Builder
	b.Reset(0, 0, stamp)
	for _, kv := range kvs {
		r := core.Record{Stamp: stamp, Key: []byte(kv[0])}
		if kv[1] != "" {
			r.Value = []byte(kv[1])
		}
		b.Add(&r)
	}
	data := b.Finish()
	record.SetBase(data, base, 1)
	return core.Entry{Index: i, Epoch: 1, Gen: 1, Kind: core.EntryBatch, Base: base,
		Count: int32(len(kvs)), Data: data}
}

// The two write paths.
const Synced, Unsynced = core.FlushEach, core.FlushLazy

// SizedEntry returns a batch with one offset, whose frame has the given size. Its record cannot be decoded.
func SizedEntry(i core.Index, frameSize int, stamp core.Stamp) core.Entry {
	e := core.Entry{Index: i, Epoch: 1, Gen: 1, Kind: core.EntryBatch, Base: core.Offset(i - 1), Count: 1}
	e.Data = BatchOf(e.Base, 1, 1, frameSize-format.HeaderBytes-format.BatchHeaderBytes, stamp)
	return e
}

// EntriesAt returns entries with frames of 200 bytes.
func EntriesAt(indexes ...core.Index) (es []core.Entry) {
	for _, i := range indexes {
		es = append(es, SizedEntry(i, 200, 1))
	}
	return es
}

// CheckpointAt returns a checkpoint for a stream with one offset in each entry.
func CheckpointAt(i core.Index) *core.Checkpoint {
	return &core.Checkpoint{Index: i, Epoch: 1, Gen: 1, Next: core.Offset(i)}
}

// PartsText describes parts, as in "segment 1-8, log 9-9".
func PartsText(ps []format.Part) string {
	var texts []string
	for _, p := range ps {
		text := fmt.Sprintf("%v %d-%d", p.Kind, p.First, p.Last)
		if p.Flags&format.PartOpen != 0 {
			text += " open"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}

// Fields concatenates strings, bytes and big-endian integers. An int takes 8 bytes.
func Fields(values ...any) (b []byte) {
	for _, v := range values {
		switch v := v.(type) {
		case string:
			b = append(b, v...)
		case int:
			b = binary.BigEndian.AppendUint64(b, uint64(v))
		default:
			b, _ = binary.Append(b, binary.BigEndian, v)
		}
	}
	return b
}

// Checksum returns the CRC32C of b.
func Checksum(b []byte) uint32 { return crc32.Checksum(b, format.Castagnoli) }

// Sealed returns a record of the given size that ends with its checksum.
func Sealed(size int, values ...any) []byte {
	b := append(Fields(values...), make([]byte, size)...)[:size-4]
	return Fields(b, Checksum(b))
}

// SpecifiedFrame encodes a frame as docs/internals/FORMAT.md specifies it, independently of package format.
func SpecifiedFrame(stream int, kind, flags uint8, data []byte) []byte {
	head := Fields(stream, 2, 3, int32(4), int32(5), int32(6), int32(len(data)), kind, flags, "\x01\x00")
	if flags&2 == 0 {
		return Fields(head, Checksum(Fields(head, data[:21])), data)
	}
	return Fields(head, Checksum(Fields(head, data)), data)
}

// BatchOf makes a batch of n records whose values fill size bytes together.
func BatchOf(base core.Offset, epoch core.Epoch, n int32, size int, stamp core.Stamp) []byte {
	b := make([]byte, format.BatchHeaderBytes+size)
	be := binary.BigEndian
	be.PutUint64(b, uint64(base))
	be.PutUint32(b[8:], uint32(len(b)-12))
	be.PutUint32(b[12:], uint32(epoch))
	b[16] = 2
	be.PutUint32(b[23:], uint32(n-1))
	be.PutUint64(b[27:], uint64(stamp))
	be.PutUint64(b[35:], uint64(stamp))
	be.PutUint32(b[57:], uint32(n))
	for i := format.BatchHeaderBytes; i < len(b); i++ {
		b[i] = byte(int(base)*7 + int(epoch) + i)
	}
	be.PutUint32(b[17:], crc32.Checksum(b[21:], format.Castagnoli))
	return b
}

// LedgerEntry returns an entry with changes to the state of a queue.
func LedgerEntry(i core.Index, base core.Offset, epoch core.Epoch, size int) core.Entry {
	return core.Entry{Index: i, Epoch: epoch, Gen: 1, Kind: core.EntryQueue, Base: base,
		Data: bytes.Repeat([]byte{byte(i)}, size)}
}

// EntryText describes an entry.
func EntryText(e *core.Entry) string {
	return fmt.Sprintf("{%d epoch %d kind %d base %d+%d, %d bytes, crc %08x}", e.Index, e.Epoch, e.Kind,
		e.Base, e.Count, len(e.Data), crc32.ChecksumIEEE(e.Data))
}

// SameEntry reports whether two entries are equal.
func SameEntry(a, b *core.Entry) bool {
	return a.Index == b.Index && a.Epoch == b.Epoch && a.Gen == b.Gen && a.Kind == b.Kind &&
		a.Base == b.Base && a.Count == b.Count && bytes.Equal(a.Data, b.Data)
}

// PartOf returns a part whose entries have 100 bytes and one offset each, and no timestamps.
func PartOf(kind format.FileKind, file uint64, first, last core.Index) format.Part {
	return format.Part{Kind: kind, File: file, Pos: 100 * int64(first), End: 100 * int64(last+1), First: first, Last: last,
		Base: core.Offset(first - 1), Next: core.Offset(last), MaxTime: -1, FirstTime: -1}
}

// WithFlags returns p with additional flags.
func WithFlags(p format.Part, flags uint8) format.Part { p.Flags |= flags; return p }

// WithTimes returns p with the given timestamps.
func WithTimes(p format.Part, oldest, newest core.Stamp) format.Part {
	p.FirstTime, p.MaxTime = oldest, newest
	return p
}
