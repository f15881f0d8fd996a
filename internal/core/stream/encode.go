package stream

import (
	"encoding/binary"
	"fmt"
	"math"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// version stands first in an encoded Memory. What follows are varints:
//
//	epochs    n { epoch, index, base }
//	producers n { id, epoch, open or -1, stamp, index, n { first, last, base } }
//	aborted   n { producer, first, last }
//
// and then, as numbered fields, what streams without transactions and roles do not have.
const version = 1

// Encode gives the memory's bytes for a checkpoint. Equal memories have equal
// bytes.
func (m *Memory) Encode() []byte {
	core.Assert(!m.forked, "a fork of the producer state cannot be encoded")
	b := []byte{version}
	put := func(vs ...int64) {
		for _, v := range vs {
			b = binary.AppendVarint(b, v)
		}
	}
	put(int64(len(m.epochs)))
	for _, e := range m.epochs {
		put(int64(e.Epoch), int64(e.Index), int64(e.Base))
	}
	put(int64(m.producers.count))
	var endings []ending
	for p := range m.producers.all() {
		put(p.id, int64(p.epoch), int64(p.open), int64(p.stamp), int64(p.index), int64(p.batches))
		for i := range p.batches {
			s := p.batch(i)
			put(int64(s.first), int64(s.last), int64(s.base))
		}
		if p.marker >= 0 {
			endings = append(endings, ending{p.id, p.marker, p.coordinator})
		}
	}
	put(int64(len(m.aborted)))
	for _, a := range m.aborted {
		put(a.producer, int64(a.first), int64(a.last))
	}
	return wire.Append(b, m.added(&endings, new(m.encodeIdle())))
}

// decoder reads what Encode wrote.
type decoder struct{ wire.Reader }

// get reads a varint that must be between low and high.
func (d *decoder) get(low, high int64) int64 {
	v := d.Int()
	if v < low || v > high {
		d.Fail("value out of range")
		return 0
	}
	return v
}

// count reads how many items of at least three bytes follow.
func (d *decoder) count() int { return int(d.get(0, int64(d.Len()/3))) }

// DecodeMemory reads what Encode wrote.
func DecodeMemory(b []byte) (*Memory, error) {
	if len(b) == 0 || b[0] != version {
		return nil, &core.Error{Op: "decode producer state", Kind: core.Invalid,
			Detail: fmt.Sprintf("unsupported version (%d bytes, expected version %d)", len(b), version)}
	}
	const most = math.MaxInt64
	d := decoder{wire.NewReader(b[1:])}
	m := NewMemory()
	for range d.count() {
		e := core.EpochStart{Epoch: core.Epoch(d.get(math.MinInt32, math.MaxInt32)),
			Index: core.Index(d.get(0, most)), Base: core.Offset(d.get(0, most))}
		if n := len(m.epochs); n > 0 && (e.Epoch <= m.epochs[n-1].Epoch ||
			e.Index <= m.epochs[n-1].Index) {
			d.Fail("epochs out of order")
		}
		if d.Failed() {
			break
		}
		m.epochs = append(m.epochs, e)
	}
	for range d.count() {
		id := d.get(math.MinInt64, most)
		if d.Failed() || m.HasProducer(id) {
			d.Fail("duplicate producer")
			break
		}
		p := m.producers.add(id)
		p.epoch, p.open = int16(d.get(math.MinInt16, math.MaxInt16)), core.Offset(d.get(-1, most))
		p.stamp, p.index = core.Stamp(d.get(math.MinInt64, most)), core.Index(d.get(0, most))
		for range d.get(0, WindowBatches) {
			m.producers.push(p, span{int32(d.get(0, math.MaxInt32)), int32(d.get(0, math.MaxInt32)), core.Offset(d.get(0, most))})
		}
	}
	for range d.count() {
		a := aborted{producer: d.get(math.MinInt64, most), first: core.Offset(d.get(0, most)),
			last: core.Offset(d.get(0, most))}
		if n := len(m.aborted); d.Failed() || n > 0 && a.last < m.aborted[n-1].last {
			d.Fail("aborted transactions out of order")
			break
		}
		m.aborted = append(m.aborted, a)
	}
	var endings []ending
	var idle []byte
	if d.Failed() || wire.Decode(d.Rest(), m.added(&endings, &idle)) != nil || !m.restoreEndings(endings) || !m.restoreIdle(idle) {
		return nil, &core.Error{Op: "decode producer state", Kind: core.Invalid, Detail: "malformed"}
	}
	m.restoreOpen()
	return m, nil
}
