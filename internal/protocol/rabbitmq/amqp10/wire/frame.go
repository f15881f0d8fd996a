package wire

import (
	"encoding/binary"

	"trine/internal/protocol/rabbitmq/encoding"
)

// The protocol headers. A client sends SASLHeader first, and AMQPHeader after it has logged in.
const (
	SASLHeader = "AMQP\x03\x01\x00\x00"
	AMQPHeader = "AMQP\x00\x01\x00\x00"
)

const (
	// HeaderSize is the size of a protocol header and of a frame header.
	HeaderSize = 8
	// MinMaxFrameSize is the lowest limit on the frame size that a peer may set.
	MinMaxFrameSize = 512
)

// FrameType distinguishes SASL frames from AMQP frames.
type FrameType uint8

// The frame types.
const (
	FrameAMQP FrameType = 0
	FrameSASL FrameType = 1
)

// Frame is a received frame. An empty body is a heartbeat.
type Frame struct {
	Type    FrameType
	Channel uint16
	Body    []byte
}

// Cut returns the frame at the start of b, and its size. If b does not contain the whole frame, the size is greater
// than len(b), and is the number of bytes needed to continue. A frame that exceeds maxSize is an error as soon as its
// header has arrived.
func Cut(b []byte, maxSize int) (f Frame, size int, err *Error) {
	if len(b) < HeaderSize {
		return f, HeaderSize, nil
	}
	declared, offset := int64(binary.BigEndian.Uint32(b)), int64(b[4])*4
	switch {
	case declared < HeaderSize:
		return f, 0, Errorf(FramingError, "frame size (%d bytes) < minimum frame size (8 bytes)", declared)
	case declared > int64(maxSize):
		return f, 0, Errorf(FramingError, "frame size (%d bytes) > maximum frame size (%d bytes)", declared, maxSize)
	case offset < HeaderSize:
		return f, 0, Errorf(FramingError, "data offset (%d) < minimum data offset (2)", b[4])
	case offset > declared:
		return f, 0, Errorf(FramingError, "data offset (%d bytes) > frame size (%d bytes)", offset, declared)
	case declared > int64(len(b)):
		return f, int(declared), nil
	}
	return Frame{Type: FrameType(b[5]), Channel: binary.BigEndian.Uint16(b[6:]), Body: b[offset:declared]}, int(declared), nil
}

// Performative returns the list of fields at the start of the frame's body, whose descriptor identifies the
// performative, and the payload that follows it.
func (f *Frame) Performative() (fields encoding.Value, payload []byte, err *Error) {
	fields, payload, cutErr := encoding.Cut(f.Body)
	if cutErr != nil {
		return fields, nil, malformed("performative", cutErr)
	}
	if fields.Type() != encoding.TypeList || !fields.IsDescribed() {
		return fields, nil, Errorf(DecodeError, "invalid performative: expected a described list, got %s", fields.Type())
	}
	return fields, payload, nil
}

// Performative is the body of a frame, without any payload.
type Performative interface {
	// Append appends the encoded performative to b.
	Append(b []byte) []byte
	// Parse decodes the fields that Frame.Performative returned.
	Parse(fields encoding.Value) *Error
}

// BeginFrame appends a frame header. The caller appends the body, and then passes start to [SetFrameSize].
func BeginFrame(b []byte, t FrameType, channel uint16) (_ []byte, start int) {
	return append(b, 0, 0, 0, HeaderSize, HeaderSize/4, byte(t), byte(channel>>8), byte(channel)), len(b)
}

// SetFrameSize completes the frame at b[start:]. If the caller sends more bytes of the frame from another buffer,
// extra is their number.
func SetFrameSize(b []byte, start, extra int) {
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start+extra))
}

// AppendFrame appends a frame without a payload.
func AppendFrame(b []byte, t FrameType, channel uint16, p Performative) []byte {
	b, start := BeginFrame(b, t, channel)
	b = p.Append(b)
	SetFrameSize(b, start, 0)
	return b
}

// AppendHeartbeat appends an empty frame.
func AppendHeartbeat(b []byte) []byte {
	b, _ = BeginFrame(b, FrameAMQP, 0)
	return b
}
