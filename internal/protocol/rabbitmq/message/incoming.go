package message

import (
	"bytes"
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
)

// Incoming is a message that a client publishes with AMQP 1.0. It refers to the payload that was parsed. Reuse it to
// avoid allocations.
type Incoming struct {
	Sections encoding.Sections // Sections.Property returns to, subject, user-id and reply-to
	Header   encoding.Header
	CC       [][]byte // additional routing keys, from the annotation x-cc

	// Owned may be set after Parse if the payload is never overwritten. Records then share the body with it.
	Owned bool

	message interop.Message10
}

// ErrInvalidCC is the error of [Incoming.Parse] that AMQP 1.0 reports with the condition amqp:invalid-field.
var ErrInvalidCC = errors.New("invalid message annotation x-cc: expected a list of strings")

// Parse validates an encoded message. It returns [ErrInvalidCC] or an [encoding.Error].
func (in *Incoming) Parse(payload []byte) error {
	in.CC, in.Owned = in.CC[:0], false
	s := &in.Sections
	if err := in.message.Parse(payload, s); err != nil {
		return err
	}
	in.Header = in.message.Header
	if !bytes.Contains(s.MessageAnnotations, []byte(interop.AnnotationCC)) { // faster than walking the map
		return nil
	}
	cc, ok := s.MessageAnnotations.Value().Get(interop.AnnotationCC)
	if ok && cc.Type() != encoding.TypeList && cc.Type() != encoding.TypeArray {
		return ErrInvalidCC
	}
	for item := range cc.Items {
		key, ok := item.Text()
		if !ok {
			return ErrInvalidCC
		}
		in.CC = append(in.CC, key)
	}
	return nil
}

// Record10 returns the record of an AMQP 1.0 message that is enqueued now. It copies the message, unless in.Owned is
// set. The exchange and the routing key must be at most 255 bytes long.
func (s *Slab) Record10(now core.Stamp, exchange, key []byte, in *Incoming) core.Record {
	m := &in.message
	m.Exchange, m.Key = exchange, key
	r := s.record10(now, m)
	if !in.Owned {
		r.Value = s.Take(len(m.Value))
		copy(r.Value, m.Value)
	}
	return r
}

func (s *Slab) record10(now core.Stamp, m *interop.Message10) core.Record {
	stored := m.AppendStored(s.Take(m.StoredSize())[:0])
	r := core.Record{Stamp: -1, Value: m.Value, Headers: s.header(core.Header{Key: header, Value: stored}),
		Priority: m.Header.Priority, HasPriority: m.Header.HasPriority}
	if m.Header.HasTTL {
		r.Expires = core.ExpiresIn(now, int64(m.Header.TTL))
	}
	return r
}
