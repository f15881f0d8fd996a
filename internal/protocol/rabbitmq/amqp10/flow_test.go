package amqp10

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
)

func numbered(n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprint(i))
	}
	return bodies
}

func fromFirst(a *wire.Attach) *wire.Attach {
	const name = "rabbitmq:stream-offset-spec"
	a.Source.Filter = wire.Fields(name, encoding.Described{Descriptor: encoding.Symbol(name), Value: "first"})
	return a
}

func TestCreditDrainAndEcho(t *testing.T) {
	s := newServer(t, model.Options{})
	for _, kind := range []string{"classic", "quorum", "stream"} {
		t.Log(kind)
		s.declare(kind, kind, numbered(5)...)
		p := s.connect()
		p.attach(fromFirst(receiverFrom(0, "/queues/"+kind)))
		p.send(echoing(p.credit(0, 0, 0)))
		p.expectFlow(0, 0, 5)
		p.send(p.credit(0, 0, 2))
		p.expectBodies("0", "1")
		p.send(p.credit(0, 0, 3)) // credit is absolute, so this adds one
		p.expectBodies("2")
		p.send(draining(p.credit(0, 3, 10)))
		p.expectBodies("3", "4")
		if f := p.expectFlow(13, 0, 0); !f.Drain {
			t.Errorf("the answer to drain is %+v", f)
		}

		p.send(p.credit(0, 13, 10))
		p.send(echoing(p.credit(0, 13, 0)))
		p.expectFlow(13, 0, 0)
		publisher := s.connect()
		publisher.attach(senderTo(0, "/queues/"+kind))
		publisher.publish(0, "after the pause")
		p.send(echoing(p.credit(0, 13, 0)))
		p.expectFlow(13, 0, 1)
		p.send(draining(p.credit(0, 13, math.MaxUint32)))
		p.expectBodies("after the pause")
		p.expectFlow(12, 0, 0) // the count has wrapped around
	}
}

func TestDrainContinuesBeyondTheWindowOfBytes(t *testing.T) {
	s := newServer(t, model.Options{})
	large := strings.Repeat("x", 100<<10)
	bodies := make([]string, 30)
	for i := range bodies {
		bodies[i] = large
	}
	s.declare("q", "classic", bodies...)
	p := s.connect()
	p.attach(receiverFrom(0, "/queues/q"))
	p.send(draining(p.credit(0, 0, 100)))
	p.expectBodies(bodies...)
	p.expectFlow(100, 0, 0)
}

func TestSessionWindowHoldsBackFramesAndFlows(t *testing.T) {
	s := newServer(t, model.Options{})
	for _, kind := range []string{"classic", "stream"} {
		large := strings.Repeat("0123456789", 120)
		s.declare(kind, kind, large, "small")
		p := s.dial().open("guest", "guest", wire.Open{MaxFrameSize: 512})
		p.window = 1
		p.begin().attach(fromFirst(receiverFrom(0, "/queues/"+kind)))
		p.send(draining(p.credit(0, 0, 5)))
		var payload []byte
		for more := true; more; {
			frame := expect[*transfer](p)
			if more, payload = frame.More, append(payload, frame.payload...); frame.size > 512 {
				t.Errorf("frame of %d bytes exceeds the client's limit", frame.size)
			}
			p.window, p.skipFlows = 0, false
			p.send(echoing(p.flow()))
			if f := expect[*wire.Flow](p); f.Handle.Set {
				t.Fatalf("the link's flow has overtaken its transfers: %+v", f)
			}
			p.window = 1
			p.send(p.flow())
		}
		if !strings.HasSuffix(string(payload), large) {
			t.Errorf("%s: message is %q", kind, payload)
		}
		p.expectBodies("small")
		p.expectFlow(5, 0, 0)
	}
}

func TestUnsentMessagesOfASettledLinkStayInTheQueue(t *testing.T) {
	s := newServer(t, model.Options{})
	observer := s.declare("q", "quorum", numbered(3)...)
	p := s.dial().open("guest", "guest", wire.Open{})
	p.window = 1
	a := receiverFrom(0, "/queues/q")
	a.SenderSettleMode = wire.Settled
	p.begin().attach(a)
	p.send(p.credit(0, 0, 3))
	p.expectBodies("0")
	p.conn.Close()
	s.eventually("the unsent messages are requeued", func() bool { return observer.ready("q") == 2 })
	observer.attach(receiverFrom(1, "/queues/q"))
	observer.send(observer.credit(1, 0, 1))
	if m := observer.expectBodies("1"); m.header.DeliveryCount != 0 {
		t.Errorf("a message that was never sent has the delivery count %d", m.header.DeliveryCount)
	}
}

func TestOutcomesCountFailedDeliveries(t *testing.T) {
	s := newServer(t, model.Options{})
	s.declare("q", "quorum", "a")
	p := s.connect()
	p.attach(receiverFrom(0, "/queues/q"))
	p.send(p.credit(0, 0, 100))
	m := p.expectBodies("a")
	expect[*wire.Flow](p)
	for _, step := range []struct {
		state wire.State
		count uint32
	}{
		{wire.State{Kind: encoding.Released}, 0},
		{wire.State{Kind: encoding.Modified, Annotations: wire.Fields("x-first", "1")}, 0},
		{wire.State{Kind: encoding.Modified, DeliveryFailed: true, Annotations: wire.Fields("x-second", "2")}, 1},
	} {
		p.send(&wire.Disposition{Role: wire.Receiver, First: m.id, Last: m.id, State: step.state})
		if d := expect[*wire.Disposition](p); !d.Settled || d.Role != wire.Sender || d.State.Kind != step.state.Kind {
			t.Fatalf("the answer to an unsettled disposition is %+v", d)
		}
		if m = p.expectBodies("a"); m.header.DeliveryCount != step.count || m.header.FirstAcquirer {
			t.Errorf("after %+v, the header is %+v", step.state, m.header)
		}
	}
	for _, key := range []string{"x-first", "x-second"} {
		if _, kept := m.MessageAnnotations.Value().Get(key); !kept {
			t.Errorf("annotation %s is missing", key)
		}
	}
	p.send(&wire.Detach{Handle: 0, Closed: true}, receiverFrom(0, "/queues/q"), p.credit(0, 0, 1))
	expect[*wire.Detach](p)
	expect[*wire.Attach](p)
	if m = p.expectBodies("a"); m.header.DeliveryCount != 1 {
		t.Errorf("detach changed the delivery count to %d", m.header.DeliveryCount)
	}
	expect[*wire.Flow](p)
	p.send(&wire.End{})
	expect[*wire.End](p)
	p.begin().attach(receiverFrom(0, "/queues/q"))
	p.send(p.credit(0, 0, 1))
	if m = p.expectBodies("a"); m.header.DeliveryCount != 2 {
		t.Errorf("after the end of the session, the delivery count is %d", m.header.DeliveryCount)
	}
}

func TestDispositionRangesSettleOnlyTheirDeliveries(t *testing.T) {
	s := newServer(t, model.Options{})
	s.declare("q", "classic", numbered(8)...)
	p := s.connect()
	p.attach(receiverFrom(0, "/queues/q"))
	p.send(p.credit(0, 0, 8))
	p.expectBodies(numbered(8)...)
	p.send(outcome(encoding.Accepted, 3, 3), outcome(encoding.Accepted, 5, 2), // the second range is empty
		outcome(encoding.Accepted, math.MaxUint32-1000, 1), outcome(encoding.Rejected, 6, 1<<30),
		outcome(encoding.Released, 0, math.MaxUint32), draining(p.credit(0, 8, 10)))
	p.expectBodies("2", "4", "5")
	p.expectFlow(18, 0, 0)
}

func TestPublisherOutcomesCoverRanges(t *testing.T) {
	s := newServer(t, model.Options{})
	p := s.connect()
	p.request("PUT", "/queues/q", map[string]any{"arguments": map[string]any{"x-max-length": 3, "x-overflow": "reject-publish"}})
	p.request("PUT", "/queues/all", map[string]any{})
	for handle, address := range []string{"/queues/all", "/queues/q", "/exchanges/amq.direct/nowhere"} {
		p.attach(senderTo(uint32(handle), address))
	}
	var batch []byte
	first := p.deliveries
	for range 20 {
		batch = append(batch, p.transferFrame(wire.Transfer{Tag: tag}, data("x"))...)
	}
	p.write(batch)
	if d := expect[*wire.Disposition](p); d.First != first || d.Last != first+19 || d.State.Kind != encoding.Accepted {
		t.Errorf("disposition %+v, want one for all 20 messages", d)
	}
	p.publish(1, numbered(3)...)
	p.write(p.transferFrame(wire.Transfer{Handle: 1, Tag: tag}, data("x")))
	rejection := expect[*wire.Disposition](p).State.Error
	p.checkError(rejection, wire.ResourceLimitExceeded, "queue 'q' exceeded maximum length")
	if reason, _ := rejection.Info.Get("reason"); !reason.Is("maxlen") {
		t.Errorf("reason %v, want maxlen", reason)
	}
	batch = nil
	for range 5 {
		batch = append(batch, p.transferFrame(wire.Transfer{Handle: 2, Tag: tag}, data("x"))...)
	}
	p.write(batch)
	for range 5 {
		if d := expect[*wire.Disposition](p); d.State.Kind != encoding.Released {
			t.Errorf("outcome of an unroutable message is %+v", d.State)
		}
	}
}

func TestAbortedDeliveryIsDiscarded(t *testing.T) {
	s := newServer(t, model.Options{})
	p := s.declare("q", "classic")
	p.write(p.transferFrame(wire.Transfer{Tag: tag, More: true}, data("aborted")))
	p.write(p.transferFrame(wire.Transfer{Aborted: true}, nil))
	whole := data("in parts")
	p.write(p.transferFrame(wire.Transfer{Tag: tag, More: true}, whole[:4]))
	p.write(p.transferFrame(wire.Transfer{More: true}, whole[4:]))
	p.write(p.transferFrame(wire.Transfer{}, nil))
	expect[*wire.Disposition](p)
	p.attach(receiverFrom(1, "/queues/q"))
	p.send(draining(p.credit(1, 0, 5)))
	p.expectBodies("in parts")
	p.expectFlow(5, 0, 0)
}

func (p *peer) expectActive(want bool) {
	p.t.Helper()
	v, _ := expect[*wire.Flow](p).Properties.Get("rabbitmq:active")
	if active, ok := v.Bool(); !ok || active != want {
		p.t.Fatalf("rabbitmq:active is %v, %v; want %v", active, ok, want)
	}
}

func TestSingleActiveConsumerFollowsPriority(t *testing.T) {
	s := newServer(t, model.Options{})
	low, high := s.connect(), s.connect()
	low.request("PUT", "/queues/q", map[string]any{"arguments": map[string]any{"x-queue-type": "quorum", "x-single-active-consumer": true}})
	low.attach(receiverFrom(0, "/queues/q"))
	low.send(low.credit(0, 0, 5))
	low.expectActive(true)
	a := receiverFrom(0, "/queues/q")
	a.Properties = wire.Fields("rabbitmq:priority", int32(5))
	high.attach(a)
	high.send(high.credit(0, 0, 1))
	low.expectActive(false)
	high.expectActive(true)
	publisher := s.connect()
	publisher.attach(senderTo(0, "/queues/q"))
	publisher.publish(0, "a", "b")
	high.expectBodies("a")
	low.send(draining(low.credit(0, 0, 5))) // an inactive consumer is answered although messages are ready
	low.expectFlow(5, 0, 0)
	high.send(&wire.Detach{Handle: 0})
	low.expectActive(true)
}

func TestConsumerTimeoutRequeuesAndPauses(t *testing.T) {
	s := newServer(t, model.Options{})
	observer := s.declare("q", "quorum", "a")
	p := s.connect()
	a := receiverFrom(0, "/queues/q")
	a.Properties = wire.Fields("rabbitmq:consumer-timeout", uint32(200))
	p.attach(a)
	p.send(p.credit(0, 0, 10))
	m := p.expectBodies("a")
	frame := p.next()
	if _, isFlow := frame.(*wire.Flow); isFlow {
		frame = p.next()
	}
	if d, ok := frame.(*wire.Disposition); !ok || d.Settled || d.First != m.id || d.State.Kind != encoding.Released {
		t.Fatalf("received %+v, want an unsettled release", frame)
	}
	s.eventually("the message is ready, although the consumer has credit", func() bool { return observer.ready("q") == 1 })
	p.send(outcome(encoding.Accepted, m.id, m.id)) // too late to remove the message
	for {
		if frame, ok := p.next().(*transfer); ok {
			if !strings.HasSuffix(string(frame.payload), "a") {
				t.Errorf("received %q", frame.payload)
			}
			return
		}
	}
}

func TestBrowserSeesReadyMessagesAndRemovesNone(t *testing.T) {
	s := newServer(t, model.Options{})
	for _, kind := range []string{"classic", "quorum"} {
		consumer := s.declare(kind, kind, numbered(6)...)
		consumer.attach(receiverFrom(1, "/queues/"+kind))
		consumer.send(echoing(consumer.credit(1, 0, 4)))
		last := consumer.expectBodies("0", "1", "2", "3").id
		expect[*wire.Flow](consumer)
		consumer.send(outcome(encoding.Released, last-2, last-2), outcome(encoding.Accepted, last-1, last-1))
		if n := consumer.ready(kind); n != 3 {
			t.Fatalf("%d messages are ready", n)
		}

		p := s.connect()
		a := receiverFrom(0, "/queues/"+kind)
		a.Source.DistributionMode = "copy"
		if mode := p.attach(a).Source.DistributionMode; mode != "copy" {
			t.Errorf("distribution mode %q", mode)
		}
		p.send(draining(p.credit(0, 0, 10)))
		last = p.expectBodies("1", "4", "5").id
		p.expectFlow(10, 0, 0)
		p.send(outcome(encoding.Accepted, 0, last))
		if n := p.ready(kind); n != 3 {
			t.Errorf("%d messages are ready after browsing", n)
		}
		consumer.request("DELETE", "/queues/"+kind+"/messages", nil)
		a.Handle = 1
		p.attach(a)
		p.send(draining(p.credit(1, 0, 10)))
		p.expectFlow(10, 0, 0)
	}
}
