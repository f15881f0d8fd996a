package bulk

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"

	"trine/internal/core"
)

// ContentType is the media type of encoded batches.
const ContentType = "application/vnd.trine.batch"

// A batch is full when it has reached one of these sizes, so its last message can exceed BatchBytes.
// On a link with a long round trip, a Sizer replaces BatchBytes.
const (
	BatchMessages = 16384
	BatchBytes    = 1 << 20
)

// Message is one message of a Batch. Numbers that do not apply are -1.
type Message struct {
	Partition  int
	Offset     core.Offset
	Time       core.Stamp
	Key        []byte // nil if the message has no key
	Body       []byte // nil for a tombstone
	Attributes []byte // Attributes as JSON, or empty
}

// fixedSize is the length of a message's encoding without its key, body and attributes.
const fixedSize = 4 + 8 + 8 + 3*4

// Size returns the length of the message's encoding.
func (m *Message) Size() int { return fixedSize + len(m.Key) + len(m.Body) + len(m.Attributes) }

// Batch is a sequence of encoded messages. Integers are big-endian, and a length of -1 means null:
//
//	int32 partition | int64 offset | int64 time | int32 length, key | int32 length, body | int32 length, attributes
type Batch struct {
	Data  []byte
	Count int

	BytesMax int // replaces BatchBytes if it is larger
}

// Add appends a copy of m.
func (b *Batch) Add(m *Message) {
	data := binary.BigEndian.AppendUint32(b.Data, uint32(m.Partition))
	data = binary.BigEndian.AppendUint64(data, uint64(m.Offset))
	data = binary.BigEndian.AppendUint64(data, uint64(m.Time))
	for _, field := range [...][]byte{m.Key, m.Body, m.Attributes} {
		length := int32(len(field))
		if field == nil {
			length = -1
		}
		data = append(binary.BigEndian.AppendUint32(data, uint32(length)), field...)
	}
	b.Data = data
	b.Count++
}

// Full reports whether the batch should be sent before another message is added.
func (b *Batch) Full() bool { return b.Count >= BatchMessages || len(b.Data) >= b.Limit() }

// Limit returns the size at which the batch is full.
func (b *Batch) Limit() int { return max(b.BytesMax, BatchBytes) }

// Reset empties the batch and keeps its memory.
func (b *Batch) Reset() { b.Data, b.Count = b.Data[:0], 0 }

// Decode appends the messages of an encoded batch to dst. They alias data.
func Decode(dst []Message, data []byte) ([]Message, error) {
	for n := 0; len(data) > 0; n++ {
		if n == BatchMessages {
			return nil, core.Fail("decode batch", core.Invalid, "a batch has at most %d messages", BatchMessages)
		}
		var m Message
		var ok bool
		if data, ok = m.decode(data); !ok {
			return nil, core.Fail("decode batch", core.Invalid, "message %d is truncated or has an invalid length", n)
		}
		dst = append(dst, m)
	}
	return dst, nil
}

func (m *Message) decode(data []byte) (rest []byte, ok bool) {
	if len(data) < fixedSize {
		return nil, false
	}
	m.Partition = int(int32(binary.BigEndian.Uint32(data)))
	m.Offset = core.Offset(binary.BigEndian.Uint64(data[4:]))
	m.Time = core.Stamp(binary.BigEndian.Uint64(data[12:]))
	rest = data[20:]
	for _, field := range [...]*[]byte{&m.Key, &m.Body, &m.Attributes} {
		if len(rest) < 4 {
			return nil, false
		}
		length := int(int32(binary.BigEndian.Uint32(rest)))
		if rest = rest[4:]; length < -1 || length > len(rest) {
			return nil, false
		}
		if length >= 0 {
			*field, rest = rest[:length:length], rest[length:]
		}
	}
	return rest, true
}

// WriteFrame writes a JSON header and a batch. Each is preceded by its length as a big-endian uint32.
func WriteFrame(w io.Writer, header any, batch []byte) error {
	text, err := json.Marshal(header)
	if err != nil {
		return err
	}
	prefix := append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
	if _, err := w.Write(binary.BigEndian.AppendUint32(prefix, uint32(len(batch)))); err != nil {
		return err
	}
	_, err = w.Write(batch)
	return err
}

// framePartMax exceeds the size of any message that a node stores.
const framePartMax = 1 << 30

// ReadFrame reads what WriteFrame wrote, and returns the messages.
func ReadFrame(r io.Reader, header any) ([]Message, error) {
	var parts [2][]byte
	for i := range parts {
		var length uint32
		if err := binary.Read(r, binary.BigEndian, &length); err != nil {
			return nil, err
		}
		if length > framePartMax {
			return nil, fmt.Errorf("invalid frame: length %d exceeds %d", length, framePartMax)
		}
		parts[i] = make([]byte, length)
		if _, err := io.ReadFull(r, parts[i]); err != nil {
			return nil, err
		}
	}
	if err := json.Unmarshal(parts[0], header); err != nil {
		return nil, fmt.Errorf("invalid frame: %w", err)
	}
	return Decode(make([]Message, 0, min(BatchMessages, len(parts[1])/fixedSize)), parts[1])
}
