package message

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

// NewRecord returns the record of a message without a body. Unlike Slab.Record, it allocates only what it needs.
func NewRecord(exchange, key []byte, f *wire.Fields) core.Record {
	return core.Record{Stamp: -1, Headers: []core.Header{{Key: header, Value: encode(nil, exchange, key, f.Append(nil))}}}
}

// redeliveredHeader is the key of an empty record header, which marks a message that may have been delivered before it
// entered its queue.
const redeliveredHeader = "amqp.redelivered"

// MarkRedelivered makes every delivery of a record have the flag redelivered. It does not modify shared memory.
func MarkRedelivered(r *core.Record) {
	if !IsMarkedRedelivered(r) {
		r.Headers = append(slices.Clip(r.Headers), core.Header{Key: redeliveredHeader})
	}
}

// IsMarkedRedelivered reports whether MarkRedelivered was called for a record.
func IsMarkedRedelivered(r *core.Record) bool {
	return len(r.Headers) > 1 && r.Headers[len(r.Headers)-1].Key == redeliveredHeader
}
