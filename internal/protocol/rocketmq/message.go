package rocketmq

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// A message is a record: body is its value, KEYS its key, the time it was stored its stamp.
// All else stands in one header, idiom.Sent.

// content is what a message consists of apart from its place.
type content struct {
	flag       int32
	sysFlag    int32
	bornMs     int64
	born       wire.Host
	reconsumed int32
	prepared   int64
	body       []byte
	lasts      bool // body stays as it is
	props      []byte
	expires    core.Stamp // of one that waits: see timed.go

	reserved *memory.Reservation // set by Front.fetch
}

func (m *content) prop(name string) []byte { return wire.Prop(m.props, name) }

// slab hands out pieces of a chunk, so that a turn's messages share allocations, and a client that
// waits for each answer needs none.
type slab struct {
	chunk []byte // of the last turn
	free  []byte // what is left of it
	unit  *unit  // for the turn's first message
	spare bool   // it is free
	kept  bool   // somebody uses what came from it for longer than a send lasts
}

// slabMax is how large a chunk may be that is kept for the next turn.
const slabMax = 16 << 10

// next begins a turn that needs n bytes. used says that sends wait for their outcome: what they
// have from the slab is theirs.
func (s *slab) next(n int, used bool) {
	if used || s.kept {
		*s = slab{}
	}
	if len(s.chunk) < n || len(s.chunk) > slabMax {
		s.chunk = make([]byte, n)
	}
	s.free, s.spare = s.chunk, true
}

// keep says that what was taken stays in use after its send was answered.
func (s *slab) keep() { s.kept = true }

// record gives the memory of one.
func (s *slab) record() *unit {
	if !s.spare {
		return &unit{}
	}
	s.spare = false
	if s.unit == nil {
		s.unit = &unit{}
	}
	*s.unit = unit{}
	return s.unit
}

func (s *slab) take(n int) []byte {
	if n > len(s.free) {
		s.free = make([]byte, n)
	}
	b := s.free[:0:n]
	s.free = s.free[n:]
	return b
}

// unit is the memory of one record with its header.
type unit struct {
	record [1]core.Record
	header [1]core.Header
}

// record makes one record of m. It copies all that m aliases into s, but for a body that lasts.
func (m *content) record(s *slab) []core.Record {
	u := new(unit)
	if !m.lasts { // else what is kept for the next message would keep this one's body
		u = s.record()
	}
	b := s.take(interop.SentFixedMax + len(m.props))
	sent := interop.Sent{Flag: m.flag, SysFlag: m.sysFlag, BornMs: m.bornMs, Born: m.born,
		Reconsumed: m.reconsumed, Prepared: m.prepared, Props: m.props}
	b = sent.Append(b)
	at := len(b) - len(m.props)
	r := &u.record[0]
	r.Stamp, r.Expires = -1, m.expires
	if keys := wire.Prop(b[at:], wire.PropKeys); len(keys) > 0 {
		r.Key = keys[:len(keys):len(keys)]
	}
	if r.Value = m.body; !m.lasts {
		r.Value = append(s.take(len(m.body)), m.body...)
	}
	u.header[0] = core.Header{Key: interop.SentHeader, Value: b}
	r.Headers = u.header[:]
	return u.record[:]
}

// read takes a record of a batch apart; without the batch, one that was made here. It is total:
// what another protocol wrote becomes a message too, with scratch as memory for its properties,
// which is given back. In what a client sent as a batch every header is the client's own.
func (m *content) read(h *record.Header, r *core.Record, scratch []byte) []byte {
	own := h == nil || convert.Gathered(h)
	for i := 0; own && i < len(r.Headers); i++ {
		if r.Headers[i].Key != interop.SentHeader {
			continue
		}
		var s interop.Sent
		if s.Read(r.Headers[i].Value) {
			// A composite literal would be built on the stack and then copied, for every message.
			m.flag, m.sysFlag, m.bornMs, m.reconsumed, m.prepared = s.Flag, s.SysFlag, s.BornMs, s.Reconsumed, s.Prepared
			m.body, m.lasts, m.props, m.expires, m.born = r.Value, false, s.Props, 0, s.Born
			if r.Value == nil { // a tombstone: its body was not stored
				m.sysFlag &^= wire.SysCompressed
			}
			return scratch
		}
	}
	p := *r
	if own {
		p = convert.Of(r)
	}
	from := len(scratch)
	scratch = interop.AppendProps(scratch, &p)
	*m = content{body: p.Value, bornMs: int64(p.Stamp), props: scratch[from:]}
	return scratch
}

// stored makes m a message at its place, as clients see it.
func (f *Front) stored(m *content, q *topology.Queue, offset core.Offset, stamp core.Stamp,
	store wire.Host) (s wire.Message) {
	s.Queue, s.QueueOffset, s.Physical = int32(q.ID), int64(offset), wire.PhysicalOf(q.Number, int64(offset))
	s.Flag, s.SysFlag, s.Reconsumed, s.Prepared = m.flag, m.sysFlag, m.reconsumed, m.prepared
	s.BornMs, s.Born, s.StoreMs, s.Store = m.bornMs, m.born, int64(stamp), store
	s.Body, s.Topic, s.Props, s.More = m.body, q.TopicBytes, m.props, f.signed
	return s
}
