package interop

import (
	"encoding/binary"
	"math/bits"
	"strconv"
	"unsafe"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// textNames has the entries of names at the position of their flag's bit.
var textNames = func() (byBit [16]string) {
	for _, n := range names {
		byBit[bits.TrailingZeros16(n.flag)] = n.name
	}
	return byBit
}()

// plainSimple is a fast path of plain, which converts a Letter in one pass. It returns false and leaves r unchanged if
// the message is malformed, or has an expiration, a user ID, a cluster ID or a header that appendSimple rejects.
func plainSimple(r *core.Record, b []byte, hs []core.Header) (said int, ok bool) {
	exchange, at := shortAt(b, 1)
	key, at := shortAt(b, at)
	if at > len(b)-2 || b[0] != Published && b[0] != Forwarded {
		return 0, false
	}
	if len(exchange) > 0 {
		hs = record.AppendHeader(record.AppendHeader(hs, exchangeHeader, exchange), routingKeyHeader, key)
	}
	flags := binary.BigEndian.Uint16(b[at:])
	var table, priority, timestamp int // their positions in b
	for at += 2; flags != 0; {
		bit := bits.Len16(flags) - 1
		switch flags &^= 1 << bit; uint16(1) << bit {
		case wire.HasHeaders:
			table = at
			_, at = longAt(b, at)
		case wire.HasDeliveryMode:
			at++
		case wire.HasPriority:
			priority, at = at, at+1
		case wire.HasTimestamp:
			timestamp, at = at, at+8
		default:
			if textNames[bit] == "" {
				return 0, false
			}
			var value []byte
			value, at = shortAt(b, at)
			hs = record.AppendHeader(hs, textNames[bit], value)
		}
	}
	if at > len(b) {
		return 0, false
	}
	if priority > 0 {
		hs = record.AppendHeader(hs, priorityHeader, strconv.AppendUint(nil, uint64(b[priority]), 10))
	}
	if said = len(hs); table > 0 {
		fields, _ := longAt(b, table)
		if hs, ok = appendSimple(hs, fields); !ok {
			return 0, false
		}
	}
	if timestamp > 0 {
		r.Stamp = core.Stamp(binary.BigEndian.Uint64(b[timestamp:])) * 1000
	}
	if r.Key == nil && len(exchange) > 0 && len(key) > 0 {
		r.Key = key
	}
	r.Value, r.Headers = interop.Body(r.Value), hs
	return said, true
}

// appendSimple appends the fields of a table as headers. It returns false if one is malformed, is not a string, or
// has a name with a special meaning.
func appendSimple(hs []core.Header, t []byte) (_ []core.Header, ok bool) {
	for at := 0; at < len(t); {
		name, i := shortAt(t, at)
		value, end := longAt(t, i+1)
		if at = end; end > len(t) || t[i] != wire.TypeString {
			return nil, false
		}
		switch string(name) {
		case interop.KeyHeader, interop.TombstoneHeader, interop.StampHeader:
			return nil, false
		}
		hs = record.AppendHeader(hs, unsafe.String(unsafe.SliceData(name), len(name)), value)
	}
	return hs, true
}

// longAt is shortAt for a long string.
func longAt(b []byte, at int) (s []byte, end int) {
	if at += 4; at <= len(b) {
		if n := uint(binary.BigEndian.Uint32(b[at-4 : at])); n <= uint(len(b)-at) {
			end = at + int(n)
			return b[at:end:end], end
		}
	}
	return nil, len(b) + 1
}
