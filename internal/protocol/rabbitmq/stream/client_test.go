package stream

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/coordinator"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

const patience = 30 * time.Second

// gate admits guest, and tokens of the form eyJh.USER.LIFETIME. It refuses what is in denied.
type gate struct {
	acl.Guest
	denied   sync.Map // of auth.Op values and names
	revision atomic.Uint64
	changed  func()

	delegated atomic.Pointer[auth.Principal] // see delegate
}

func (g *gate) OnChange(fn func()) { g.changed = fn }
func (g *gate) Revision() uint64   { return g.revision.Load() }

func (g *gate) deny(op auth.Op) {
	g.denied.Store(op, true)
	g.revision.Add(1)
	g.changed()
}

func (g *gate) Check(_ auth.Principal, needs ...auth.Need) error {
	if p := g.delegated.Load(); p != nil {
		return new(auth.Snapshot).Check(*p, needs...)
	}
	for _, n := range needs {
		_, operation := g.denied.Load(n.Op)
		if _, name := g.denied.Load(n.Resource.Name); operation || name {
			return core.Fail("check", core.Denied, "denied by the test")
		}
	}
	return nil
}

func (g *gate) LoginToken(_ context.Context, token string, _ socket.Info) (auth.Principal, error) {
	parts := strings.Split(token, ".")
	lifetime, err := time.ParseDuration(parts[2])
	return auth.Principal{User: parts[1], Token: &oauth.Token{Name: parts[1], Expires: time.Now().Add(lifetime)}}, err
}

// node is a Server on an in-memory broker.
type node struct {
	paused sync.RWMutex // locked to stop the coordinator

	t        testing.TB
	core     *fronttest.Broker
	gate     *gate
	server   *Server
	listener *socket.Server
	budget   *socket.Budget
	events   *events.Events
}

// pausableCore blocks its callers while a lock is held.
type pausableCore struct {
	front.Core
	paused *sync.RWMutex
}

func (c pausableCore) Cluster() front.Cluster {
	c.paused.RLock()
	defer c.paused.RUnlock()
	return c.Core.Cluster()
}

func newNode(t testing.TB, options ...fronttest.Option) *node {
	n := &node{t: t, core: fronttest.New(append(options, fronttest.RealTime())...), gate: &gate{},
		budget: socket.NewBudget(64 << 20)}
	log := slog.New(slog.DiscardHandler)
	groups := coordinator.New(pausableCore{n.core, &n.paused}, log)
	n.server = NewServer(model.NewBroker(n.core, model.Options{Gate: n.gate, Log: log}),
		Options{Coordinator: groups, Budget: n.budget})
	t.Cleanup(func() {
		groups.Close()
		n.core.Close()
	})
	return n
}

// startNode returns a node that listens. When the test ends, all memory must have been returned to the budget.
func startNode(t testing.TB, options ...fronttest.Option) *node {
	t.Helper()
	return newNode(t, options...).listen(nil)
}

// listen starts the node's listener. work is optional.
func (n *node) listen(work front.Work) *node {
	t := n.t
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := n.server.ListenerOptions()
	o.Budget, o.Log, o.Handshake, o.Work = n.budget, slog.New(slog.DiscardHandler), patience, work
	n.events = events.NewEvents(nil)
	o.Events = n.events
	n.listener = socket.Serve(l, o)
	t.Cleanup(func() {
		n.listener.Shutdown(context.Background())
		n.eventually("all memory is released", func() bool { return n.budget.Used() == 0 && n.server.unconfirmed.Load() == 0 })
	})
	return n
}

func (n *node) eventually(what string, holds func() bool) {
	n.t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// stall blocks the event loop until resume is called.
func (n *node) stall() (resume func()) {
	stalled, release := make(chan struct{}), make(chan struct{})
	n.core.Cluster().Sync(func(error) {
		close(stalled)
		<-release
	})
	<-stalled
	resume = sync.OnceFunc(func() { close(release) })
	n.t.Cleanup(resume)
	return resume
}

// client speaks the protocol frame by frame, so that tests see their exact order.
type client struct {
	t      testing.TB
	socket net.Conn
}

func (n *node) dial() *client {
	n.t.Helper()
	socket, err := net.Dial("tcp", n.listener.Addr().String())
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { socket.Close() })
	return &client{n.t, socket}
}

// connect returns an open connection of guest, and creates the given streams.
func (n *node) connect(streams ...string) *client {
	n.t.Helper()
	c := n.dial()
	c.login("guest", 0, 0)
	c.call(wire.OK, command(wire.Open).Text("/"))
	for _, name := range streams {
		c.call(wire.OK, command(wire.Create).Text(name).Count(0))
	}
	return c
}

func (c *client) login(password string, frameMax, heartbeat uint32) {
	c.t.Helper()
	c.call(wire.OK, plainLogin("guest", password))
	c.expect(wire.Tune)
	c.send(wire.Begin(nil, wire.Tune).Uint32(frameMax).Uint32(heartbeat))
}

const correlation = 77

func command(key wire.Key) wire.Writer { return wire.Begin(nil, key).Uint32(correlation) }

func plainLogin(user, password string) wire.Writer {
	return command(wire.SaslAuthenticate).Text("PLAIN").Bytes([]byte("\x00" + user + "\x00" + password))
}

func declarePublisher(id uint8, reference, stream string) wire.Writer {
	return command(wire.DeclarePublisher).Uint8(id).Text(reference).Text(stream)
}

// publish returns a Publish frame whose messages have consecutive IDs.
func publish(publisher uint8, firstID uint64, messages ...string) wire.Writer {
	w := wire.Begin(nil, wire.Publish).Uint8(publisher).Count(len(messages))
	for i, m := range messages {
		w = w.Uint64(firstID + uint64(i)).Bytes([]byte(m))
	}
	return w
}

var (
	first = wire.OffsetSpec{Type: wire.OffsetFirst}
	next  = wire.OffsetSpec{Type: wire.OffsetNext}
)

func at(offset uint64) wire.OffsetSpec {
	return wire.OffsetSpec{Type: wire.OffsetAbsolute, Value: offset}
}

func withSpec(w wire.Writer, spec wire.OffsetSpec) wire.Writer {
	if w = w.Uint16(uint16(spec.Type)); spec.Type >= wire.OffsetAbsolute {
		w = w.Uint64(spec.Value)
	}
	return w
}

func properties(pairs ...string) (ps wire.Properties) {
	for i := 0; i < len(pairs); i += 2 {
		ps = append(ps, wire.Property{Key: pairs[i], Value: pairs[i+1]})
	}
	return ps
}

func subscribe(id uint8, stream string, spec wire.OffsetSpec, credit uint16, pairs ...string) wire.Writer {
	return withSpec(command(wire.Subscribe).Uint8(id).Text(stream), spec).Uint16(credit).Properties(properties(pairs...))
}

func credit(id uint8, chunks uint16) wire.Writer {
	return wire.Begin(nil, wire.Credit).Uint8(id).Uint16(chunks)
}

// send writes frames at once.
func (c *client) send(frames ...wire.Writer) {
	c.t.Helper()
	var b []byte
	for _, w := range frames {
		b = append(b, w.End()...)
	}
	c.write(b)
}

func (c *client) write(b []byte) {
	c.t.Helper()
	c.socket.SetWriteDeadline(time.Now().Add(patience))
	if _, err := c.socket.Write(b); err != nil {
		c.t.Fatal(err)
	}
}

// frame is a frame from the broker.
type frame struct {
	wire.Reader
	key     wire.Key
	version uint16
}

func (c *client) read() (*frame, error) {
	c.socket.SetReadDeadline(time.Now().Add(patience))
	var size [wire.SizeBytes]byte
	if _, err := io.ReadFull(c.socket, size[:]); err != nil {
		return nil, err
	}
	f := &frame{Reader: wire.Reader{B: make([]byte, binary.BigEndian.Uint32(size[:]))}}
	_, err := io.ReadFull(c.socket, f.B)
	f.key, f.version = wire.Key(f.Uint16()), f.Uint16()
	return f, err
}

// expect returns the next frame, which must have the given key.
func (c *client) expect(key wire.Key) *frame {
	c.t.Helper()
	f, err := c.read()
	if err != nil {
		c.t.Fatalf("waiting for %s: %v", key, err)
	}
	if f.key != key {
		c.t.Fatalf("got %s %q, want %s", f.key, f.B[:min(len(f.B), 200)], key)
	}
	return f
}

// result returns the fields of a response with the given code.
func (c *client) result(key wire.Key, want wire.Code) *frame {
	c.t.Helper()
	f := c.expect(key | wire.Response)
	if id, code := f.Uint32(), wire.Code(f.Uint16()); id != correlation || code != want {
		c.t.Fatalf("%s: got code %d with correlation ID %d, want code %d", key, code, id, want)
	}
	return f
}

// call sends a request, and returns the fields of its response.
func (c *client) call(want wire.Code, request wire.Writer) *frame {
	c.t.Helper()
	c.send(request)
	return c.result(wire.Key(binary.BigEndian.Uint16(request.End()[wire.SizeBytes:])), want)
}

// expectClose requires a Close with the given code, responds, and waits for the end of the connection.
func (c *client) expectClose(want wire.Code) (reason string) {
	c.t.Helper()
	f := c.expect(wire.Close)
	id, code, reason := f.Uint32(), wire.Code(f.Uint16()), f.Text()
	if code != want {
		c.t.Fatalf("closed with code %d (%s), want %d", code, reason, want)
	}
	c.socket.Write(wire.Begin(nil, wire.Close|wire.Response).Uint32(id).Code(wire.OK).End()) // it may be closed already
	c.expectEnd()
	return reason
}

func (c *client) expectEnd() {
	c.t.Helper()
	var timeout net.Error
	if f, err := c.read(); err == nil || errors.As(err, &timeout) && timeout.Timeout() {
		c.t.Fatalf("got %v (%v), want the end of the connection", f, err)
	}
}

// expectConfirms requires confirmations of n consecutive IDs.
func (c *client) expectConfirms(firstID uint64, n int) {
	c.t.Helper()
	for id := firstID; id < firstID+uint64(n); {
		f := c.expect(wire.PublishConfirm)
		f.Uint8()
		for range f.Uint32() {
			if got := f.Uint64(); got != id {
				c.t.Fatalf("ID %d was confirmed, want %d", got, id)
			}
			id++
		}
	}
}

// expectError requires a PublishError for one ID.
func (c *client) expectError(id uint64, code wire.Code) {
	c.t.Helper()
	f := c.expect(wire.PublishError)
	f.Uint8()
	equal(c.t, "publish error", []any{f.Uint32(), f.Uint64(), wire.Code(f.Uint16())}, []any{uint32(1), id, code})
}

// store publishes messages as one batch.
func (c *client) store(stream string, messages ...string) {
	c.t.Helper()
	c.call(wire.OK, declarePublisher(255, "", stream))
	c.send(publish(255, 0, messages...))
	c.expectConfirms(0, len(messages))
	c.call(wire.OK, command(wire.DeletePublisher).Uint8(255))
}

// delivery is a decoded chunk.
type delivery struct {
	wire.Chunk
	messages []string
	size     int
}

func (c *client) expectChunk() (d delivery) {
	c.t.Helper()
	f := c.expect(wire.Deliver)
	d.size, d.Version = len(f.B)+4, f.version
	if d.Subscription = f.Uint8(); f.version == 2 {
		d.Committed = f.Uint64()
	}
	magic, entries, records := f.Uint16(), f.Uint16(), f.Uint32()
	d.Timestamp, d.Epoch, d.First = int64(f.Uint64()), f.Uint64(), f.Uint64()
	crc, length, trailer := f.Uint32(), f.Uint32(), f.Uint64()
	if magic != 0x5000 || uint32(entries) != records || crc != crc32.ChecksumIEEE(f.B) || int(length) != len(f.B) || trailer != 0 {
		c.t.Fatalf("invalid header of the chunk at offset %d", d.First)
	}
	for range entries {
		d.messages = append(d.messages, string(f.Bytes()))
	}
	if f.Failed || len(f.B) > 0 || entries == 0 {
		c.t.Fatalf("invalid entries in the chunk at offset %d", d.First)
	}
	return d
}

// receive returns the next n messages, which must have consecutive offsets.
func (c *client) receive(offset uint64, n int) (messages []string) {
	c.t.Helper()
	for len(messages) < n {
		d := c.expectChunk()
		equal(c.t, "offset", d.First, offset+uint64(len(messages)))
		messages = append(messages, d.messages...)
	}
	return messages
}

func equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %.300s, want %.300s", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

// numbered returns n different messages of the given size.
func numbered(n, size int) (messages []string) {
	for i := range n {
		messages = append(messages, fmt.Sprintf("%0*d", size, i))
	}
	return messages
}
