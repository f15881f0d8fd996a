package wire

import (
	"errors"
	"fmt"

	"trine/internal/protocol/rabbitmq/mqtttopic"
)

// Version is the protocol level of a CONNECT packet. The zero value means that it is not known.
type Version uint8

// The supported versions.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

// String returns the version's number, such as "3.1.1".
func (v Version) String() string {
	switch v {
	case V31:
		return "3.1"
	case V311:
		return "3.1.1"
	case V5:
		return "5.0"
	}
	return "unknown"
}

// Type is the type of a packet.
type Type uint8

// The packet types.
const (
	// TypeWill is not a packet. It identifies the properties of a will for [Properties.Decode].
	TypeWill Type = iota
	TypeConnect
	TypeConnack
	TypePublish
	TypePuback
	TypePubrec
	TypePubrel
	TypePubcomp
	TypeSubscribe
	TypeSuback
	TypeUnsubscribe
	TypeUnsuback
	TypePingreq
	TypePingresp
	TypeDisconnect
	TypeAuth
)

var typeNames = [...]string{"will", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
	"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH"}

// String returns the type's name in the specification, such as "PUBLISH".
func (t Type) String() string {
	if int(t) < len(typeNames) {
		return typeNames[t]
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// flags returns the fixed flags of a type other than PUBLISH.
func (t Type) flags() byte {
	if t == TypePubrel || t == TypeSubscribe || t == TypeUnsubscribe {
		return 2
	}
	return 0
}

// typeSet has one bit for each [Type].
type typeSet uint16

func setOf(types ...Type) (s typeSet) {
	for _, t := range types {
		s |= 1 << t
	}
	return s
}

func (s typeSet) has(t Type) bool { return s&(1<<t) != 0 }

// Size limits of the protocol, in bytes.
const (
	MaxHeaderSize = 5
	MaxBodySize   = 1<<28 - 1
	MaxStringSize = mqtttopic.MaxStringSize
)

// MaxListLength limits the filters, user properties and subscription identifiers of one packet. A decoded element is
// several times larger than its encoding, so a large packet could otherwise use much more memory than its size.
const MaxListLength = 1<<16 - 1

// ErrIncomplete is returned by [ParseHeader] if the input ends inside the header.
var ErrIncomplete = errors.New("incomplete packet header")

// Header is the fixed header of a packet.
type Header struct {
	Type     Type
	Flags    byte
	Size     int // of the header itself
	BodySize int
}

// PacketSize returns the size of the whole packet, which is what Maximum Packet Size limits.
func (h Header) PacketSize() int { return h.Size + h.BodySize }

// ParseHeader parses the fixed header at the start of b, which need not contain the body. It returns [ErrIncomplete]
// if it needs more bytes, and an [*Error] if the header is invalid. Before CONNECT, pass the zero Version.
func ParseHeader(v Version, b []byte) (Header, error) {
	if len(b) == 0 {
		return Header{}, ErrIncomplete
	}
	h := Header{Type: Type(b[0] >> 4), Flags: b[0] & 15}
	switch {
	case h.Type == TypeWill || h.Type == TypeAuth && (v == V31 || v == V311):
		return h, errorf(MalformedPacket, "reserved packet type %d", uint8(h.Type))
	case h.Type != TypePublish && h.Flags != h.Type.flags() && v != V31:
		// MQTT 3.1 ignores unused flags, and sets DUP when it repeats PUBREL, SUBSCRIBE or UNSUBSCRIBE.
		return h, errorf(MalformedPacket, "invalid %v: the header flags are %#x instead of %#x", h.Type, h.Flags, h.Type.flags())
	}
	size, n := parseVarint(b[1:])
	switch {
	case n == 0:
		return h, ErrIncomplete
	case n < 0:
		return h, errorf(MalformedPacket, "invalid %v: the remaining length has more than four bytes", h.Type)
	case v == V5 && n != varintSize(size):
		return h, errorf(MalformedPacket, "invalid %v: the remaining length is not in its shortest form", h.Type)
	case size != 0 && (h.Type == TypePingreq || h.Type == TypePingresp):
		return h, errorf(MalformedPacket, "invalid %v: unexpected body of %d bytes", h.Type, size)
	}
	h.Size, h.BodySize = 1+n, size
	return h, nil
}

// AppendPingreq appends a PINGREQ packet to b.
func AppendPingreq(b []byte) []byte { return append(b, byte(TypePingreq)<<4, 0) }

// AppendPingresp appends a PINGRESP packet to b.
func AppendPingresp(b []byte) []byte { return append(b, byte(TypePingresp)<<4, 0) }
