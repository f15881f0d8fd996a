package shares

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/fetch"
	"trine/internal/protocol/kafka/wire"
)

// The responses have their own encoder, so that record batches are sent without being copied.

// SetThrottle implements conn.Response.
func (x *exchange) SetThrottle(ms int32) { x.throttleMs = ms }

// RecordBytes implements conn.RecordsResponse.
func (x *exchange) RecordBytes() (n int) {
	for i := range x.results {
		n += x.results[i].recordBytes()
	}
	return n
}

func (r *result) recordBytes() (n int) {
	for _, batch := range r.Batches {
		n += len(batch)
	}
	return n
}

// WriteTo implements conn.RecordsResponse.
func (x *exchange) WriteTo(out *socket.Output, header []byte) {
	w := wire.Writer{B: append([]byte(nil), header...), Flexible: true}
	type insertion struct {
		at    int // in w.B
		batch []byte
	}
	var insertions []insertion
	inserted := 0
	x.encode(&w, func(batch []byte) {
		if len(batch) < fetch.CopyBelow {
			w.B = append(w.B, batch...)
			return
		}
		insertions = append(insertions, insertion{len(w.B), batch})
		inserted += len(batch)
	})
	binary.BigEndian.PutUint32(w.B, uint32(len(w.B)+inserted-4))
	written := 0
	for _, next := range insertions {
		out.B = append(out.B, w.B[written:next.at]...)
		out.Share(next.batch)
		written = next.at
	}
	out.B = append(out.B, w.B[written:]...)
	for i := range x.results {
		out.Lent(x.results[i].Lent)
	}
	x.results = nil // the timer of a long poll still refers to x
}

// AppendTo implements conn.Response.
func (x *exchange) AppendTo(b []byte) []byte {
	w := wire.Writer{B: b, Flexible: true}
	x.encode(&w, func(batch []byte) { w.B = append(w.B, batch...) })
	return w.B
}

// encode writes the response, and calls put at the place of each batch.
func (x *exchange) encode(w *wire.Writer, put func(batch []byte)) {
	w.Int32(x.throttleMs)
	w.Int16(x.code)
	w.StrOrNull(x.message)
	if x.Key == kmsg.ShareFetch || x.Version >= 2 {
		w.Int32(x.lockMs)
	}
	rest, topicCount := x.results, 0
	for i := range rest {
		if i == 0 || rest[i].Topic != rest[i-1].Topic {
			topicCount++
		}
	}
	w.Count(topicCount)
	var leaders []core.NodeID
	for len(rest) > 0 {
		n := 1
		for n < len(rest) && rest[n].Topic == rest[0].Topic {
			n++
		}
		w.B = append(w.B, rest[0].Topic[:]...)
		w.Count(n)
		for i := range rest[:n] {
			rest[i].encode(w, x.Key, put)
			if rest[i].leader != 0 {
				leaders = append(leaders, rest[i].leader)
			}
		}
		w.Tags()
		rest = rest[n:]
	}
	w.NodeList(x.Client().Endpoints(leaders))
	w.Tags()
}

func (r *result) encode(w *wire.Writer, key kmsg.Key, put func(batch []byte)) {
	w.Int32(r.Index)
	w.Int16(r.Code)
	w.Null() // the error message
	if key == kmsg.ShareFetch {
		w.Int16(r.ackCode)
		w.Null()
	}
	leader, epoch := r.leaderHint()
	w.Int32(leader)
	w.Int32(epoch)
	w.Tags()
	if key == kmsg.ShareFetch {
		w.Count(r.recordBytes())
		for _, batch := range r.Batches {
			put(batch)
		}
		w.Count(len(r.Acquired))
		for _, span := range r.Acquired {
			w.Int64(int64(span.First))
			w.Int64(int64(span.Last))
			w.Int16(span.Deliveries)
			w.Tags()
		}
	}
	w.Tags()
}

// leaderHint returns the field CurrentLeader. Like Kafka, it leaves zeros where the field does not apply, but not after
// an error: franz-go would move the partition to a node 0, and stop consuming it.
func (r *result) leaderHint() (leader, epoch int32) {
	if r.Code != errcode.None && r.leader == 0 {
		return -1, -1
	}
	return int32(r.leader), int32(r.leaderEpoch)
}
