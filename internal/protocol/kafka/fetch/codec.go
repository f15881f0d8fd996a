package fetch

import (
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/wire"
)

// This codec replaces kmsg's, which would copy each batch. wire.Fetch decodes the request.

// CopyBelow is the size below which a batch is copied into a response, because sending it separately would cost more.
const CopyBelow = 1 << 10

// WriteTo implements conn.RecordsResponse. The size comes first, so the response is encoded apart from its large batches,
// which are then inserted at the cuts.
func (f *request) WriteTo(out *socket.Output, header []byte) {
	scratch := f.Scratch()
	w := wire.Writer{B: append((*scratch)[:0], header...), Flexible: f.Flexible}
	type cut struct {
		at     int
		batch  []byte
		mapped core.MappedBatches // nil: batch is in ordinary memory
	}
	var few [72]cut // a mebibyte in batches of 16 KiB, which is what most clients fetch and write
	cuts, shared := few[:0], 0
	f.encode(&w, func(lent *core.Lent, batch []byte) {
		var mapped core.MappedBatches
		if header := lent.MappedHeader(batch); header != nil { // the batch's checksum does not cover all of its header
			w.B, batch, mapped = append(w.B, header...), batch[len(header):], lent.Mapped
		} else if len(batch) < CopyBelow {
			w.B = append(w.B, batch...)
			return
		}
		cuts = append(cuts, cut{len(w.B), batch, mapped})
		shared += len(batch)
	})
	binary.BigEndian.PutUint32(w.B, uint32(len(w.B)+shared-4))
	at := 0
	for _, next := range cuts {
		out.B = append(out.B, w.B[at:next.at]...)
		if at = next.at; next.mapped != nil {
			out.ShareMapped(next.batch, next.mapped)
		} else {
			out.Share(next.batch)
		}
	}
	out.B = append(out.B, w.B[at:]...)
	for i := range f.partitions {
		out.Lent(f.partitions[i].result.Lent)
	}
	f.partitions = nil // the timer of a long poll still refers to f
	if *scratch = w.B[:0]; cap(*scratch) > 16<<10 {
		*scratch = nil
	}
}

// AppendTo appends the response with its batches, which must not be mapped.
func (f *request) AppendTo(b []byte) []byte {
	w := wire.Writer{B: b, Flexible: f.Flexible}
	f.encode(&w, func(_ *core.Lent, batch []byte) { w.B = append(w.B, batch...) })
	return w.B
}

// encode writes the response, and calls put at the place of each batch.
func (f *request) encode(w *wire.Writer, put func(*core.Lent, []byte)) {
	v := f.Version
	if v >= 1 {
		w.Int32(f.throttleMs)
	}
	if v >= 7 {
		w.Int16(f.code)
		w.Int32(f.params.Session)
	}
	rest := f.partitions
	if f.code != errcode.None {
		rest = nil
	}
	topicCount := 0
	for i := range rest {
		if i == 0 || !rest[i].sameTopic(&rest[i-1]) {
			topicCount++
		}
	}
	w.Count(topicCount)
	var leaders []core.NodeID
	for len(rest) > 0 {
		n := 1
		for n < len(rest) && rest[n].sameTopic(&rest[0]) {
			n++
		}
		if v >= topicIDsFrom {
			w.B = append(w.B, rest[0].ID[:]...)
		} else {
			w.Str(rest[0].Topic)
		}
		w.Count(n)
		for i := range rest[:n] {
			p := &rest[i]
			f.encodePartition(w, p, put)
			if v >= 16 && p.code == errcode.NotLeaderForPartition && p.result.Leader != 0 {
				leaders = append(leaders, p.result.Leader)
			}
		}
		w.Tags()
		rest = rest[n:]
	}
	w.Nodes(0, f.Client().Endpoints(leaders))
}

func (f *request) encodePartition(w *wire.Writer, p *partition, put func(*core.Lent, []byte)) {
	result, v := &p.result, f.Version
	committed, stable, start := result.Committed, result.Stable, result.Start
	if p.code != errcode.None {
		committed, stable, start = -1, -1, -1
	}
	w.Int32(p.Index)
	w.Int16(errcode.ForOldClient(p.code, v >= 6))
	w.Int64(int64(committed))
	if v >= 4 {
		w.Int64(int64(stable))
	}
	if v >= 5 {
		w.Int64(int64(start))
	}
	switch {
	case v < 4:
	case f.params.Stable && p.code == errcode.None:
		w.Count(len(result.Aborted))
		for _, s := range result.Aborted {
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
		preferred := int32(p.preferred)
		if preferred == 0 || p.code != errcode.None {
			preferred = -1
		}
		w.Int32(preferred)
	}
	size := 0
	for _, b := range result.Batches {
		size += len(b)
	}
	w.Count(size)
	for _, b := range result.Batches {
		put(result.Lent, b)
	}
	switch {
	case v >= 12 && result.Diverging != nil && p.code == errcode.None:
		w.Uvarint(1)
		w.Uvarint(0)
		w.Uvarint(4 + 8 + 1)
		w.Int32(int32(result.Diverging.Epoch))
		w.Int64(int64(result.Diverging.Base))
		w.Tags()
	case v >= 12 && p.code == errcode.NotLeaderForPartition && result.Leader != 0:
		w.Leader(1, result.Leader, result.Epoch)
	default:
		w.Tags()
	}
}

// SetThrottle sets the response's throttle time.
func (f *request) SetThrottle(ms int32) { f.throttleMs = ms }

// RecordBytes implements conn.RecordsResponse.
func (f *request) RecordBytes() (n int) {
	for i := range f.partitions {
		for _, b := range f.partitions[i].result.Batches {
			n += len(b)
		}
	}
	return n
}
