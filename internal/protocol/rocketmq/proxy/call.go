package proxy

import (
	"context"
	"encoding/binary"
	"io"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"trine/internal/util/memory"
)

const overloaded = "too many requests are waiting for memory (--memory-max); retry later"

var errOverloaded = grpcstatus.Error(grpccodes.ResourceExhausted, overloaded)

// quota is a weighted semaphore that also admits a request above its size, when no other is admitted.
type quota struct {
	size    int64
	permits *semaphore.Weighted
}

func newQuota(size int64) quota { return quota{size, semaphore.NewWeighted(size)} }

func (q quota) acquire(ctx context.Context, n int) error {
	return q.permits.Acquire(ctx, min(int64(n), q.size))
}

func (q quota) release(n int) { q.permits.Release(min(int64(n), q.size)) }

// requestLimits bounds what the requests of all connections take before the broker has them.
type requestLimits struct {
	buffered    atomic.Int64 // in flow control windows, by requests that are not read completely
	bufferedMax int64
	decoded     quota // by requests with many elements
}

// init assigns each of the two a quarter of the node's budget, and at least room for the largest request.
func (m *requestLimits) init(budget int64) {
	share := max(budget/4, requestBytesMax)
	m.bufferedMax, m.decoded = share, newQuota(share)
}

// serverCall is an authenticated call. It reads requests only when there is memory for them, and counts each in the
// node's budget until the next is read or the call ends.
type serverCall struct {
	grpc.ServerStream
	ctx    context.Context
	method *method
	link   *link
	prefix [5]byte // of a request: whether it is compressed, and its length

	mu      sync.Mutex // a client's stream is read by a goroutine that outlives the handler
	closed  bool
	owed    int // slows the connection down
	kept    int // does not: the call may wait for a long time
	decoded int // of memory.decoded

	response atomic.Int64 // bytes that count as responses until the call ends
}

// callKey is the context key of the *serverCall.
type callKey struct{}

// park stops a call from slowing its connection down, because its messages wait for a stalled queue.
func (c *serverCall) park() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.link.owe(-c.owed)
	c.link.s.o.Budget.Account().Add(memory.Connections, c.owed)
	c.kept, c.owed = c.kept+c.owed, 0
}

// keepResponse counts messages for a consumer, which holds back further reads while gRPC has not sent them.
func (c *serverCall) keepResponse(n int) {
	c.response.Add(int64(n))
	c.link.s.o.Budget.Account().Add(memory.Responses, n)
}

// rawStream is implemented by gRPC's transport. Unlike RecvMsg, it tells a request's length before it lets the
// client send more than the flow control window.
type rawStream interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
}

// Context returns the call's context, which has its login.
func (c *serverCall) Context() context.Context { return c.ctx }

// RecvMsg reads and decodes the next request.
func (c *serverCall) RecvMsg(into any) error {
	c.release()
	raw, ok := grpc.ServerTransportStreamFromContext(c.ctx).(rawStream)
	if !ok {
		return grpcstatus.Error(grpccodes.Internal, "the gRPC library in this build does not support incremental request reads")
	}
	size, err := c.readPrefix(raw)
	if err != nil {
		return err
	}
	parts, err := c.read(raw, size)
	if err != nil {
		return err
	}
	data := parts.MaterializeToBuffer(mem.DefaultBufferPool())
	parts.Free()
	defer data.Free()
	return c.decode(data.ReadOnlyData(), into.(proto.Message))
}

// readPrefix returns the length of the next request.
func (c *serverCall) readPrefix(raw rawStream) (int, error) {
	switch err := raw.ReadMessageHeader(c.prefix[:]); {
	case err == io.EOF && !c.method.streaming, err == io.ErrUnexpectedEOF:
		return 0, grpcstatus.Errorf(grpccodes.Internal, "the %s call ended without a request", c.method.name)
	case err != nil:
		return 0, err
	}
	if c.prefix[0] != 0 {
		return 0, grpcstatus.Error(grpccodes.Unimplemented, "gRPC compression is not supported; disable it in the client")
	}
	size := binary.BigEndian.Uint32(c.prefix[1:])
	if size > uint32(c.method.bytesMax) {
		return 0, grpcstatus.Errorf(grpccodes.ResourceExhausted, "the %s request of %d bytes exceeds the limit of %d",
			c.method.name, size, c.method.bytesMax)
	}
	return int(size), nil
}

// read returns a request's bytes. One that exceeds the flow control window waits for its turn on the connection,
// and then for the node's budget, like a large request of any other protocol.
func (c *serverCall) read(raw rawStream, size int) (mem.BufferSlice, error) {
	l, window := c.link, min(size, streamWindow)
	defer l.buffer(-window)
	if !l.buffer(window) {
		return nil, errOverloaded
	}
	if size > streamWindow {
		if err := l.transit.acquire(c.ctx, size); err != nil {
			return nil, err
		}
		defer l.transit.release(size)
		l.expect(size)
		defer l.expect(-size)
	}
	parts, err := raw.Read(size)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		err = grpcstatus.Errorf(grpccodes.Internal, "the %s request is shorter than its declared %d bytes", c.method.name, size)
	}
	if err == nil && size > streamWindow {
		c.charge(size, 0)
	}
	return parts, err
}

// decode decodes a request once there is memory for its elements, which can take a hundred times their encoding.
func (c *serverCall) decode(data []byte, into proto.Message) error {
	n := countElements(data, into.ProtoReflect().Descriptor())
	if n > elementsMax {
		return grpcstatus.Errorf(grpccodes.ResourceExhausted, "the %s request has more than %d nested messages, list "+
			"items and properties; split it into smaller requests", c.method.name, elementsMax)
	}
	cost, decoded := n*elementBytes, 0
	if n > elementsFree {
		if err := c.link.s.memory.decoded.acquire(c.ctx, cost); err != nil {
			return err
		}
		decoded = cost
	}
	if len(data) <= streamWindow { // read has charged a larger one
		cost += len(data)
	}
	c.charge(cost, decoded)
	if err := proto.Unmarshal(data, into); err != nil {
		return grpcstatus.Errorf(grpccodes.Internal, "invalid %s request: %v", c.method.name, err)
	}
	return nil
}

// charge counts n bytes in the node's budget, and takes over a part of memory.decoded, until release.
func (c *serverCall) charge(n, decoded int) {
	c.mu.Lock()
	if c.method.unary || n > streamWindow {
		c.owed += n
		c.link.owe(n)
	} else {
		c.kept += n
		c.link.s.o.Budget.Account().Add(memory.Connections, n)
	}
	c.decoded += decoded
	closed := c.closed
	c.mu.Unlock()
	if closed {
		c.release()
	}
}

// release returns the memory of the last request.
func (c *serverCall) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.link.s
	if c.owed > 0 {
		c.link.owe(-c.owed)
	}
	if c.kept > 0 {
		s.o.Budget.Account().Add(memory.Connections, -c.kept)
	}
	if c.decoded > 0 {
		s.memory.decoded.release(c.decoded)
	}
	c.owed, c.kept, c.decoded = 0, 0, 0
}

// close is called when the handler has returned.
func (c *serverCall) close() {
	c.keepResponse(-int(c.response.Load()))
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.release()
}
