package message

import (
	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rabbitmq/interop"
)

// unfilteredHeaders is shared by all records of stream publishers that have no filter value.
var unfilteredHeaders = []core.Header{{Key: header, Value: []byte{interop.Opaque}}}

// OpaqueRecord returns the record of a message that was published with the stream protocol. The record refers to
// payload, which may contain any bytes. It copies filterValue, which is nil if the message has none.
func (s *Slab) OpaqueRecord(payload, filterValue []byte) core.Record {
	if payload == nil {
		payload = []byte{} // a nil value would be a tombstone
	}
	if filterValue == nil {
		return core.Record{Stamp: -1, Value: payload, Headers: unfilteredHeaders}
	}
	stored := interop.AppendOpaque(s.Take(2 + len(filterValue))[:0], filterValue)
	return core.Record{Stamp: -1, Value: payload, Headers: s.header(core.Header{Key: header, Value: stored})}
}

// IsOpaque reports whether a record of the batch h was published with the stream protocol. A stream protocol
// consumer receives the value of such a record unchanged. Other records must be encoded with an [Encoder].
func IsOpaque(h *record.Header, r *core.Record) bool {
	_, _, ok := interop.ReadOpaque(storedHeader(r))
	return ok && convert.Gathered(h)
}
