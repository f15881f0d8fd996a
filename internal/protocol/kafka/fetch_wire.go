package kafka

import (
	"encoding/binary"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/fetchsession"
	"trine/internal/protocol/kafka/wire"
)

// fetching is a Fetch request that was read, and what becomes of it.
type fetching struct {
	r     *request
	ask   wire.Fetch
	parts []fetched
	code  int16

	claimed atomic.Bool // by the result of the read, or by Conn.interruptFetch

	throttled
}

// fetched is one partition's share, and its outcome.
type fetched struct {
	fetchsession.Part
	topic  *topic
	p      *partition
	stream *core.Stream
	nearer core.NodeID // the client shall read there; 0: here
	denied bool        // the client may not read the topic
	code   int16
	answer core.ReadAnswer
}

func (p *fetched) sameTopic(o *fetched) bool { return p.ID == o.ID && p.Topic == o.Topic }

// batchesFrom is the first version that gives record batches; those before give
// messages as they were.
const batchesFrom = 4

// copyBelow is the size below which a batch is copied into the answer: a part of
// its own would cost more.
const copyBelow = 1 << 10

// share writes the answer: its own bytes, and the batches as they lie in memory.
// The length stands first, so the own bytes are made apart and counted.
func (f *fetching) share(o *socket.Output, header []byte) {
	c := f.r.c
	w := wire.Writer{B: append(c.scratch[:0], header...), Flexible: f.r.flexible}
	type cut struct {
		at     int
		batch  []byte
		mapped core.MappedBatches // nil: batch is in ordinary memory
	}
	var few [72]cut // a mebibyte in batches of 16 KiB, which is what most clients fetch and write
	cuts, shared := few[:0], 0
	f.append(&w, func(lent *core.Lent, batch []byte) {
		var mapped core.MappedBatches
		if header := lent.MappedHeader(batch); header != nil { // the batch's checksum does not cover all of its header
			w.B, batch, mapped = append(w.B, header...), batch[len(header):], lent.Mapped
		} else if len(batch) < copyBelow {
			w.B = append(w.B, batch...)
			return
		}
		cuts = append(cuts, cut{len(w.B), batch, mapped})
		shared += len(batch)
	})
	binary.BigEndian.PutUint32(w.B, uint32(len(w.B)+shared-4))
	at := 0
	for _, k := range cuts {
		o.B = append(o.B, w.B[at:k.at]...)
		if at = k.at; k.mapped != nil {
			o.ShareMapped(k.batch, k.mapped)
		} else {
			o.Share(k.batch)
		}
	}
	o.B = append(o.B, w.B[at:]...)
	for i := range f.parts {
		o.Lent(f.parts[i].answer.Lent)
	}
	f.parts = nil // the timer of a long poll still refers to f
	if c.scratch = w.B[:0]; cap(c.scratch) > 16<<10 {
		c.scratch = nil
	}
}

// AppendTo appends the answer with its batches, which must not be mapped.
func (f *fetching) AppendTo(b []byte) []byte {
	w := wire.Writer{B: b, Flexible: f.r.flexible}
	f.append(&w, func(_ *core.Lent, batch []byte) { w.B = append(w.B, batch...) })
	return w.B
}

// append writes the answer; batches are given to put, in their places.
func (f *fetching) append(w *wire.Writer, put func(*core.Lent, []byte)) {
	v := f.r.version
	if v >= 1 {
		w.Int32(f.throttleMs)
	}
	if v >= 7 {
		w.Int16(f.code)
		w.Int32(f.ask.Session)
	}
	parts := f.parts
	if f.code != errcode.None {
		parts = nil
	}
	topics := 0
	for i := range parts {
		if i == 0 || !parts[i].sameTopic(&parts[i-1]) {
			topics++
		}
	}
	w.Count(topics)
	var named []core.NodeID
	for len(parts) > 0 {
		n := 1
		for n < len(parts) && parts[n].sameTopic(&parts[0]) {
			n++
		}
		if v >= 13 {
			w.B = append(w.B, parts[0].ID[:]...)
		} else {
			w.Str(parts[0].Topic)
		}
		w.Count(n)
		for i := range parts[:n] {
			part := &parts[i]
			f.appendPart(w, part, put)
			if v >= 16 && part.code == errcode.NotLeaderForPartition && part.answer.Leader != 0 {
				named = append(named, part.answer.Leader)
			}
		}
		w.Tags()
		parts = parts[n:]
	}
	f.r.c.appendNodes(w, named)
}

func (f *fetching) appendPart(w *wire.Writer, p *fetched, put func(*core.Lent, []byte)) {
	a, v := &p.answer, f.r.version
	committed, stable, start := a.Committed, a.Stable, a.Start
	if p.code != errcode.None {
		committed, stable, start = -1, -1, -1
	}
	w.Int32(p.Index)
	w.Int16(storageCode(p.code, v >= 6))
	w.Int64(int64(committed))
	if v >= 4 {
		w.Int64(int64(stable))
	}
	if v >= 5 {
		w.Int64(int64(start))
	}
	switch {
	case v < 4:
	case f.ask.Stable && p.code == errcode.None:
		w.Count(len(a.Aborted))
		for _, s := range a.Aborted {
			w.Int64(s.Producer)
			w.Int64(int64(s.First))
			w.Tags()
		}
	case w.Flexible:
		w.Uvarint(0)
	default:
		w.Int32(-1)
	}
	if v >= 11 {
		nearer := int32(p.nearer)
		if nearer == 0 || p.code != errcode.None {
			nearer = -1
		}
		w.Int32(nearer)
	}
	size := 0
	for _, b := range a.Batches {
		size += len(b)
	}
	w.Count(size)
	for _, b := range a.Batches {
		put(a.Lent, b)
	}
	switch {
	case v >= 12 && a.Diverging != nil && p.code == errcode.None:
		w.Uvarint(1)
		w.Uvarint(0)
		w.Uvarint(4 + 8 + 1)
		w.Int32(int32(a.Diverging.Epoch))
		w.Int64(int64(a.Diverging.Base))
		w.Tags()
	case v >= 12 && p.code == errcode.NotLeaderForPartition && a.Leader != 0:
		w.Leader(1, a.Leader, a.Epoch)
	default:
		w.Tags()
	}
}
