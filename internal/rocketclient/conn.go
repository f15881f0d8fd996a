package rocketclient

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	dialTimeout  = 5 * time.Second
	callTimeout  = 20 * time.Second
	maxFrameSize = 256 << 20
)

// Fields are the named arguments of a request (extFields).
type Fields = map[string]string

// Call sends one request on a new connection. See Caller.Call.
func Call(ctx context.Context, addr string, code int, fields Fields, body string) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := Dial(ctx, addr, 1)
	if err != nil {
		return Response{}, err
	}
	defer conn.Close()
	return conn.Callers[0].Call(code, fields, []byte(body))
}

// Conn is a connection that several callers share, as the threads of the Java client do. Each caller has at most one
// request in flight, and each request is a separate write.
type Conn struct {
	Callers []*Caller

	addr   string
	conn   net.Conn
	err    error // why the connection ended; set before the callers' channels are closed
	reader sync.WaitGroup
}

// Caller sends requests for one goroutine. It reuses its buffers, so a Response is valid until the next request.
type Caller struct {
	ID int // index in Conn.Callers; the "opaque" that matches responses to requests

	conn     *Conn
	frame    []byte
	response Response
	received chan struct{}
}

// Dial connects to a broker or a NameServer. The connection is closed when ctx ends.
func Dial(ctx context.Context, addr string, callers int) (*Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &Conn{addr: addr, conn: conn}
	for id := range callers {
		c.Callers = append(c.Callers, &Caller{ID: id, conn: c, received: make(chan struct{}, 1)})
	}
	c.reader.Go(func() { c.read(ctx) }) // ends with the connection
	return c, nil
}

// Close closes the connection. Requests in flight fail.
func (c *Conn) Close() {
	c.conn.Close()
	c.reader.Wait()
}

// read passes responses to their callers until the connection ends.
func (c *Conn) read(ctx context.Context) {
	defer context.AfterFunc(ctx, func() { c.conn.Close() })()
	in := bufio.NewReaderSize(c.conn, 64<<10)
	for c.err == nil {
		c.err = c.readFrame(in)
	}
	if ctx.Err() != nil {
		c.err = ctx.Err()
	}
	c.conn.Close() // unblocks callers that are writing
	for _, caller := range c.Callers {
		close(caller.received)
	}
}

func (c *Conn) readFrame(in *bufio.Reader) error {
	sizes, err := in.Peek(8)
	if err != nil {
		return err
	}
	frameSize, headerSize := int(binary.BigEndian.Uint32(sizes)), int(binary.BigEndian.Uint32(sizes[4:])&0xffffff)
	bodySize := frameSize - 4 - headerSize
	if bodySize < 0 || frameSize > maxFrameSize {
		return fmt.Errorf("invalid frame of %d bytes with a header of %d bytes", frameSize, headerSize)
	}
	in.Discard(8)
	header, err := in.Peek(headerSize)
	if err != nil {
		return err
	}
	if headerInt(header, "flag")&1 == 0 { // a request from the broker, such as a notice that a consumer joined
		_, err := in.Discard(headerSize + bodySize)
		return err
	}
	id := headerInt(header, "opaque")
	if id < 0 || id >= int64(len(c.Callers)) {
		return fmt.Errorf("response to an unknown request: %s", header)
	}
	r := &c.Callers[id].response
	r.Code, r.header = int(headerInt(header, "code")), append(r.header[:0], header...)
	in.Discard(headerSize)
	r.Body = slices.Grow(r.Body[:0], bodySize)[:bodySize]
	if _, err := io.ReadFull(in, r.Body); err != nil {
		return err
	}
	c.Callers[id].received <- struct{}{}
	return nil
}

// Call sends a request and waits for the response. If the response code is not 0, it returns both the response and an
// error. If there is no response, it returns the zero Response and an error.
func (c *Caller) Call(code int, fields Fields, body []byte) (Response, error) {
	if len(fields) == 0 {
		return c.Callf(code, body, "")
	}
	object, err := json.Marshal(fields)
	if err != nil {
		return Response{}, err
	}
	return c.Callf(code, body, "%s", object[1:len(object)-1])
}

// Callf is a faster Call for load generators. The format must produce the members of a JSON object, without braces.
func (c *Caller) Callf(code int, body []byte, format string, args ...any) (Response, error) {
	b := append(c.frame[:0], 0, 0, 0, 0, 0, 0, 0, 0)
	b = fmt.Appendf(b, `{"code":%d,"extFields":{`, code)
	b = fmt.Appendf(b, format, args...)
	b = fmt.Appendf(b, `},"flag":0,"language":"JAVA","opaque":%d,"serializeTypeCurrentRPC":"JSON","version":407}`, c.ID)
	binary.BigEndian.PutUint32(b[4:], uint32(len(b)-8))
	c.frame = append(b, body...)
	binary.BigEndian.PutUint32(c.frame, uint32(len(c.frame)-4))
	if _, err := c.conn.conn.Write(c.frame); err != nil {
		return Response{}, fmt.Errorf("request %d to %s: %w", code, c.conn.addr, err)
	}
	if _, ok := <-c.received; !ok {
		return Response{}, fmt.Errorf("request %d to %s: no response: %w", code, c.conn.addr, c.conn.err)
	}
	if c.response.Code != 0 {
		return c.response, &responseError{request: code, addr: c.conn.addr, header: slices.Clone(c.response.header)}
	}
	return c.response, nil
}
