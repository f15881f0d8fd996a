package mqttclient

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"
)

// PacketType is the type of a control packet.
type PacketType byte

// The packet types that the client uses.
const (
	Connect    PacketType = 1
	ConnAck    PacketType = 2
	Publish    PacketType = 3
	PubAck     PacketType = 4
	PubRec     PacketType = 5
	PubRel     PacketType = 6
	PubComp    PacketType = 7
	Subscribe  PacketType = 8
	SubAck     PacketType = 9
	PingReq    PacketType = 12
	PingResp   PacketType = 13
	Disconnect PacketType = 14
)

// The properties that the client reads or writes.
const (
	sessionExpiry  = 17
	willDelay      = 24
	reasonString   = 31
	receiveMaximum = 33
	userProperty   = 38
)

// packetMax limits what the client allocates for one packet.
const packetMax = 16 << 20

var errMalformed = errors.New("malformed MQTT packet")

// Error is a reason code with which the broker has refused a request or closed the connection.
type Error struct {
	Packet string // such as "CONNACK"
	Code   byte
	Reason string // optional
}

func (e *Error) Error() string {
	if e.Reason == "" {
		return fmt.Sprintf("%s 0x%02X", e.Packet, e.Code)
	}
	return fmt.Sprintf("%s 0x%02X (%s)", e.Packet, e.Code, e.Reason)
}

// packet is a received packet. Its methods consume the body, and set malformed if that is too short.
type packet struct {
	kind      PacketType
	flags     byte
	body      []byte
	malformed bool
}

func readPacket(r *bufio.Reader) (*packet, error) {
	first, err := r.ReadByte()
	if err != nil {
		return nil, err
	}
	size, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	if size > packetMax {
		return nil, fmt.Errorf("MQTT packet of %d bytes exceeds the client's limit of %d", size, packetMax)
	}
	p := &packet{kind: PacketType(first >> 4), flags: first & 15, body: make([]byte, size)}
	_, err = io.ReadFull(r, p.body)
	return p, err
}

func (p *packet) take(n int) []byte {
	if n > len(p.body) {
		p.body, p.malformed = nil, true
		return make([]byte, 2)
	}
	taken := p.body[:n]
	p.body = p.body[n:]
	return taken
}

func (p *packet) uint16() uint16 { return binary.BigEndian.Uint16(p.take(2)) }
func (p *packet) text() string   { return string(p.take(int(p.uint16()))) }

// code returns the reason code, which a packet omits after a success.
func (p *packet) code() byte {
	if len(p.body) == 0 {
		return 0
	}
	return p.take(1)[0]
}

// properties consumes the properties of MQTT 5.0, and returns them as the body of another packet.
func (p *packet) properties() *packet {
	if len(p.body) == 0 {
		return &packet{}
	}
	size, n := binary.Uvarint(p.body)
	if n <= 0 || size > uint64(len(p.body)-n) {
		p.body, p.malformed = nil, true
		return &packet{}
	}
	return &packet{body: p.take(n + int(size))[n:]}
}

// responseProperties returns the Receive Maximum and the Reason String of a packet other than PUBLISH.
func (p *packet) responseProperties() (window int, reason string) {
	all := p.properties()
	for len(all.body) > 0 {
		switch all.take(1)[0] {
		case receiveMaximum:
			window = int(all.uint16())
		case reasonString:
			reason = all.text()
		case userProperty:
			_, _ = all.text(), all.text()
		case 36, 37, 40, 41, 42: // one byte
			all.take(1)
		case 19, 34: // two bytes
			all.take(2)
		case sessionExpiry, 39:
			all.take(4)
		default:
			all.text()
		}
	}
	p.malformed = p.malformed || all.malformed
	return window, reason
}

// failure returns an *Error if the rest of a packet begins with a reason code of 0x80 or more.
func (p *packet) failure(name string) error {
	code := p.code()
	if _, reason := p.responseProperties(); code >= 0x80 {
		return &Error{name, code, reason}
	}
	return nil
}

func appendPacket(to []byte, kind PacketType, flags byte, body []byte) []byte {
	return append(binary.AppendUvarint(append(to, byte(kind)<<4|flags), uint64(len(body))), body...)
}

func appendText(to []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(to, uint16(len(s))), s...)
}

// appendSeconds appends a list of properties that consists of one interval.
func appendSeconds(to []byte, property byte, d time.Duration) []byte {
	return binary.BigEndian.AppendUint32(append(to, 5, property), uint32(d/time.Second))
}

func bit(set bool, value byte) byte {
	if set {
		return value
	}
	return 0
}

func (s *Session) connectPacket() []byte {
	const login, cleanStart, hasWill, willRetain = 0xC0, 0x02, 0x04, 0x20
	flags := login | bit(s.Expiry == 0, cleanStart)
	if w := s.Will; w != nil {
		flags |= hasWill | w.QoS<<3 | bit(w.Retain, willRetain)
	}
	b := append(appendText(nil, "MQTT"), 5-bit(s.V311, 1), flags)
	b = binary.BigEndian.AppendUint16(b, uint16(keepAlive/time.Second))
	if !s.V311 {
		b = appendSeconds(b, sessionExpiry, s.Expiry)
	}
	b = appendText(b, s.ID)
	if w := s.Will; w != nil {
		if !s.V311 {
			b = appendSeconds(b, willDelay, s.WillDelay)
		}
		b = appendText(appendText(b, w.Topic), string(w.Payload))
	}
	user := "guest"
	if s.VHost != "" {
		user = s.VHost + ":guest"
	}
	return appendPacket(nil, Connect, 0, appendText(appendText(b, user), "guest"))
}

func (s *Session) appendPublish(to []byte, o *outgoing) []byte {
	b := binary.BigEndian.AppendUint16(appendText(nil, o.Topic), o.id)
	if !s.V311 {
		b = append(b, 0) // no properties
	}
	return appendPacket(to, Publish, bit(o.Duplicate, 8)|o.QoS<<1|bit(o.Retain, 1), append(b, o.Payload...))
}

func (s *Session) subscribePacket(filter string, qos byte) []byte {
	b := binary.BigEndian.AppendUint16(nil, subscribeID)
	if !s.V311 {
		b = append(b, 0) // no properties
	}
	return appendPacket(nil, Subscribe, 2, append(appendText(b, filter), qos))
}

func appendAck(to []byte, kind PacketType, id uint16) []byte {
	return append(to, byte(kind)<<4|bit(kind == PubRel, 2), 2, byte(id>>8), byte(id))
}
