package wire

import (
	"encoding/binary"
	"fmt"
	"slices"

	"trine/internal/protocol/rabbitmq/mqtttopic"
)

// parseVarint returns the integer at the start of b and its size. The size is 0 if b ends too early, and -1 if the
// integer has more than four bytes.
func parseVarint(b []byte) (value, size int) {
	for i := range 4 {
		if i == len(b) {
			return 0, 0
		}
		value |= int(b[i]&0x7f) << (7 * i)
		if b[i] < 0x80 {
			return value, i + 1
		}
	}
	return 0, -1
}

func varintSize(n int) int {
	size := 1
	for ; n >= 0x80; n >>= 7 {
		size++
	}
	return size
}

// reader consumes the body of a packet. After the first error, it returns zero values.
type reader struct {
	rest    []byte
	version Version
	packet  Type
	err     error
}

func (r *reader) fail(reason Reason, format string, args ...any) {
	if r.err == nil {
		r.err = errorf(reason, "invalid %v: %s", r.packet, fmt.Sprintf(format, args...))
	}
	r.rest = nil
}

func (r *reader) more() bool { return len(r.rest) > 0 }

// finish checks that the body has been consumed, and returns the first error.
func (r *reader) finish() error {
	if r.more() {
		r.fail(MalformedPacket, "%d unexpected bytes at the end", len(r.rest))
	}
	return r.err
}

func (r *reader) take(n int) []byte {
	if n > len(r.rest) {
		r.fail(MalformedPacket, "a field needs %d bytes, but only %d remain", n, len(r.rest))
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) uint8() uint8 {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint16() uint16 {
	if b := r.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *reader) uint32() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *reader) varint() int {
	value, n := parseVarint(r.rest)
	if n != varintSize(value) {
		r.fail(MalformedPacket, "a variable byte integer is missing, too long or not in its shortest form")
		return 0
	}
	r.rest = r.rest[n:]
	return value
}

func (r *reader) binary() []byte { return r.take(int(r.uint16())) }

// string reads a string. The name is used in errors.
func (r *reader) string(name string) string {
	s := string(r.binary())
	if !mqtttopic.ValidString(s) {
		r.fail(MalformedPacket, "%s contains invalid UTF-8 or a NUL character", name)
		return ""
	}
	return s
}

func (r *reader) packetID() uint16 {
	id := r.uint16()
	if id == 0 {
		r.fail(ProtocolError, "the packet identifier is 0")
	}
	return id
}

func (r *reader) reason() Reason {
	code := Reason(r.uint8())
	if !code.ValidIn(r.packet) {
		r.fail(ProtocolError, "reason code 0x%02X is not allowed", uint8(code))
	}
	return code
}

// outcome reads the reason code and the properties that may end a packet of 5.0.
func (r *reader) outcome(p *Properties) (code Reason) {
	if r.version == V5 && r.more() {
		code = r.reason()
		if r.more() {
			r.properties(p)
		}
	}
	return code
}

// checkLength is called before an element is added to a list of the given length.
func (r *reader) checkLength(length int, name string) {
	if length >= MaxListLength {
		r.fail(QuotaExceeded, "more than %d %s", MaxListLength, name)
	}
}

// writer appends the fields of a packet. If it is measuring, it only adds up their sizes.
type writer struct {
	out       []byte
	version   Version
	measuring bool
	size      int
}

// begin starts a packet whose size is not yet known, and returns the position to pass to end.
func (w *writer) begin(t Type) int {
	w.out = append(w.out, byte(t)<<4|t.flags(), 0)
	return len(w.out)
}

// end fills in the size of the body that starts at the given position, and returns the output.
func (w *writer) end(body int) []byte {
	var buf [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(buf[:], uint64(len(w.out)-body))
	w.out[body-1] = buf[0]
	return slices.Insert(w.out, body, buf[1:n]...)
}

func (w *writer) uint8(v uint8) {
	if w.measuring {
		w.size++
		return
	}
	w.out = append(w.out, v)
}

func (w *writer) uint16(v uint16) {
	w.uint8(uint8(v >> 8))
	w.uint8(uint8(v))
}

func (w *writer) varint(v int) {
	for ; v >= 0x80; v >>= 7 {
		w.uint8(uint8(v) | 0x80)
	}
	w.uint8(uint8(v))
}

// writeSized writes a string or binary value with its size.
func writeSized[T string | []byte](w *writer, v T) {
	n := min(len(v), MaxStringSize)
	w.uint16(uint16(n))
	if w.measuring {
		w.size += n
		return
	}
	w.out = append(w.out, v[:n]...)
}

// outcome writes the reason code and the properties that may end a packet of 5.0, in their shortest form.
func (w *writer) outcome(code Reason, p *Properties) {
	if w.version != V5 {
		return
	}
	size := p.contentSize()
	if code != Success || size > 0 {
		w.uint8(uint8(code))
	}
	if size > 0 {
		w.sizedProperties(p, size)
	}
}

// bit returns mask if set is true, and 0 otherwise.
func bit(set bool, mask byte) byte {
	if set {
		return mask
	}
	return 0
}

// checkTopic checks a string that has been read as a topic name.
func (r *reader) checkTopic(topic string) {
	if topic == "" || mqtttopic.HasWildcard(topic) {
		r.fail(TopicNameInvalid, "the topic %.64q is empty or contains a wildcard", topic)
	}
}

func (r *reader) filter() string {
	filter := r.string("a topic filter")
	if !mqtttopic.ValidFilter(filter) {
		r.fail(TopicFilterInvalid, "the topic filter %.64q is empty, has a misplaced wildcard, or is not of the form $share/GROUP/FILTER", filter)
	}
	return filter
}
