package store

import (
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/core/wire"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	kafka "trine/internal/protocol/kafka/wire"
)

// completeTag is the tagged field of a snapshot record that counts settled records above its start.
const completeTag = 0

// writeState writes the value of a snapshot record, version 0.
func writeState(s *State) []byte {
	w := kafka.Writer{Flexible: true}
	w.Int16(0)
	w.Int32(s.Version)
	w.Int32(s.Epoch)
	w.Int32(int32(s.Leader))
	w.Int64(int64(s.Start))
	w.Int64(int64(s.Created))
	w.Int64(int64(s.Written))
	w.Count(len(s.Known))
	for _, r := range s.Known {
		w.Int64(int64(r.First))
		w.Int64(int64(r.Last))
		w.B = append(w.B, byte(r.State))
		w.Int16(r.Deliveries)
		w.Tags()
	}
	w.Uvarint(1)
	w.Uvarint(completeTag)
	w.Uvarint(4)
	w.Int32(int32(s.Complete))
	return w.B
}

func readState(b []byte) (*State, bool) {
	r := kafka.Reader{Flexible: true}
	r.Src = b
	if r.Int16() != 0 {
		return nil, false
	}
	s := &State{Version: r.Int32(), Epoch: r.Int32(), Leader: core.Epoch(r.Int32()), Start: core.Offset(r.Int64()),
		Created: core.Stamp(r.Int64()), Written: core.Stamp(r.Int64())}
	for n := r.Count(); n > 0 && r.Ok(); n-- {
		k := inflight.Range{First: core.Offset(r.Int64()), Last: core.Offset(r.Int64()), State: inflight.State(r.Int8()),
			Deliveries: r.Int16()}
		r.Tags(nil)
		s.Known = append(s.Known, k)
	}
	r.Tags(func(tag uint32, value []byte) {
		if tag == completeTag && len(value) == 4 {
			s.Complete = int64(int32(binary.BigEndian.Uint32(value)))
		}
	})
	return s, r.Ok()
}

// Questions and answers travel between nodes as numbered fields.

// Encode writes a question.
func (q *Question) Encode() []byte { return wire.Append(nil, q.fields) }

// Decode reads one.
func (q *Question) Decode(b []byte) error { return wire.Decode(b, q.fields) }

func (q *Question) fields(c *wire.Coder) {
	wire.Uint(c, 1, &q.Op)
	c.Text(2, &q.Key.Group)
	topic := q.Key.Topic[:]
	c.Bytes(3, &topic)
	copy(q.Key.Topic[:], topic)
	wire.Int(c, 4, &q.Key.Partition)
	wire.Int(c, 5, &q.TruncatedIn)
	q.State.fields(c)
}

// Encode writes an answer.
func (a *Answer) Encode() []byte { return wire.Append(nil, a.fields) }

// Decode reads one.
func (a *Answer) Decode(b []byte) error { return wire.Decode(b, a.fields) }

func (a *Answer) fields(c *wire.Coder) {
	wire.Uint(c, 1, &a.Fault)
	a.State.fields(c)
}

func (s *State) fields(c *wire.Coder) {
	wire.Int(c, 10, &s.Version)
	wire.Int(c, 11, &s.Epoch)
	wire.Int(c, 12, &s.Leader)
	wire.Int(c, 13, &s.Start)
	wire.Int(c, 14, &s.Complete)
	wire.Int(c, 15, &s.Created)
	wire.List(c, 16, &s.Known, func(r *inflight.Range, c *wire.Coder) {
		wire.Int(c, 1, &r.First)
		wire.Int(c, 2, &r.Last)
		wire.Uint(c, 3, &r.State)
		n := int32(r.Deliveries)
		wire.Int(c, 4, &n)
		r.Deliveries = int16(n)
	})
}
