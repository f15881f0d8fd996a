package amqp10

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
)

func nested(depth int) (v any) {
	for range depth {
		v = []any{v}
	}
	return v
}

func TestViolationsEndOnlyTheOffender(t *testing.T) {
	s := newServer(t, model.Options{SessionMax: 2, LinkMax: 202, MessageMax: 1 << 20})
	bystander := s.declare("q", "classic")
	chunk := make([]byte, 120<<10)
	deep := encoding.AppendDescriptor(nil, encoding.SectionApplicationProperties)
	deep = encoding.AppendValue(deep, wire.Fields("key", nested(1000)))
	const link, session, connection = "link", "session", "connection"
	for _, c := range []struct {
		name      string
		violate   func(p *peer)
		ends      string
		condition wire.Condition
		text      string
	}{
		{"oversized frame", func(p *peer) { p.write(append(binary.BigEndian.AppendUint32(nil, 1<<31), 2, 0, 0, 0)) },
			connection, wire.FramingError, "> maximum frame size (131072 bytes)"},
		{"too many sessions", func(p *peer) { p.channel = 2; p.send(&wire.Begin{}) },
			connection, wire.FramingError, "exceeds maximum channel number (1)"},
		{"second begin", func(p *peer) { p.send(&wire.Begin{}) }, connection, wire.IllegalState, "already has a session"},
		{"second open", func(p *peer) { p.send(&wire.Open{}) }, connection, wire.IllegalState, "unexpected performative"},
		{"nested link properties", func(p *peer) {
			p.send(&wire.Attach{Handle: 1, Properties: wire.Fields("key", nested(1000))})
		}, connection, wire.DecodeError, "nested more than 32 levels"},
		{"too many links", func(p *peer) { p.send(senderTo(202, "/queues/q")) },
			session, wire.FramingError, "exceeds maximum link handle value (201)"},
		{"handle in use", func(p *peer) { p.send(senderTo(0, "/queues/q")) }, session, wire.HandleInUse, "handle 0"},
		{"endless delivery", func(p *peer) {
			p.write(p.transferFrame(wire.Transfer{Tag: tag, More: true}, chunk))
			for range 9 {
				p.write(p.transferFrame(wire.Transfer{More: true}, chunk))
			}
		}, session, wire.MessageSizeExceeded, "> maximum message size (1048576 bytes)"},
		{"nested message", func(p *peer) { p.write(p.transferFrame(wire.Transfer{Tag: tag}, append(deep, data("x")...))) },
			link, wire.DecodeError, "nested more than 32 levels"},
		{"no delivery ID", func(p *peer) { p.write(p.transferFrame(wire.Transfer{}, data("x"))) },
			link, wire.InvalidField, "must have a delivery-id"},
	} {
		t.Log(c.name)
		p := s.connect()
		p.attach(senderTo(0, "/queues/q"))
		c.violate(p)
		switch c.ends {
		case connection:
			p.checkError(expect[*wire.Close](p).Error, c.condition, c.text)
		case session:
			p.checkError(expect[*wire.End](p).Error, c.condition, c.text)
			p.send(&wire.End{})
			p.begin()
		case link:
			p.checkError(expect[*wire.Detach](p).Error, c.condition, c.text)
			p.write(p.transferFrame(wire.Transfer{Tag: tag}, data("in flight")))
			p.send(&wire.Detach{Handle: 0, Closed: true})
			p.attach(senderTo(0, "/queues/q"))
		}
		p.conn.Close()
	}
	if bystander.publish(0, "still served"); bystander.ready("q") != 1 {
		t.Error("an invalid message was stored")
	}
}

// greeting returns the bytes that open a connection and a session with the given window.
func greeting(window uint32) []byte {
	return wire.AppendFrame(handshake(plain("guest", "guest"), wire.Open{}), wire.FrameAMQP, 0,
		&wire.Begin{IncomingWindow: window, HandleMax: 255})
}

func frames(all ...wire.Performative) (b []byte) {
	for _, f := range all {
		b = wire.AppendFrame(b, wire.FrameAMQP, 0, f)
	}
	return b
}

func TestIncompleteMessagesAreCountedAndLimited(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed(greeting(100))
	chunk := make([]byte, 120<<10)
	for handle := range uint32(5) {
		d.feed(frames(senderTo(handle, "/exchanges/amq.fanout")))
		frame := appendTransfer(nil, 0, wire.Transfer{Handle: handle, DeliveryID: wire.Some(handle), More: true}, chunk)
		for range 130 {
			d.feed(frame)
		}
		if want := int(handle+1) * 130 * len(chunk); handle < 4 && d.gathered != want {
			t.Fatalf("the budget knows of %d bytes, want %d", d.gathered, want)
		}
	}
	if out := d.output(); !strings.Contains(out, "partially received messages exceed") || d.gathered != 0 {
		t.Errorf("output %q, and %d bytes are kept", out[len(out)-100:], d.gathered)
	}
}

func TestLargeLinksAreLimited(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed(greeting(100))
	a := senderTo(0, "/exchanges/amq.fanout")
	a.Name = strings.Repeat("x", 100<<10)
	for ; !strings.Contains(d.output(), string(wire.ResourceLimitExceeded)); a.Handle++ {
		if int(a.Handle) > attachBytesMax/len(a.Name)+2 {
			t.Fatalf("%d links were attached", a.Handle)
		}
		d.feed(frames(a))
	}
	if d.feed(frames(&wire.Detach{Handle: 0}, a)); strings.Contains(d.output(), string(wire.ResourceLimitExceeded)) {
		t.Error("a link was refused after another was detached")
	}
}

func TestPipelinedSessionsTakeEffectInOrder(t *testing.T) {
	s := newServer(t, model.Options{})
	p := s.connect()
	var input []byte
	for _, body := range numbered(3) {
		input = append(input, frames(senderTo(0, "q"))...)
		input = appendTransfer(input, 0, wire.Transfer{DeliveryID: wire.Some(0), Settled: true}, data(body))
		input = append(input, frames(&wire.End{}, &wire.Begin{HandleMax: 1})...)
	}
	p.write(append(input, frames(&wire.Close{})...))
	for range 3 {
		expect[*wire.Attach](p)
		expect[*wire.End](p)
		expect[*wire.Begin](p)
	}
	if e := expect[*wire.Close](p).Error; e != nil {
		t.Error(e)
	}
	p.expectEOF()
	if n := s.connect().ready("q"); n != 3 {
		t.Errorf("the queue has %d of 3 messages", n)
	}
}

func TestClientWithAClosedWindowGivesMessagesBack(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed(greeting(1))
	const links = 12
	body := data(strings.Repeat("x", 100<<10))
	for i := range uint32(links) {
		d.feed(frames(senderTo(i, fmt.Sprint("q", i)), receiverFrom(links+i, fmt.Sprint("q", i)),
			&wire.Flow{IncomingWindow: 1, Handle: wire.Some(links + i), LinkCredit: wire.Some(100)}))
	}
	for n := range uint32(15 * links) {
		d.feed(appendTransfer(nil, 0, wire.Transfer{Handle: n % links, DeliveryID: wire.Some(n), Settled: true}, body))
	}
	if held := d.conn.held.bytes; held <= heldBytesMax || held > links*(model.WindowBytes+len(body)) {
		t.Fatalf("the connection holds %d bytes", held)
	}
	d.advance(heldTimeout + core.Second)
	d.advance(heldTimeout + core.Second)
	if held := d.conn.held.bytes; held != 0 {
		t.Fatalf("the connection still holds %d bytes", held)
	}
	d.output()
	d.feed(frames(&wire.Flow{NextIncomingID: wire.Some(1), IncomingWindow: 1000, NextOutgoingID: 15 * links}))
	for range 30 {
		d.output()
		d.advance(core.Second)
	}
	if sent := d.conn.sessions[0].deliveries; sent != 15*links {
		t.Errorf("%d of %d messages were delivered after the window opened", sent, 15*links)
	}
}

func TestAlarmClosesTheIncomingWindow(t *testing.T) {
	s := newServer(t, model.Options{})
	p := s.declare("q", "classic", "before")
	p.attach(receiverFrom(1, "/queues/q"))
	setFull := func(full bool) {
		nodes := slices.Clone(s.core.Cluster().Nodes())
		nodes[0].Cramped = full
		s.core.SetNodes(nodes)
	}
	setFull(true)
	p.skipFlows = false
	for blocked := false; !blocked; { // the model looks at the disks only now and then
		p.write(p.transferFrame(wire.Transfer{Tag: tag}, data("during")))
		for frame := p.next(); ; frame = p.next() {
			if f, isFlow := frame.(*wire.Flow); !isFlow {
				break
			} else if f.IncomingWindow == 0 {
				blocked = true
			}
		}
	}
	p.send(p.credit(1, 0, 1))
	p.skipFlows = true       // the last outcome may have renewed the sender's credit
	p.expectBodies("before") // consumers continue
	p.skipFlows = false
	setFull(false)
	if f := expect[*wire.Flow](p); f.IncomingWindow != incomingWindow {
		t.Errorf("flow after the alarm: %+v", f)
	}
}

func TestHeartbeatsAreSentAndExpected(t *testing.T) {
	d := newDriver(t, model.Options{Heartbeat: 10})
	d.feed(handshake(plain("guest", "guest"), wire.Open{IdleTimeout: 4000}))
	heartbeat := wire.AppendHeartbeat(nil)
	d.output()
	for range 8 {
		if d.advance(2 * core.Second); d.output() != string(heartbeat) {
			t.Fatal("no heartbeat within half of the client's idle-time-out")
		}
		d.feed(heartbeat)
	}
	if d.advance(9 * core.Second); d.ended {
		t.Fatal("the connection was closed before the timeout")
	}
	if d.advance(core.Second); !d.ended || !strings.Contains(d.output(), string(wire.ResourceLimitExceeded)) {
		t.Error("a silent connection was not closed")
	}
}

func TestMessagesPassWithoutAllocations(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed(append(greeting(1<<30), frames(senderTo(0, "q"), receiverFrom(1, "q"))...))
	const batch, runs = 20, 7 // within the credit of the sender
	var inputs [runs + 1][]byte
	for n := range uint32(len(inputs) * batch) {
		input := &inputs[n/batch]
		*input = appendTransfer(*input, 0, wire.Transfer{DeliveryID: wire.Some(n), Tag: tag}, data("body"))
		*input = append(*input, frames(outcome(encoding.Accepted, n, n))...)
	}
	d.Lock()
	defer d.Unlock()
	c, s := d.conn, d.conn.sessions[0]
	source := s.links[1].(*outgoingLink).source.(*queueSource)
	must(t, c.incoming.Parse(data("body")))
	lend := core.Lend{Record: c.Slab.Record10(0, nil, []byte("q"), &c.incoming)}
	run := 0
	perBatch := testing.AllocsPerRun(runs, func() { // without Flush, so that the broker stays idle
		for range batch {
			source.onMessage(&lend)
			lend.Offset++
		}
		c.process(inputs[run])
		run++
	})
	if want := len(inputs) * batch; int(s.deliveries) != want || s.unsettled.count != 0 || s.links[0].(*incomingLink).target.pending() != want {
		t.Fatalf("%d deliveries, %d of them unsettled; want %d in both directions", s.deliveries, s.unsettled.count, want)
	}
	if perBatch > batch/4 { // buffers grow now and then
		t.Errorf("%v allocations for %d messages", perBatch, batch)
	}
}
