package message

import (
	"bytes"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

// Slab gives memory for what passes to the core: many small pieces of one large
// one, which goes when the last of them does.
type Slab struct {
	bytes   []byte
	headers []core.Header
}

const slabBytes = 32 << 10

// SlabbedMax is the size of the largest slice that shares the memory of a Slab.
const SlabbedMax = slabBytes / 4

// Take gives n bytes.
func (s *Slab) Take(n int) []byte {
	if n > SlabbedMax {
		return make([]byte, n)
	}
	if n > len(s.bytes) {
		s.bytes = make([]byte, slabBytes)
	}
	b := s.bytes[:n:n]
	s.bytes = s.bytes[n:]
	return b
}

// Detach returns a copy of a record that refers to no Slab, so that keeping it does not keep other messages in memory.
// A large body is not copied.
func Detach(r core.Record) core.Record {
	if len(r.Value) <= SlabbedMax {
		r.Value = bytes.Clone(r.Value)
	}
	r.Key, r.Headers = bytes.Clone(r.Key), slices.Clone(r.Headers)
	for i := range r.Headers {
		r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
	}
	return r
}

// header gives a record's headers with one in them.
func (s *Slab) header(h core.Header) []core.Header {
	if len(s.headers) == 0 {
		s.headers = make([]core.Header, 128)
	}
	s.headers[0] = h
	one := s.headers[:1:1]
	s.headers = s.headers[1:]
	return one
}

// Record makes the record of a message that is put into a queue now.
func (s *Slab) Record(now core.Stamp, exchange, key, props []byte, f *wire.Fields, body []byte) core.Record {
	b := s.Take(size(exchange, key, props))[:0]
	r := core.Record{Stamp: -1, Value: body, Headers: s.header(core.Header{Key: header,
		Value: encode(b, exchange, key, props)})}
	if f.Flags&wire.HasPriority != 0 {
		r.Priority, r.HasPriority = f.Priority, true
	}
	if f.Flags&wire.HasExpiration != 0 {
		if ms, err := Expiration(f.Expiration); err == nil { // checked when it arrived
			r.Expires = core.ExpiresIn(now, ms)
		}
	}
	return r
}
