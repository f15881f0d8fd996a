package amqp10

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/front/fronttest/leaks"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10/management"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
)

func TestMain(m *testing.M) { leaks.Main(m) }

const testTimeout = 30 * time.Second

var discard = slog.New(slog.DiscardHandler)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// server is the front end on an in-memory broker.
type server struct {
	t      *testing.T
	core   *fronttest.Broker
	broker *model.Broker
	addr   string
}

func newServer(t *testing.T, o model.Options) *server {
	return serve(t, fronttest.New(fronttest.RealTime()), o, socket.Options{})
}

func serve(t *testing.T, b *fronttest.Broker, o model.Options, listen socket.Options) *server {
	o.Log, listen.Log, listen.Name = discard, discard, "amqp"
	s := &server{t: t, core: b, broker: model.NewBroker(b, o)}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	listen.Open = func(w socket.Wire) socket.Conn { return Open(s.broker, w) }
	listener := socket.Serve(l, listen)
	s.addr = listener.Addr().String()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		if err := listener.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		b.Close()
	})
	return s
}

func (s *server) eventually(what string, condition func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(testTimeout); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// peer is a client that sends and expects single frames, on channel 0 unless it sets another.
type peer struct {
	t       *testing.T
	conn    net.Conn
	in      *bufio.Reader
	channel uint16

	window         uint32 // announced with each flow
	sent, received uint32 // transfer frames
	deliveries     uint32
	skipFlows      bool // next omits the flows that grant credit to senders, and those of the session
	paired         bool // the management links are attached
}

func (s *server) dial() *peer {
	conn, err := net.Dial("tcp", s.addr)
	must(s.t, err)
	return newPeer(s.t, conn)
}

func newPeer(t *testing.T, conn net.Conn) *peer {
	t.Cleanup(func() { conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(2*testTimeout)))
	return &peer{t: t, conn: conn, in: bufio.NewReader(conn), window: 1 << 20, skipFlows: true}
}

// connect returns a peer with a session.
func (s *server) connect() *peer { return s.dial().open("guest", "guest", wire.Open{}).begin() }

func plain(user, password string) *wire.SASLInit {
	return &wire.SASLInit{Mechanism: "PLAIN", Response: []byte("\x00" + user + "\x00" + password)}
}

// handshake returns everything that a client sends up to its open.
func handshake(init *wire.SASLInit, open wire.Open) []byte {
	if open.MaxFrameSize == 0 {
		open.MaxFrameSize = math.MaxUint32
	}
	open.ChannelMax = math.MaxUint16
	b := wire.AppendFrame([]byte(wire.SASLHeader), wire.FrameSASL, 0, init)
	return wire.AppendFrame(append(b, wire.AMQPHeader...), wire.FrameAMQP, 0, &open)
}

// login sends the whole handshake at once, and returns the SASL outcome.
func (p *peer) login(init *wire.SASLInit, open wire.Open) wire.SASLCode {
	p.t.Helper()
	p.write(handshake(init, open))
	p.expectHeader(wire.SASLHeader)
	if offered := expect[*wire.SASLMechanisms](p).Mechanisms; offered[0] != "PLAIN" {
		p.t.Fatalf("got mechanisms %q, but Qpid Proton needs PLAIN before AMQPLAIN", offered)
	}
	code := expect[*wire.SASLOutcome](p).Code
	if code == wire.SASLOK {
		p.expectHeader(wire.AMQPHeader)
		expect[*wire.Open](p)
	}
	return code
}

func (p *peer) open(user, password string, open wire.Open) *peer {
	p.t.Helper()
	if code := p.login(plain(user, password), open); code != wire.SASLOK {
		p.t.Fatalf("SASL outcome %d", code)
	}
	return p
}

func (p *peer) begin() *peer {
	p.t.Helper()
	p.sent, p.received, p.paired = 0, 0, false
	p.send(&wire.Begin{IncomingWindow: p.window, OutgoingWindow: math.MaxUint32, HandleMax: math.MaxUint32})
	expect[*wire.Begin](p)
	return p
}

func (p *peer) write(b []byte) {
	p.t.Helper()
	_, err := p.conn.Write(b)
	must(p.t, err)
}

func (p *peer) send(frames ...wire.Performative) {
	p.t.Helper()
	var b []byte
	for _, f := range frames {
		b = wire.AppendFrame(b, wire.FrameAMQP, p.channel, f)
	}
	p.write(b)
}

func (p *peer) expectHeader(want string) {
	p.t.Helper()
	got := make([]byte, wire.HeaderSize)
	if _, err := io.ReadFull(p.in, got); err != nil || string(got) != want {
		p.t.Fatalf("protocol header %q, %v; want %q", got, err, want)
	}
}

func (p *peer) expectEOF() {
	p.t.Helper()
	if b, err := p.in.Peek(1); err == nil {
		p.t.Fatalf("received %x, want the end of the connection", b)
	}
}

// transfer is a received transfer.
type transfer struct {
	wire.Transfer
	payload []byte
	size    int // of the frame
}

// read returns the next frame, or nil for a heartbeat.
func (p *peer) read() wire.Performative {
	p.t.Helper()
	header, err := p.in.Peek(4)
	must(p.t, err)
	b := make([]byte, binary.BigEndian.Uint32(header))
	_, err = io.ReadFull(p.in, b)
	must(p.t, err)
	f, _, _ := wire.Cut(b, len(b))
	if len(f.Body) == 0 {
		return nil
	}
	fields, payload, _ := f.Performative()
	frame := map[encoding.Descriptor]wire.Performative{
		encoding.Open: &wire.Open{}, encoding.Begin: &wire.Begin{}, encoding.Attach: &wire.Attach{},
		encoding.Flow: &wire.Flow{}, encoding.Transfer: &transfer{payload: payload, size: len(b)},
		encoding.Disposition: &wire.Disposition{}, encoding.Detach: &wire.Detach{}, encoding.End: &wire.End{},
		encoding.Close: &wire.Close{}, encoding.SASLMechanisms: &wire.SASLMechanisms{},
		encoding.SASLOutcome: &wire.SASLOutcome{},
	}[fields.Descriptor()]
	if err := frame.Parse(fields); err != nil {
		p.t.Fatal(err)
	}
	if fields.Descriptor() == encoding.Transfer {
		p.received++
	}
	return frame
}

func (p *peer) next() wire.Performative {
	p.t.Helper()
	for {
		frame := p.read()
		if f, isFlow := frame.(*wire.Flow); frame != nil && !(isFlow && p.skipFlows && !f.Available.Set && f.Properties.IsNull()) {
			return frame
		}
	}
}

func expect[T wire.Performative](p *peer) T {
	p.t.Helper()
	frame := p.next()
	got, ok := frame.(T)
	if !ok {
		p.t.Fatalf("received %T %+v, want %T", frame, frame, got)
	}
	return got
}

func (p *peer) checkError(got *wire.Error, condition wire.Condition, text string) {
	p.t.Helper()
	if got == nil || got.Condition != condition || !strings.Contains(got.Description, text) {
		p.t.Fatalf("error %v, want %s with %q", got, condition, text)
	}
}

func senderTo(handle uint32, address string) *wire.Attach {
	return &wire.Attach{Name: fmt.Sprint(handle), Handle: handle, SenderSettleMode: wire.Mixed,
		Target: &wire.Terminus{Address: []byte(address)}, InitialDeliveryCount: wire.Some(0)}
}

func receiverFrom(handle uint32, address string) *wire.Attach {
	return &wire.Attach{Name: fmt.Sprint(handle), Handle: handle, Role: wire.Receiver,
		Source: &wire.Terminus{Address: []byte(address)}}
}

func (p *peer) attach(a *wire.Attach) *wire.Attach {
	p.t.Helper()
	p.send(a)
	reply := expect[*wire.Attach](p)
	if a.Role == wire.Sender && reply.Target == nil || a.Role == wire.Receiver && reply.Source == nil {
		p.t.Fatalf("link was refused: %v", expect[*wire.Detach](p).Error)
	}
	return reply
}

// flow returns a flow for the session.
func (p *peer) flow() *wire.Flow {
	return &wire.Flow{NextIncomingID: wire.Some(p.received), IncomingWindow: p.window, NextOutgoingID: p.sent,
		OutgoingWindow: math.MaxUint32}
}

// credit returns a flow that allows deliveries up to the delivery count seen+n.
func (p *peer) credit(handle, seen, n uint32) *wire.Flow {
	f := p.flow()
	f.Handle, f.DeliveryCount, f.LinkCredit = wire.Some(handle), wire.Some(seen), wire.Some(n)
	return f
}

func draining(f *wire.Flow) *wire.Flow { f.Drain = true; return f }

func echoing(f *wire.Flow) *wire.Flow { f.Echo = true; return f }

func data(body string) []byte {
	return encoding.AppendBinary(encoding.AppendDescriptor(nil, encoding.SectionData), body)
}

func appendTransfer(b []byte, channel uint16, t wire.Transfer, payload []byte) []byte {
	b, start := wire.BeginFrame(b, wire.FrameAMQP, channel)
	b = append(t.Append(b), payload...)
	wire.SetFrameSize(b, start, 0)
	return b
}

// transferFrame returns the frame for t, which continues the previous delivery unless it has a tag.
func (p *peer) transferFrame(t wire.Transfer, payload []byte) []byte {
	if p.sent++; t.Tag != nil {
		t.DeliveryID = wire.Some(p.deliveries)
		p.deliveries++
	}
	return appendTransfer(nil, p.channel, t, payload)
}

var tag = []byte("tag")

// publish sends messages one at a time, and expects each to be accepted.
func (p *peer) publish(handle uint32, bodies ...string) {
	p.t.Helper()
	for _, body := range bodies {
		p.write(p.transferFrame(wire.Transfer{Handle: handle, Tag: tag}, data(body)))
		if d := expect[*wire.Disposition](p); d.State.Kind != encoding.Accepted {
			p.t.Fatalf("outcome %+v, want accepted", d.State)
		}
	}
}

// received is a complete message.
type received struct {
	id     uint32
	header encoding.Header
	encoding.Sections
}

func (p *peer) receive() (m received) {
	p.t.Helper()
	var payload []byte
	for more := true; more; {
		t := expect[*transfer](p)
		m.id, more, payload = t.DeliveryID.Value, t.More, append(payload, t.payload...)
	}
	must(p.t, m.Split(payload))
	m.header, _ = encoding.ParseHeader(m.Header)
	return m
}

func (p *peer) expectBodies(bodies ...string) (last received) {
	p.t.Helper()
	for _, want := range bodies {
		if last = p.receive(); string(last.Data) != want {
			p.t.Fatalf("received %.40q, want %.40q", last.Data, want)
		}
	}
	return last
}

func (p *peer) expectFlow(deliveryCount, credit, available uint32) *wire.Flow {
	p.t.Helper()
	f := expect[*wire.Flow](p)
	if f.DeliveryCount.Value != deliveryCount || f.LinkCredit.Value != credit || f.Available.Value != available {
		p.t.Fatalf("flow %+v, want delivery count %d, credit %d, available %d", f, deliveryCount, credit, available)
	}
	return f
}

func outcome(kind encoding.Descriptor, first, last uint32) *wire.Disposition {
	return &wire.Disposition{Role: wire.Receiver, First: first, Last: last, Settled: true, State: wire.State{Kind: kind}}
}

const requestHandle, responseHandle = 200, 201

func managementLinks() (requests, responses *wire.Attach) {
	requests, responses = senderTo(requestHandle, management.Address), receiverFrom(responseHandle, management.Address)
	requests.Name, requests.Properties = "pair", wire.Fields("paired", true)
	responses.Name, responses.Properties = "pair", requests.Properties
	return requests, responses
}

func managementRequest(method, path string, body any) []byte {
	b, _ := encoding.AppendAny(encoding.AppendDescriptor(nil, encoding.SectionProperties), []any{"id", nil, path, method, "$me"})
	b, _ = encoding.AppendAny(encoding.AppendDescriptor(b, encoding.SectionValue), body)
	return b
}

func (p *peer) sendRequest(method, path string, body any) {
	p.t.Helper()
	if !p.paired {
		requests, responses := managementLinks()
		p.attach(requests)
		p.attach(responses)
		p.send(p.credit(responseHandle, 0, 1<<20))
		p.paired = true
	}
	p.write(p.transferFrame(wire.Transfer{Handle: requestHandle, Tag: tag, Settled: true}, managementRequest(method, path, body)))
}

// request sends a management request, expects success, and returns the response's body.
func (p *peer) request(method, path string, body any) encoding.Value {
	p.t.Helper()
	p.sendRequest(method, path, body)
	m := p.receive()
	if status, _ := m.Property(encoding.Subject).Text(); status[0] != '2' {
		p.t.Fatalf("%s %s: status %s: %q", method, path, status, m.Body)
	}
	return encoding.Section(m.Body).Value()
}

// declare creates a queue of the given type on another connection, and publishes messages to it.
func (s *server) declare(name, kind string, bodies ...string) (publisher *peer) {
	s.t.Helper()
	p := s.connect()
	p.request("PUT", "/queues/"+name, map[string]any{"arguments": map[string]any{"x-queue-type": kind}})
	p.attach(senderTo(0, "/queues/"+name))
	p.publish(0, bodies...)
	return p
}

func (p *peer) ready(queue string) int64 {
	p.t.Helper()
	v, _ := p.request("GET", "/queues/"+queue, nil).Get("message_count")
	n, _ := v.Int()
	return n
}
