//go:build full

package streams

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"
)

// The keys of the commands. The client has its own codec, so that a fault in Trine's codec cannot cancel itself out.
const (
	keyDeclarePublisher uint16 = iota + 1
	keyPublish
	keyPublishConfirm
	keyPublishError
	keyQuerySequence
	keyDeletePublisher
	keySubscribe
	keyDeliver
	keyCredit
	keyStoreOffset
	keyQueryOffset
	keyUnsubscribe
	keyCreate
	keyDelete
	keyMetadata
	keyMetadataUpdate
	keyPeerProperties
	keySaslHandshake
	keySaslAuthenticate
	keyTune
	keyOpen
	keyClose
	keyHeartbeat
	keyRoute
	keyPartitions
	keyConsumerUpdate
	keyExchangeVersions
	keyStreamStats
	keyCreateSuperStream
	keyDeleteSuperStream
)

const responseFlag uint16 = 0x8000

const codeOK = 1

const responseTimeout = time.Minute

// encode appends integers of their own width, strings, lists of strings, maps and raw bytes.
func encode(b []byte, fields ...any) []byte {
	for _, field := range fields {
		switch v := field.(type) {
		case string:
			b = append(encode(b, uint16(len(v))), v...)
		case []string:
			b = encode(b, uint32(len(v)))
			for _, s := range v {
				b = encode(b, s)
			}
		case map[string]string:
			b = encode(b, uint32(len(v)))
			for key, value := range v {
				b = encode(b, key, value)
			}
		default:
			b = must(binary.Append(b, binary.BigEndian, v))
		}
	}
	return b
}

// reader is the rest of a frame. Its methods panic if that is too short.
type reader []byte

func (r *reader) take(n uint64) []byte {
	b := (*r)[:n:len(*r)]
	*r = (*r)[n:]
	return b[:n:n]
}

func (r *reader) uint(width uint64) (n uint64) {
	for _, b := range r.take(width) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *reader) text() string { return string(r.take(r.uint(2))) }

// connection is a raw client. It handles frames only while it waits for something.
type connection struct {
	name   string
	socket net.Conn
	closed bool
	// onFrame receives the frames that are not responses to requests.
	onFrame func(c *connection, key uint16, frame *reader)

	correlation uint32
	response    *reader
	tuned       bool

	unconfirmed   int
	subscriptions map[uint8]*subscription
}

func dial(host, name string, onFrame func(*connection, uint16, *reader)) *connection {
	c := &connection{name: name, socket: must(net.Dial("tcp", host+":5552")), onFrame: onFrame,
		subscriptions: map[uint8]*subscription{}}
	expectOK := func(key uint16, fields ...any) {
		if code := c.request(key, fields...).uint(2); code != codeOK {
			panic(fmt.Sprintf("command %d of the handshake failed with code %d", key, code))
		}
	}
	const credentials = "\x00guest\x00guest"
	expectOK(keyPeerProperties, map[string]string{"product": "sequences"})
	expectOK(keySaslHandshake)
	expectOK(keySaslAuthenticate, "PLAIN", uint32(len(credentials)), []byte(credentials))
	c.await(func() bool { return c.tuned })
	c.send(keyTune, 1, uint32(1<<20), uint32(0))
	expectOK(keyOpen, "/")
	return c
}

func (c *connection) send(key, version uint16, fields ...any) {
	frame := encode(encode(nil, key, version), fields...)
	_, _ = c.socket.Write(encode(nil, uint32(len(frame)), frame)) // await notices a closed socket
}

// request returns the response after its correlation ID, or nil if the connection has ended.
func (c *connection) request(key uint16, fields ...any) *reader {
	c.correlation++
	c.response = nil
	c.send(key, 1, append([]any{c.correlation}, fields...)...)
	c.await(func() bool { return c.response != nil })
	return c.response
}

// await handles frames until done returns true or the connection ends.
func (c *connection) await(done func() bool) {
	for !c.closed && !done() {
		frame, err := c.readFrame()
		if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
			panic(err)
		} else if err != nil {
			c.close()
			return
		}
		key, _ := uint16(frame.uint(2)), frame.uint(2)
		switch {
		case key == keyTune:
			c.tuned = true
		case key == keyHeartbeat:
		case key&responseFlag == 0 || key == keyCredit|responseFlag:
			c.onFrame(c, key, &frame)
		case frame.uint(4) == uint64(c.correlation):
			c.response = &frame
		default:
			panic(fmt.Sprintf("response %#x has an unknown correlation ID", key))
		}
	}
}

func (c *connection) readFrame() (reader, error) {
	size := make(reader, 4)
	if err := c.socket.SetReadDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(c.socket, size); err != nil {
		return nil, err
	}
	frame := make(reader, size.uint(4))
	_, err := io.ReadFull(c.socket, frame)
	return frame, err
}

func (c *connection) close() {
	c.closed = true
	_ = c.socket.Close()
}

// must panics if err is not nil. The harness reports a panic as an error of the script.
func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
