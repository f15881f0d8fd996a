package encoding

// Section is the complete encoding of a message section, including its descriptor. It is empty if the message does
// not have that section.
type Section []byte

// Value returns the list, map or other value in the section, or null if the section is empty.
func (s Section) Value() Value {
	if hasShortDescriptor(s) {
		data, _, err := cutData(s[3], s[4:])
		if err != nil {
			return Value{}
		}
		return Value{code: s[3], data: data}
	}
	v, _, _ := Cut(s)
	_, v = v.Described()
	return v
}

// hasShortDescriptor reports whether b starts with a one-byte numeric descriptor and a format code. Nearly all
// sections do, so they have a fast path.
func hasShortDescriptor(b []byte) bool {
	return len(b) >= 4 && b[0] == codeDescribed && b[1] == codeSmallUlong && formats[b[3]].valid
}

// cutSection returns the descriptor, type and data of the value at the start of b.
func cutSection(b []byte) (d Descriptor, t Type, data, rest []byte, err error) {
	if hasShortDescriptor(b) {
		data, rest, err = cutData(b[3], b[4:])
		return Descriptor(b[2]), formats[b[3]].typ, data, rest, err
	}
	v, rest, err := Cut(b)
	return v.Descriptor(), v.Type(), v.data, rest, err
}

// Sections are the sections of a message. They refer to the buffer that was split.
type Sections struct {
	Header                Section
	DeliveryAnnotations   Section
	MessageAnnotations    Section
	Properties            Section
	ApplicationProperties Section
	Body                  []byte // all body sections
	Footer                Section

	BodyType  Descriptor // SectionData, SectionSequence or SectionValue; 0 without a body
	BodyCount int        // the number of body sections
	Data      []byte     // the content of the first data section; nil if that is null
}

// ErrNoBody is the error of [Sections.Validate] for a message without a body.
const ErrNoBody = Error("message has no body section")

var sectionTypes = [...]struct {
	name string
	typ  Type
}{
	{"header", TypeList}, {"delivery-annotations", TypeMap}, {"message-annotations", TypeMap},
	{"properties", TypeList}, {"application-properties", TypeMap}, {"data", TypeBinary},
	{"amqp-sequence", TypeList}, {"amqp-value", TypeNull}, {"footer", TypeMap},
}

// Split finds the sections of an encoded message, and checks their types and their order. It does not examine their
// contents, and does not require a body.
func (s *Sections) Split(b []byte) error {
	*s = Sections{}
	var previous Descriptor
	for len(b) > 0 {
		d, t, data, rest, err := cutSection(b)
		if err != nil {
			return err
		}
		if d < SectionHeader || d > SectionFooter {
			return errorf("expected a message section, got a value of type %s with descriptor 0x%x", t, uint64(d))
		}
		want := &sectionTypes[d-SectionHeader]
		if t != want.typ && t != TypeNull && d != SectionValue {
			return errorf("%s section must contain a %s, got %s", want.name, want.typ, t)
		}
		isBody := d >= SectionData && d <= SectionValue
		repeatable := d == SectionData || d == SectionSequence
		if d < previous || d == previous && !repeatable || isBody && s.BodyCount > 0 && d != previous {
			return errorf("unexpected %s section after %s section", want.name, sectionTypes[previous-SectionHeader].name)
		}
		if t == TypeNull {
			data = nil
		}
		s.add(d, data, b[:len(b)-len(rest)])
		previous, b = d, rest
	}
	return nil
}

func (s *Sections) add(d Descriptor, data, section []byte) {
	switch d {
	case SectionHeader:
		s.Header = section
	case SectionDeliveryAnnotations:
		s.DeliveryAnnotations = section
	case SectionMessageAnnotations:
		s.MessageAnnotations = section
	case SectionProperties:
		s.Properties = section
	case SectionApplicationProperties:
		s.ApplicationProperties = section
	case SectionFooter:
		s.Footer = section
	default:
		if s.BodyCount++; s.BodyCount > 1 {
			s.Body = s.Body[:len(s.Body)+len(section)] // body sections are adjacent
			return
		}
		s.BodyType, s.Body = d, section
		if d == SectionData {
			s.Data = data
		}
	}
}

// Validate checks that the message has a body, and validates the contents of all other sections. The contents of
// the body are the application's concern.
func (s *Sections) Validate() error {
	for _, section := range [...]*Section{&s.Header, &s.DeliveryAnnotations, &s.MessageAnnotations, &s.Properties,
		&s.ApplicationProperties, &s.Footer} {
		if len(*section) == 0 {
			continue
		}
		if err := section.Value().Validate(); err != nil {
			return err
		}
	}
	if s.BodyCount == 0 {
		return ErrNoBody
	}
	return nil
}

// DefaultPriority is the priority of a message that does not specify one.
const DefaultPriority = 4

// Header contains the fields of a header section.
type Header struct {
	Durable       bool
	HasPriority   bool
	Priority      uint8
	HasTTL        bool
	TTL           uint32 // milliseconds
	FirstAcquirer bool
	DeliveryCount uint32
}

// ParseHeader decodes a header section, which may be empty.
func ParseHeader(s Section) (h Header, err error) {
	if len(s) == 0 {
		return h, nil
	}
	r := s.Value().Elements()
	h.Durable = r.Bool(false)
	priority, ok := r.unsigned(TypeUbyte, 255)
	h.Priority, h.HasPriority = uint8(priority), ok
	h.TTL, h.HasTTL = r.OptionalUint()
	h.FirstAcquirer = r.Bool(false)
	h.DeliveryCount = r.Uint(0)
	if r.err != nil {
		return Header{}, errorf("invalid header section: %v", r.err)
	}
	return h, nil
}

// Append appends a header section.
func (h Header) Append(b []byte) []byte {
	b = append(AppendDescriptor(b, SectionHeader), codeList8, 0, 5)
	start := len(b) - 1
	b = AppendBool(b, h.Durable)
	if h.HasPriority {
		b = AppendUbyte(b, h.Priority)
	} else {
		b = AppendNull(b)
	}
	if h.HasTTL {
		b = AppendUint(b, h.TTL)
	} else {
		b = AppendNull(b)
	}
	b = AppendUint(AppendBool(b, h.FirstAcquirer), h.DeliveryCount)
	b[start-1] = byte(len(b) - start)
	return b
}

// Property is the position of a field in the properties section.
type Property int

// The fields of the properties section.
const (
	MessageID Property = iota
	UserID
	To
	Subject
	ReplyTo
	CorrelationID
	ContentType
	ContentEncoding
	AbsoluteExpiryTime
	CreationTime
	GroupID
	GroupSequence
	ReplyToGroupID
	PropertyCount // the number of fields
)

var propertyNames = [PropertyCount]string{"message-id", "user-id", "to", "subject", "reply-to", "correlation-id",
	"content-type", "content-encoding", "absolute-expiry-time", "creation-time", "group-id", "group-sequence",
	"reply-to-group-id"}

// String returns the name of the field in the standard, such as "message-id".
func (p Property) String() string { return propertyNames[p] }

// Property returns one field of the properties section, or null if it is not set.
func (s *Sections) Property(p Property) Value {
	if len(s.Properties) == 0 {
		return Value{}
	}
	r := s.Properties.Value().Elements()
	if r.Len() <= int(p) {
		return Value{}
	}
	for range p {
		r.Next()
	}
	return r.Next()
}

// AllProperties returns the fields of the properties section, indexed by [Property].
func (s *Sections) AllProperties() (fields [PropertyCount]Value) {
	r := s.Properties.Value().Elements()
	for i := range min(r.Len(), len(fields)) {
		fields[i] = r.Next()
	}
	return fields
}
