package interop

import (
	"encoding/binary"
	"fmt"

	"trine/internal/protocol/rabbitmq/encoding"
)

// Versions of the record header that require cluster version 8. docs/internals/FORMAT.md describes their layout.
const (
	// Sectioned is a message that was published with AMQP 1.0.
	Sectioned = 3
	// Opaque is a message that was published with the stream protocol. The record's value contains the client's
	// bytes, which need not be AMQP. The header contains only the filter value, if there is one.
	Opaque = 4
)

// Flags of a Sectioned header.
const (
	flagDurable = 1 << iota
	flagPriority
	flagTTL
	flagDeadLettered
)

// Message10 is an AMQP 1.0 message in the parts in which it is stored. Its bytes refer to a record or a frame.
type Message10 struct {
	Exchange, Key []byte
	Header        encoding.Header // FirstAcquirer is not stored
	DeadLettered  bool            // the broker wrote the annotation x-opt-deaths

	Annotations           encoding.Section
	Properties            encoding.Section
	ApplicationProperties encoding.Section

	// If the body is one data section, DataConstructor is its descriptor and format code, and Value is its content.
	// Otherwise, DataConstructor and Footer are empty, and Value contains all body sections and the footer.
	DataConstructor []byte
	Value           []byte
	Footer          encoding.Section
}

// The constructors of data sections with a 1-byte and a 4-byte size.
var (
	shortData = []byte{0x00, 0x53, 0x75, shortBinary}
	longData  = []byte{0x00, 0x53, 0x75, 0xb0}
)

// shortBinary is the format code of a binary with a 1-byte size.
const shortBinary = 0xa0

// SetData sets the body to one data section, without a footer.
func (m *Message10) SetData(data []byte) {
	m.DataConstructor, m.Value, m.Footer = longData, data, nil
	if len(data) <= 255 {
		m.DataConstructor = shortData
	}
}

// Limits on the sections that are converted to headers or routing keys, which take much more memory.
const (
	annotationsMax = 128 << 10
	propertiesMax  = 1 << 20 // properties and application properties together
)

// Parse splits an encoded message into s, validates it, and sets the header and all sections of m. If the error is
// [encoding.ErrNoBody], the body is an empty data section. After any other error, m is unchanged.
func (m *Message10) Parse(payload []byte, s *encoding.Sections) error {
	if err := s.Split(payload); err != nil {
		return err
	}
	if n := len(s.MessageAnnotations); n > annotationsMax {
		return tooLarge("message annotations", n, annotationsMax)
	}
	if n := len(s.Properties) + len(s.ApplicationProperties); n > propertiesMax {
		return tooLarge("properties and application properties", n, propertiesMax)
	}
	header, err := encoding.ParseHeader(s.Header)
	if err != nil {
		return err
	}
	if err = s.Validate(); err != nil && err != encoding.ErrNoBody {
		return err
	}
	m.Header, m.Header.DeliveryCount = header, 0
	m.Annotations, m.Properties, m.ApplicationProperties = s.MessageAnnotations, s.Properties, s.ApplicationProperties
	m.SetBody(s)
	return err
}

func tooLarge(sections string, size, limit int) error {
	return encoding.Error(fmt.Sprintf("%s are too large: %d bytes, the limit is %d", sections, size, limit))
}

// SetBody sets the body and the footer. A missing body becomes an empty data section.
func (m *Message10) SetBody(s *encoding.Sections) {
	if s.BodyCount == 0 {
		m.SetData(nil)
		m.Footer = s.Footer
		return
	}
	if s.BodyCount == 1 && s.BodyType == encoding.SectionData && s.Data != nil {
		prefix, sizeWidth := s.Body[:len(s.Body)-len(s.Data)], 4
		if len(s.Data) <= 255 && prefix[len(prefix)-2] == shortBinary { // in a 4-byte size, that byte would be 0
			sizeWidth = 1
		}
		m.DataConstructor, m.Value, m.Footer = prefix[:len(prefix)-sizeWidth], s.Data, s.Footer
		return
	}
	m.DataConstructor, m.Value, m.Footer = nil, s.Body[:len(s.Body)+len(s.Footer)], nil // the footer follows the body
}

// AppendBare appends the part of the bare message that precedes Value.
func (m *Message10) AppendBare(b []byte) []byte {
	b = append(append(append(b, m.Properties...), m.ApplicationProperties...), m.DataConstructor...)
	switch {
	case len(m.DataConstructor) == 0:
		return b
	case b[len(b)-1] == shortBinary:
		return append(b, byte(len(m.Value)))
	}
	return binary.BigEndian.AppendUint32(b, uint32(len(m.Value)))
}

// StoredSize returns the length of the record header.
func (m *Message10) StoredSize() int {
	n := 5 + len(m.Exchange) + len(m.Key) + len(m.Footer) + uvarintSize(int(m.Header.TTL)) +
		uvarintSize(int(m.Header.DeliveryCount))
	for _, part := range [...]int{len(m.Annotations), len(m.Properties), len(m.ApplicationProperties),
		len(m.DataConstructor)} {
		n += uvarintSize(part) + part
	}
	return n
}

func uvarintSize(v int) int {
	n := 1
	for u := uint(v); u >= 0x80; u >>= 7 {
		n++
	}
	return n
}

// AppendStored appends the record header, which contains everything except Value. The exchange and the routing key
// must be at most 255 bytes long.
func (m *Message10) AppendStored(b []byte) []byte {
	b = append(append(b, Sectioned, byte(len(m.Exchange))), m.Exchange...)
	b = append(append(b, byte(len(m.Key))), m.Key...)
	h := &m.Header
	b = append(b, flag(h.Durable, flagDurable)|flag(h.HasPriority, flagPriority)|flag(h.HasTTL, flagTTL)|
		flag(m.DeadLettered, flagDeadLettered), h.Priority)
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(h.TTL)), uint64(h.DeliveryCount))
	for _, part := range [...][]byte{m.Annotations, m.Properties, m.ApplicationProperties, m.DataConstructor} {
		b = append(binary.AppendUvarint(b, uint64(len(part))), part...)
	}
	return append(b, m.Footer...)
}

func flag(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

// Read decodes a record with a Sectioned or an Opaque header. It returns false for any other header. The exchange and
// routing key of an Opaque record are empty, and if its value is not an AMQP message, it becomes a data section.
func (m *Message10) Read(header, value []byte) bool {
	*m = Message10{}
	if _, _, ok := ReadOpaque(header); ok {
		m.readOpaque(value)
		return true
	}
	if len(header) == 0 || header[0] != Sectioned {
		return false
	}
	c := cursor{rest: header[1:]}
	m.Exchange = c.take(uint64(c.byte()))
	m.Key = c.take(uint64(c.byte()))
	flags := c.byte()
	m.Header = encoding.Header{Durable: flags&flagDurable != 0, HasPriority: flags&flagPriority != 0,
		HasTTL: flags&flagTTL != 0, Priority: c.byte(), TTL: uint32(c.uvarint()), DeliveryCount: uint32(c.uvarint())}
	m.DeadLettered = flags&flagDeadLettered != 0
	m.Annotations = c.take(c.uvarint())
	m.Properties = c.take(c.uvarint())
	m.ApplicationProperties = c.take(c.uvarint())
	m.DataConstructor = c.take(c.uvarint())
	m.Value, m.Footer = value, c.rest
	if len(value) == 0 && len(m.DataConstructor) == 0 { // a compacted topic stores a tombstone without its body
		m.SetData(nil)
	}
	return !c.truncated
}

func (m *Message10) readOpaque(value []byte) {
	var s encoding.Sections
	if err := m.Parse(value, &s); err != nil && err != encoding.ErrNoBody {
		m.SetData(value)
	}
}

// AppendOpaque appends the header of an Opaque record that has a filter value. Without a filter value, the header
// consists of the version alone.
func AppendOpaque(b, filterValue []byte) []byte { return append(append(b, Opaque, 1), filterValue...) }

// ReadOpaque decodes the header of an Opaque record. The result ok is false for any other header.
func ReadOpaque(header []byte) (filterValue []byte, hasFilterValue, ok bool) {
	switch {
	case len(header) == 0 || header[0] != Opaque:
		return nil, false, false
	case len(header) == 1:
		return nil, false, true
	}
	return header[2:], true, header[1] == 1
}

// cursor reads the fields of a record header. After the end of the header, it returns zeros.
type cursor struct {
	rest      []byte
	truncated bool
}

func (c *cursor) take(n uint64) []byte {
	if n > uint64(len(c.rest)) {
		c.rest, c.truncated = nil, true
		return nil
	}
	b := c.rest[:n:n]
	c.rest = c.rest[n:]
	return b
}

func (c *cursor) byte() byte {
	if b := c.take(1); len(b) == 1 {
		return b[0]
	}
	return 0
}

func (c *cursor) uvarint() uint64 {
	v, n := binary.Uvarint(c.rest)
	if n <= 0 {
		c.rest, c.truncated = nil, true
		return 0
	}
	c.rest = c.rest[n:]
	return v
}
