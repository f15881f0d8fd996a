package amqp10

import (
	"bytes"
	"net"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
)

// driver is a socket.Wire without a socket, on a broker whose clock moves only with advance.
type driver struct {
	sync.Mutex
	core   *fronttest.Broker
	broker *model.Broker
	conn   *conn
	info   socket.Info

	out            socket.Output
	tickAt         core.Time
	owed, gathered int
	ended, closed  bool
	refusal        events.Refusal // the last one
}

func newDriver(t testing.TB, o model.Options) *driver {
	addr := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	d := &driver{core: fronttest.New(), info: socket.Info{ID: 1, Local: addr, Remote: addr}}
	o.Log, o.Clock = discard, d.core.Now
	d.broker = model.NewBroker(d.core, o)
	d.core.Idle()
	d.conn = Open(d.broker, d).(*conn)
	t.Cleanup(func() {
		d.close()
		d.core.Close()
	})
	return d
}

func (d *driver) Out() *socket.Output { return &d.out }
func (d *driver) Wake()               {}
func (d *driver) TickAt(t core.Time)  { d.tickAt = model.Earlier(d.tickAt, t) }
func (d *driver) Owe(n int)           { d.owed += n }
func (d *driver) Gathered(n, _ int)   { d.gathered = n }
func (d *driver) Hold(bool)           {}
func (d *driver) Ready()              {}
func (d *driver) End(error)           { d.ended = true }
func (d *driver) Now() core.Now       { return d.core.Now() }

func (d *driver) Info() socket.Info        { return d.info }
func (d *driver) Refused(r events.Refusal) { d.refusal = r }

// do calls fn with the lock held unless the connection has ended, and then runs everything that is due.
func (d *driver) do(fn func(now core.Now)) {
	for fn != nil {
		d.Lock()
		if !d.ended {
			fn(d.Now())
		}
		d.Unlock()
		d.core.Idle()
		d.Lock()
		if fn = nil; d.tickAt != 0 && d.tickAt <= d.Now().Mono && !d.ended {
			fn = func(now core.Now) {
				d.tickAt = 0
				d.TickAt(d.conn.Tick(now))
			}
		}
		d.Unlock()
	}
}

func (d *driver) feed(b []byte) { d.do(func(now core.Now) { _ = d.conn.Feed(now, b) }) }

func (d *driver) advance(by core.Time) {
	d.core.Advance(time.Duration(by))
	d.do(func(core.Now) {})
}

// output returns what the connection has written since the last call.
func (d *driver) output() string {
	d.Lock()
	parts, _ := d.out.Take(nil, nil)
	d.Unlock()
	d.do(d.conn.Drained)
	return string(bytes.Join(parts, nil))
}

func (d *driver) close() {
	d.Lock()
	if !d.closed {
		d.ended, d.closed = true, true
		d.conn.Closed(d.Now(), nil)
	}
	d.Unlock()
	d.core.Idle()
}

// conversations returns the frames of valid and invalid conversations, which follow the greeting.
func conversations() [][]byte {
	transfer := func(handle, id uint32, more bool, payload []byte) []byte {
		return appendTransfer(nil, 0, wire.Transfer{Handle: handle, DeliveryID: wire.Some(id), Tag: tag, More: more}, payload)
	}
	credit := func(handle uint32) *wire.Flow {
		return &wire.Flow{IncomingWindow: 5, Handle: wire.Some(handle), LinkCredit: wire.Some(3)}
	}
	requests, responses := managementLinks()
	dynamic, browser := receiverFrom(2, ""), receiverFrom(3, "q")
	dynamic.Source = &wire.Terminus{Dynamic: true, Capabilities: []string{temporaryQueue}}
	browser.Source.DistributionMode = "copy"
	modified := outcome(encoding.Modified, 0, 5)
	modified.State.Annotations = wire.Fields("x-a", 1)
	traffic := bytes.Join([][]byte{
		frames(senderTo(0, "q"), fromFirst(receiverFrom(1, "/queues/q")), dynamic, credit(1)),
		transfer(0, 1, true, data("a")), transfer(0, 1, false, nil), transfer(0, 2, false, data("b")),
		frames(browser, draining(credit(3)), echoing(credit(1)), modified, draining(credit(1)), outcome(encoding.Accepted, 0, 9)),
	}, nil)
	all := [][]byte{
		append(bytes.Clone(traffic), frames(&wire.Detach{Handle: 2}, &wire.End{}, &wire.Begin{}, &wire.Close{})...),
		append(frames(senderTo(0, "/topic/a"), receiverFrom(1, "/topic/b")), transfer(0, 0, false, data("a"))...),
	}
	for _, kind := range []string{"quorum", "stream"} {
		declare := managementRequest("PUT", "/queues/q", map[string]any{"arguments": map[string]any{"x-queue-type": kind}})
		all = append(all, bytes.Join([][]byte{frames(requests, responses, credit(responseHandle)),
			transfer(requestHandle, 0, false, declare), traffic,
			transfer(requestHandle, 3, false, managementRequest("DELETE", "/queues/q", nil))}, nil))
	}
	return all
}

// FuzzConnection feeds a connection in pieces. Its output must consist of frames, and it must leave nothing behind.
func FuzzConnection(f *testing.F) {
	for _, conversation := range conversations() {
		f.Add(conversation, uint8(0), true)
		f.Add(conversation, uint8(20), true)
		f.Add(append(greeting(5), conversation...), uint8(7), false)
	}
	f.Fuzz(func(t *testing.T, input []byte, piece uint8, greeted bool) {
		d := newDriver(t, model.Options{})
		if greeted {
			d.feed(greeting(5))
			d.output()
		}
		var output []byte
		for len(input) > 0 {
			n := len(input)
			if piece > 0 {
				n = min(n, int(piece))
			}
			d.feed(input[:n])
			input, output = input[n:], append(output, d.output()...)
		}
		d.advance(closeTimeout)
		for output = append(output, d.output()...); greeted && len(output) > 0; {
			_, size, err := wire.Cut(output, len(output))
			if err != nil || size > len(output) {
				t.Fatalf("output is not a frame: %x", output)
			}
			output = output[size:]
		}
		d.close()
		if c := d.conn; c.partialBytes != 0 || c.held.bytes != 0 || c.attachBytes != 0 || d.owed != 0 {
			t.Errorf("left %d partial, %d held, %d attach and %d owed bytes", c.partialBytes, c.held.bytes, c.attachBytes, d.owed)
		}
	})
}
