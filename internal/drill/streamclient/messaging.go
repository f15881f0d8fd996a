package streamclient

import (
	"errors"
	"fmt"
	"hash/crc32"
)

const (
	slot           = uint8(0) // the ID of a connection's only publisher or subscription
	initialCredit  = uint16(10)
	offsetAbsolute = uint16(4)
)

// NoOffset is the stored offset of a consumer that has none.
const NoOffset = -1

// Event is a frame that Receive returns. One of its fields is set, except that Offset belongs to Messages.
type Event struct {
	Confirmed []uint64 // publishing IDs
	Messages  [][]byte
	Offset    int64  // of Messages[0]
	Stored    *int64 // the response to QueryOffset
}

// DeclarePublisher creates the connection's publisher. The stream deduplicates its messages by name.
func (c *Conn) DeclarePublisher(stream, name string) error {
	return c.call(c.silenceMax(), keyDeclarePublisher, slot, name, stream)
}

// Publish sends a message with a publishing ID.
func (c *Conn) Publish(id uint64, message []byte) error {
	return c.send(keyPublish, slot, uint32(1), id, message)
}

// Subscribe creates the connection's subscription. Receive renews its credit.
func (c *Conn) Subscribe(stream string, offset int64) error {
	return c.call(c.silenceMax(), keySubscribe, slot, stream, offsetAbsolute, offset, initialCredit, uint32(0))
}

// StoreOffset stores a consumer's offset. The protocol does not confirm it.
func (c *Conn) StoreOffset(stream, name string, offset int64) error {
	return c.send(keyStoreOffset, name, stream, offset)
}

// QueryOffset requests a consumer's stored offset, which Receive then returns.
func (c *Conn) QueryOffset(stream, name string) error {
	return c.send(keyQueryOffset, correlation, name, stream)
}

// Receive waits for the next event. If a message is refused, or the publisher or subscription has ended, it returns an
// *Error. The connection cannot be used after an error.
func (c *Conn) Receive() (e Event, err error) {
	f, err := c.read(c.silenceMax())
	if err != nil {
		return e, err
	}
	switch f.key {
	case keyPublishConfirm:
		f.take(1) // publisher
		f.list(func() { e.Confirmed = append(e.Confirmed, f.number(8)) })
	case keyDeliver:
		if e, err = readChunk(f); err == nil {
			err = c.send(keyCredit, slot, uint16(1))
		}
	case keyQueryOffset | response:
		f.take(4) // correlation ID
		err = f.status()
		e.Stored = new(int64(f.number(8)))
		if failure, ok := errors.AsType[*Error](err); ok && failure.Code == codeNoOffset {
			*e.Stored, err = NoOffset, nil
		}
	case keyPublishError:
		f.take(1 + 4 + 8) // publisher, number of errors and the first publishing ID
		err = f.status()
	case keyMetadataUpdate, keyCredit | response:
		err = f.status()
	default:
		err = fmt.Errorf("unexpected command %#x", f.key)
	}
	return e, errors.Join(err, f.err)
}

// readChunk reads a Deliver frame without sub-entry batches.
func readChunk(f *frame) (e Event, err error) {
	f.take(1 + 1 + 1) // subscription, magic number and chunk type
	entries := f.number(2)
	f.take(4 + 8 + 8) // number of records, timestamp and epoch
	e.Offset = int64(f.number(8))
	checksum, size := f.number(4), f.number(4)
	f.take(8) // sizes of the trailer and the Bloom filter
	f.rest = f.take(int(size))
	if actual := crc32.ChecksumIEEE(f.rest); uint64(actual) != checksum {
		return Event{}, fmt.Errorf("corrupt chunk at offset %d: checksum is %#x, expected %#x", e.Offset, actual, checksum)
	}
	for range entries {
		e.Messages = append(e.Messages, f.take(int(f.number(4))))
	}
	return e, nil
}
