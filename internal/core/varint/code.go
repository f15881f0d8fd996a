package varint

import (
	"encoding/binary"
	"errors"
	"math"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

const codecVersion = 1

var errCodec = errors.New("malformed data or unsupported version")

// Encoder puts values behind each other.
type Encoder struct{ b []byte }

// Int puts a number as a zigzag varint; Uint as a varint; Bytes behind their length.
func (e *Encoder) Int(v int64)    { e.b = binary.AppendVarint(e.b, v) }
func (e *Encoder) Uint(v uint64)  { e.b = binary.AppendUvarint(e.b, v) }
func (e *Encoder) Bytes(v []byte) { e.Uint(uint64(len(v))); e.b = record.AppendBytes(e.b, v) }

// Bool puts one byte.
func (e *Encoder) Bool(v bool) {
	if v {
		e.b = append(e.b, 1)
	} else {
		e.b = append(e.b, 0)
	}
}

// Decoder reads values in the order in which an Encoder wrote them.
type Decoder struct{ wire.Reader }

// Decode checks the version of an Encoder's data, and returns a Decoder for the values.
func Decode(b []byte) *Decoder {
	d := &Decoder{wire.NewReader(b)}
	if d.Byte() != codecVersion {
		d.Fail("unsupported version")
	}
	return d
}

// Encode begins with the version.
func Encode() *Encoder { return &Encoder{b: []byte{codecVersion}} }

// Data gives what was encoded.
func (e *Encoder) Data() []byte { return e.b }

// Of gives the data of what f puts in.
func Of(f func(e *Encoder)) []byte {
	e := Encode()
	f(e)
	return e.b
}

// Bool takes one byte.
func (d *Decoder) Bool() bool { return d.Byte() != 0 }

// End says whether all was there, and nothing more.
func (d *Decoder) End() error {
	if d.Failed() || d.Len() != 0 {
		return errCodec
	}
	return nil
}

// EncodeCheckpoint gives the data of a note that bears a checkpoint.
func EncodeCheckpoint(c *core.Checkpoint) []byte {
	e := Encode()
	e.Int(int64(c.Index))
	e.Int(int64(c.Epoch))
	e.Uint(uint64(c.Gen))
	e.Int(int64(c.Next))
	e.Int(int64(c.Start))
	e.Bytes(c.Members)
	e.Bytes(c.Memory)
	e.Bytes(c.Machine)
	return e.b
}

// DecodeCheckpoint reads what EncodeCheckpoint gave. Its Machine, which can be large, refers to b.
func DecodeCheckpoint(b []byte) (*core.Checkpoint, error) {
	d := Decode(b)
	c := &core.Checkpoint{Index: core.Index(d.Int()), Epoch: core.Epoch(d.Int()),
		Gen: core.Generation(d.Uint()), Next: core.Offset(d.Int()), Start: core.Offset(d.Int()),
		Members: d.Bytes(), Memory: d.Bytes()}
	machine := d.Take(d.Uint())
	if len(machine) > 0 {
		c.Machine = machine
	}
	return c, d.End()
}

// hasRestoredAt is a bit in the byte of Keep.Compact. It is never set before core.SafeDefaultsVersion.
const hasRestoredAt = 0x80

// Keep puts a stream's rules of what is kept.
func (e *Encoder) Keep(k *core.Keep) {
	e.Int(k.MsMax)
	e.Int(k.BytesMax)
	e.Int(k.SegmentBytes)
	e.Int(k.SegmentMs)
	e.Bool(k.Compact)
	if k.RestoredAt != 0 {
		e.b[len(e.b)-1] |= hasRestoredAt
		e.Int(int64(k.RestoredAt))
	}
	e.Int(k.TombstoneMs)
	e.Int(k.CompactLagMs)
	e.Uint(uint64(math.Float32bits(k.DirtyRatio)))
}

// Keep takes them.
func (d *Decoder) Keep() core.Keep {
	k := core.Keep{MsMax: d.Int(), BytesMax: d.Int(), SegmentBytes: d.Int(), SegmentMs: d.Int()}
	flags := d.Byte()
	if k.Compact = flags&^hasRestoredAt != 0; flags&hasRestoredAt != 0 {
		k.RestoredAt = core.Stamp(d.Int())
	}
	k.TombstoneMs, k.CompactLagMs, k.DirtyRatio = d.Int(), d.Int(), math.Float32frombits(uint32(d.Uint()))
	return k
}

// Reclaim puts which records below an offset are wanted.
func (e *Encoder) Reclaim(r *core.Reclaim) {
	e.Int(int64(r.Below))
	e.Uint(uint64(len(r.Keep)))
	at := core.Offset(0)
	for _, k := range r.Keep {
		e.Int(int64(k.From - at))
		e.Int(int64(k.To - k.From))
		at = k.To
	}
}

// Reclaim takes that.
func (d *Decoder) Reclaim() *core.Reclaim {
	r := &core.Reclaim{Below: core.Offset(d.Int())}
	n := d.Count(2)
	at := core.Offset(0)
	for i := 0; i < n && !d.Failed(); i++ {
		from := at + core.Offset(d.Int())
		at = from + core.Offset(d.Int())
		r.Keep = append(r.Keep, core.OffsetRange{From: from, To: at})
	}
	return r
}
