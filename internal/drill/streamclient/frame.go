package streamclient

import (
	"encoding/binary"
	"fmt"
)

// The commands.
const (
	keyDeclarePublisher = 1
	keyPublish          = 2
	keyPublishConfirm   = 3
	keyPublishError     = 4
	keySubscribe        = 7
	keyDeliver          = 8
	keyCredit           = 9
	keyStoreOffset      = 10
	keyQueryOffset      = 11
	keyCreate           = 13
	keyMetadata         = 15
	keyMetadataUpdate   = 16
	keyPeerProperties   = 17
	keySaslHandshake    = 18
	keySaslAuthenticate = 19
	keyTune             = 20
	keyOpen             = 21
	keyClose            = 22
	keyHeartbeat        = 23

	response = 0x8000 // set in the key of a response
)

// The response codes that are not errors.
const (
	codeOK       = 1
	codeNoOffset = 19
)

const frameMax = 1 << 20

// encode returns a frame. A field is a string, a byte slice, or an integer of fixed size.
func encode(key uint16, fields ...any) []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 4, 64), key)
	b = binary.BigEndian.AppendUint16(b, 1)
	for _, field := range fields {
		switch v := field.(type) {
		case string:
			b = append(binary.BigEndian.AppendUint16(b, uint16(len(v))), v...)
		case []byte:
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(v))), v...)
		default:
			var err error
			if b, err = binary.Append(b, binary.BigEndian, v); err != nil {
				panic(fmt.Sprintf("streamclient: invalid field of type %T", v))
			}
		}
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// frame is a received frame. After a read beyond its end, err is set and all reads return zero values.
type frame struct {
	key  uint16
	rest []byte
	err  error
}

func (f *frame) take(n int) []byte {
	if n < 0 || n > len(f.rest) {
		f.rest, f.err = nil, fmt.Errorf("truncated frame of command %#x", f.key)
		return nil
	}
	b := f.rest[:n]
	f.rest = f.rest[n:]
	return b
}

// number reads an unsigned integer of the given size in bytes.
func (f *frame) number(size int) (n uint64) {
	for _, b := range f.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (f *frame) text() string { return string(f.take(int(f.number(2)))) }

// list reads the length of a list, and calls item for each of its items.
func (f *frame) list(item func()) {
	for n := f.number(4); n > 0 && f.err == nil; n-- {
		item()
	}
}

// status reads a response code, and returns an error unless it means success.
func (f *frame) status() error {
	if code := f.number(2); f.err == nil && code != codeOK {
		return &Error{Command: f.key &^ response, Code: uint16(code)}
	}
	return f.err
}

// Error is a response code with which the broker reports a failure.
type Error struct{ Command, Code uint16 }

func (e *Error) Error() string {
	return fmt.Sprintf("stream command %d failed with code %d", e.Command, e.Code)
}
