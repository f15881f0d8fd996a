package message

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"
	"unicode/utf8"

	frontinterop "trine/internal/front/interop"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/wire"
)

// convert fills in e.message from the properties and body of a 0-9-1 message. If createdMs is not 0, it replaces the
// timestamp property, which has only seconds.
func (e *Encoder) convert(f *wire.Fields, body []byte, createdMs int64) {
	m := &e.message
	m.Header = encoding.Header{Durable: f.DeliveryMode == wire.Persistent, HasPriority: f.Flags&wire.HasPriority != 0,
		Priority: f.Priority}
	if f.Flags&wire.HasExpiration != 0 {
		m.Header.TTL, m.Header.HasTTL = parseTTL(f.Expiration)
	}
	var receivedMs int64
	if e.ReceivedTime {
		receivedMs = f.Headers.Int(frontinterop.StampHeader, 0)
	}
	b := appendMessageAnnotations(e.buffer, f, m.DeadLettered, receivedMs)
	annotationsEnd := len(b)
	b = appendProperties(b, f, createdMs, responseAddress(f, m.Exchange))
	propertiesEnd := len(b)
	b = appendApplicationProperties(b, f.Headers)
	e.buffer = b
	m.Annotations, m.Properties = b[:annotationsEnd], b[annotationsEnd:propertiesEnd]
	m.ApplicationProperties = b[propertiesEnd:]

	m.SetData(body)
	if string(f.Type) == interop.EncodedBodyType {
		var s encoding.Sections
		if s.Split(body) == nil && s.Validate() == nil && len(s.Body)+len(s.Footer) == len(body) {
			m.SetBody(&s)
		}
	}
}

// parseTTL converts an expiration property. The ttl field of AMQP 1.0 is limited to about 49 days.
func parseTTL(expiration []byte) (ms uint32, ok bool) {
	n, err := strconv.ParseInt(string(expiration), 10, 64)
	if err != nil || n < 0 {
		return 0, false
	}
	return uint32(min(n, math.MaxUint32)), true
}

// endMapSection completes a section that begins at offset section, or removes it if it is empty.
func endMapSection(b []byte, section, start, pairs int) []byte {
	if pairs == 0 {
		return b[:section]
	}
	return encoding.EndMap(b, start, pairs)
}

// appendMessageAnnotations appends the message-annotations section. receivedMs is 0 without a timestamp interceptor.
func appendMessageAnnotations(b []byte, f *wire.Fields, deadLettered bool, receivedMs int64) []byte {
	section, pairs := len(b), 0
	b, start := encoding.BeginCompound(encoding.AppendDescriptor(b, encoding.SectionMessageAnnotations))
	hasType := f.Flags&wire.HasType != 0
	if hasType {
		b = appendText(encoding.AppendSymbol(b, interop.AnnotationType), f.Type)
		pairs++
	}
	if receivedMs != 0 {
		b = encoding.AppendTimestamp(encoding.AppendSymbol(b, interop.AnnotationReceivedTime), receivedMs)
		pairs++
	}
	for name, v, rest, ok := f.Headers.Next(); ok; name, v, rest, ok = rest.Next() {
		switch {
		case string(name) == "CC" && v.Type == wire.TypeArray:
			b = appendConverted(encoding.AppendSymbol(b, interop.AnnotationCC), v, 1)
		case deadLettered && string(name) == "x-death":
			b = appendDeaths(encoding.AppendSymbol(b, interop.AnnotationDeaths), convertDeaths(f.Headers))
		case !interop.IsAnnotationName(name) || !isConvertible(name, v, 1),
			deadLettered && string(name) == interop.AnnotationDeaths,
			receivedMs != 0 && string(name) == interop.AnnotationReceivedTime,
			hasType && string(name) == interop.AnnotationType:
			continue
		default:
			b = appendConverted(encoding.AppendSymbol(b, name), v, 1)
		}
		pairs++
	}
	return endMapSection(b, section, start, pairs)
}

func appendApplicationProperties(b []byte, headers wire.Table) []byte {
	section, pairs := len(b), 0
	b, start := encoding.BeginCompound(encoding.AppendDescriptor(b, encoding.SectionApplicationProperties))
	for name, v, rest, ok := headers.Next(); ok; name, v, rest, ok = rest.Next() {
		simple := v.Type != wire.TypeArray && v.Type != wire.TypeTable
		if simple && !interop.IsAnnotationName(name) && isConvertible(name, v, 1) {
			b = appendConverted(encoding.AppendString(b, name), v, 1)
			pairs++
		}
	}
	return endMapSection(b, section, start, pairs)
}

// responseAddress returns the address for the response to an MQTT request, or nil if the message is not such a request.
// The requester has subscribed at the exchange to which it has published.
func responseAddress(f *wire.Fields, exchange []byte) []byte {
	key, ok := f.Headers.Get("x-reply-to-topic")
	if !ok || key.Type != wire.TypeString || f.Flags&wire.HasReplyTo != 0 {
		return nil
	}
	if original, ok := f.Headers.Get("x-first-death-exchange"); ok {
		exchange, _ = original.Text()
	}
	if len(exchange) == 0 {
		return nil
	}
	return appendEscaped(append(appendEscaped([]byte("/exchanges/"), exchange), '/'), key.Raw)
}

// appendCorrelationData appends the correlation ID of an MQTT request, which is binary unless it is a UUID.
func appendCorrelationData(b []byte, f *wire.Fields) []byte {
	if f.Flags&wire.HasCorrelationID == 0 {
		v, _ := f.Headers.Get("x-correlation-id")
		if data, ok := v.Text(); ok {
			return encoding.AppendBinary(b, data)
		}
		return encoding.AppendNull(b)
	}
	if bytes.HasPrefix(f.CorrelationID, []byte(interop.UUIDPrefix)) {
		return appendID(b, f.CorrelationID)
	}
	return encoding.AppendBinary(b, f.CorrelationID)
}

// appendProperties appends the properties section. response is the result of responseAddress.
func appendProperties(b []byte, f *wire.Fields, createdMs int64, response []byte) []byte {
	const converted = wire.HasMessageID | wire.HasUserID | wire.HasReplyTo | wire.HasCorrelationID |
		wire.HasContentType | wire.HasContentEncoding | wire.HasTimestamp | wire.HasAppID
	if f.Flags&converted == 0 && response == nil {
		return b
	}
	b, start := encoding.BeginCompound(encoding.AppendDescriptor(b, encoding.SectionProperties))
	field := func(flag uint16, value []byte, appendValue func(b, value []byte) []byte) {
		if f.Flags&flag == 0 {
			b = encoding.AppendNull(b)
		} else {
			b = appendValue(b, value)
		}
	}
	field(wire.HasMessageID, f.MessageID, appendID)
	field(wire.HasUserID, f.UserID, encoding.AppendBinary[[]byte])
	b = encoding.AppendNull(encoding.AppendNull(b)) // to, subject
	if response != nil {
		b = appendCorrelationData(encoding.AppendString(b, response), f)
	} else {
		field(wire.HasReplyTo, f.ReplyTo, appendQueueAddress)
		field(wire.HasCorrelationID, f.CorrelationID, appendID)
	}
	field(wire.HasContentType, f.ContentType, appendSymbolOrNull)
	field(wire.HasContentEncoding, f.ContentEncoding, appendSymbolOrNull)
	b = encoding.AppendNull(b) // absolute-expiry-time
	switch {
	case createdMs != 0:
		b = encoding.AppendTimestamp(b, createdMs)
	case f.Flags&wire.HasTimestamp != 0 && f.Timestamp <= maxSeconds:
		b = encoding.AppendTimestamp(b, int64(f.Timestamp)*1000)
	default:
		b = encoding.AppendNull(b)
	}
	field(wire.HasAppID, f.AppID, appendStringOrNull)
	return encoding.EndFields(b, start)
}

// maxSeconds is the latest 0-9-1 timestamp that can be expressed in milliseconds.
const maxSeconds = math.MaxInt64 / 1000

// appendText appends a string, or a binary if text is not valid UTF-8 or contains NUL.
func appendText(b, text []byte) []byte {
	if utf8.Valid(text) && bytes.IndexByte(text, 0) < 0 {
		return encoding.AppendString(b, text)
	}
	return encoding.AppendBinary(b, text)
}

func appendStringOrNull(b, text []byte) []byte {
	if !utf8.Valid(text) {
		return encoding.AppendNull(b)
	}
	return encoding.AppendString(b, text)
}

func appendSymbolOrNull(b, text []byte) []byte {
	if !utf8.Valid(text) {
		return encoding.AppendNull(b)
	}
	return encoding.AppendSymbol(b, text)
}

// appendID appends a message ID or correlation ID.
func appendID(b, id []byte) []byte {
	text, ok := bytes.CutPrefix(id, []byte(interop.UUIDPrefix))
	if !ok || len(text) != 36 || text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-' {
		return appendText(b, id)
	}
	var uuid encoding.UUID
	digits := uuid[:0]
	for _, group := range [...][]byte{text[:8], text[9:13], text[14:18], text[19:23], text[24:]} {
		var err error
		if digits, err = hex.AppendDecode(digits, group); err != nil {
			return appendText(b, id)
		}
	}
	return encoding.AppendUUID(b, uuid)
}

// appendQueueAddress appends the address of a queue, in which the name is percent-encoded.
func appendQueueAddress(b, queue []byte) []byte {
	size := len(interop.QueueAddress) + len(queue)
	for _, c := range queue {
		if !isUnreserved(c) {
			size += 2
		}
	}
	return appendEscaped(append(encoding.AppendStringPrefix(b, size), interop.QueueAddress...), queue)
}

// appendEscaped appends a percent-encoded segment of an address.
func appendEscaped(b, segment []byte) []byte {
	for _, c := range segment {
		if isUnreserved(c) {
			b = append(b, c)
		} else {
			const digits = "0123456789ABCDEF"
			b = append(b, '%', digits[c>>4], digits[c&0xf])
		}
	}
	return b
}

// isUnreserved reports whether c needs no percent-encoding, according to RFC 3986.
func isUnreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' ||
		c == '-' || c == '.' || c == '_' || c == '~'
}

// AppendTableValue appends the AMQP 1.0 equivalent of the value of a 0-9-1 field, or null if there is none. The
// inverse is [interop.TableValue].
func AppendTableValue(b []byte, v wire.Value) []byte {
	if !isConvertible(nil, v, 1) {
		return encoding.AppendNull(b)
	}
	return appendConverted(b, v, 1)
}

// isConvertible reports whether AMQP 1.0 can represent a field of a table at the given depth.
func isConvertible(name []byte, v wire.Value, depth int) bool {
	switch v.Type {
	case wire.TypeDecimal:
		return false
	case wire.TypeTimestamp:
		if binary.BigEndian.Uint64(v.Raw) > maxSeconds {
			return false
		}
	case wire.TypeArray, wire.TypeTable:
		if depth >= encoding.MaxDepth {
			return false
		}
	}
	return utf8.Valid(name)
}

// appendConverted appends the AMQP 1.0 equivalent of a value for which isConvertible is true.
func appendConverted(b []byte, v wire.Value, depth int) []byte {
	n, _ := v.Int()
	switch v.Type {
	case wire.TypeBool:
		return encoding.AppendBool(b, v.Raw[0] != 0)
	case wire.TypeInt8:
		return encoding.AppendByte(b, int8(n))
	case wire.TypeUint8:
		return encoding.AppendUbyte(b, uint8(n))
	case wire.TypeInt16:
		return encoding.AppendShort(b, int16(n))
	case wire.TypeUint16:
		return encoding.AppendUshort(b, uint16(n))
	case wire.TypeInt32:
		return encoding.AppendInt(b, int32(n))
	case wire.TypeUint32:
		return encoding.AppendUint(b, uint32(n))
	case wire.TypeInt64, wire.TypeInt64Spec:
		return encoding.AppendLong(b, n)
	case wire.TypeFloat:
		return encoding.AppendFloat(b, math.Float32frombits(binary.BigEndian.Uint32(v.Raw)))
	case wire.TypeDouble:
		return encoding.AppendDouble(b, math.Float64frombits(binary.BigEndian.Uint64(v.Raw)))
	case wire.TypeTimestamp:
		return encoding.AppendTimestamp(b, int64(binary.BigEndian.Uint64(v.Raw))*1000)
	case wire.TypeString:
		return appendText(b, v.Raw)
	case wire.TypeBytes:
		return encoding.AppendBinary(b, v.Raw)
	case wire.TypeArray:
		return appendList(b, v.Raw, depth+1)
	case wire.TypeTable:
		return appendMap(b, v.Raw, depth+1)
	}
	return encoding.AppendNull(b)
}

func appendList(b []byte, a wire.Array, depth int) []byte {
	b, start := encoding.BeginCompound(b)
	count := 0
	for v, rest, ok := a.Next(); ok; v, rest, ok = rest.Next() {
		if isConvertible(nil, v, depth) {
			b = appendConverted(b, v, depth)
			count++
		}
	}
	return encoding.EndList(b, start, count)
}

func appendMap(b []byte, t wire.Table, depth int) []byte {
	b, start := encoding.BeginCompound(b)
	pairs := 0
	for name, v, rest, ok := t.Next(); ok; name, v, rest, ok = rest.Next() {
		if isConvertible(name, v, depth) {
			b = appendConverted(encoding.AppendSymbol(b, name), v, depth)
			pairs++
		}
	}
	return encoding.EndMap(b, start, pairs)
}
