package produce

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kbin"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/fetchsession"
	"trine/internal/protocol/kafka/wire"
)

// This codec replaces kmsg's, which would copy each batch.

// topicIDsFrom is the first version that names topics by ID.
const topicIDsFrom = 13

// batchesMax limits the batches of a request, and also its topics.
const batchesMax = fetchsession.RequestMax

// decode reads the body of a request. Names and large batches alias it.
func (p *request) decode(body []byte) error {
	in := wire.Reader{Reader: kbin.Reader{Src: body}, Flexible: p.Flexible}
	p.topics, p.batches = p.oneTopic[:0], p.oneBatch[:0]
	if p.Version >= 3 {
		p.transactionalID = in.NullableName()
	}
	p.acks = in.Int16()
	p.timeoutMs = in.Int32()
	for range in.Count() {
		t := topicRange{from: len(p.batches)}
		if p.Version >= topicIDsFrom {
			t.id = in.Uuid()
		} else {
			t.name = in.Name()
		}
		for range in.Count() {
			b := batch{index: in.Int32(), baseOffset: -1, appendTime: -1, logStart: -1}
			b.data = in.Records()
			if len(b.data) < len(body)/8 { // the log would otherwise keep the whole request in memory
				b.data = bytes.Clone(b.data)
			}
			in.Tags(nil)
			if !in.Ok() {
				return in.Complete()
			}
			if len(p.batches) == batchesMax {
				return wire.ErrShape
			}
			p.batches = append(p.batches, b)
		}
		in.Tags(nil)
		if !in.Ok() {
			return in.Complete()
		}
		if len(p.topics) == batchesMax { // topics may have no batches
			return wire.ErrShape
		}
		t.to = len(p.batches)
		p.topics = append(p.topics, t)
	}
	in.Tags(nil)
	return in.Complete()
}

// AppendTo appends the response.
func (p *request) AppendTo(dst []byte) []byte {
	w := wire.Writer{B: dst, Flexible: p.Flexible}
	v := p.Version
	w.Count(len(p.topics))
	for i := range p.topics {
		t := &p.topics[i]
		if v >= topicIDsFrom {
			w.B = append(w.B, t.id[:]...)
		} else {
			w.Str(t.name)
		}
		w.Count(t.to - t.from)
		for j := t.from; j < t.to; j++ {
			p.appendResult(&w, &p.batches[j], v)
		}
		w.Tags()
	}
	if v >= 1 {
		w.Int32(p.throttleMs)
	}
	p.appendEndpoints(&w, v)
	return w.B
}

func (p *request) appendResult(w *wire.Writer, b *batch, v int16) {
	w.Int32(b.index)
	w.Int16(errcode.ForOldClient(b.code, v >= 4))
	w.Int64(int64(b.baseOffset))
	if v >= 2 {
		w.Int64(int64(b.appendTime))
	}
	if v >= 5 {
		w.Int64(int64(b.logStart))
	}
	if v >= 8 {
		w.Count(len(b.recordErrors))
		for _, f := range b.recordErrors {
			w.Int32(f.Record)
			w.Str(f.Why)
			w.Tags()
		}
		w.StrOrNull(b.message)
	}
	if v >= 10 && b.code == errcode.NotLeaderForPartition && b.leader != 0 {
		w.Leader(0, b.leader, b.leaderEpoch)
		return
	}
	w.Tags()
}

// appendEndpoints appends the last tagged fields, which have the addresses of the leaders that the results name.
func (p *request) appendEndpoints(w *wire.Writer, v int16) {
	var leaders []core.NodeID
	if v >= 10 {
		for i := range p.batches {
			if b := &p.batches[i]; b.code == errcode.NotLeaderForPartition && b.leader != 0 {
				leaders = append(leaders, b.leader)
			}
		}
	}
	w.Nodes(0, p.Client().Endpoints(leaders))
}

// SetThrottle sets the response's throttle time.
func (p *request) SetThrottle(ms int32) { p.throttleMs = ms }
