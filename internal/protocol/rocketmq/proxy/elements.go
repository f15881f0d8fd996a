package proxy

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// An element is a part of a request that is allocated separately: a nested message, a list item or a map entry.
const (
	elementBytes = 256 // estimated memory of one, with its part of the response
	elementsMax  = 1 << 17
	elementsFree = 64 // a request with up to this many is decoded without waiting
)

// countElements returns how many elements an encoded message has, without allocating them. It stops early above
// elementsMax, and at invalid bytes, where decoding stops too.
func countElements(b []byte, message protoreflect.MessageDescriptor) (count int) {
	fields := message.Fields()
	for len(b) > 0 && count <= elementsMax {
		number, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			break
		}
		encoded := b[:n]
		b = b[n:]
		field := fields.ByNumber(number)
		switch {
		case field == nil:
		case kind == protowire.BytesType && field.Message() != nil:
			_, _, tag := protowire.ConsumeTag(encoded)
			value, _ := protowire.ConsumeBytes(encoded[tag:])
			count += 1 + countElements(value, field.Message())
		case kind == protowire.BytesType && field.IsPacked():
			count += 1 + n/16 // a byte becomes a number of up to 8 bytes, in a slice that grows by doubling
		case field.IsList():
			count++
		}
	}
	return count
}
