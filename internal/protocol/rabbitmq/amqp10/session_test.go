package amqp10

import (
	"bufio"
	"bytes"
	"fmt"
	"math"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/service/auth"
)

// sessionDriver has a session on channel 0, and checks every frame that the server sends.
type sessionDriver struct {
	*driver
	t       *testing.T
	session *session
	events  []string // of the probes
}

// refusedHandle belongs to a link that the server has detached.
const refusedHandle = 9

func newSessionDriver(t *testing.T, o model.Options) *sessionDriver {
	d := &sessionDriver{driver: newDriver(t, o), t: t}
	d.feed(append(greeting(5), frames(senderTo(refusedHandle, "/queues/missing"))...))
	d.output()
	d.session = d.conn.sessions[0]
	return d
}

// exchange feeds input, and compares the answers with want.
func (d *sessionDriver) exchange(input []byte, want string) {
	d.t.Helper()
	d.feed(input)
	var got []string
	p := &peer{t: d.t, in: bufio.NewReader(strings.NewReader(d.output()))}
	for _, err := p.in.Peek(1); err == nil; _, err = p.in.Peek(1) {
		got = append(got, describeFrame(p.read()))
	}
	if got, d.events = append(d.events, got...), nil; strings.Join(got, ", ") != want {
		d.t.Fatalf("got %q, want %q", strings.Join(got, ", "), want)
	}
}

func describeFrame(frame wire.Performative) string {
	name, reason := strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", frame), "*wire.")), (*wire.Error)(nil)
	switch f := frame.(type) {
	case *wire.Begin:
		return fmt.Sprintf("begin with %d up to handle %d", f.IncomingWindow, f.HandleMax)
	case *wire.Flow:
		return fmt.Sprintf("flow %d+%d", f.NextIncomingID.Value, f.IncomingWindow)
	case *transfer:
		return "transfer"
	case *wire.End:
		reason = f.Error
	case *wire.Close:
		reason = f.Error
	}
	if reason != nil {
		name += " " + string(reason.Condition[strings.LastIndexByte(string(reason.Condition), ':')+1:])
	}
	return name
}

// probe is a link that reports its flows and its end.
type probe struct {
	outgoingLink
	d *sessionDriver
}

func (d *sessionDriver) addProbe(handle uint32) {
	d.do(func(core.Now) {
		d.session.links[handle] = &probe{outgoingLink{endpoint: endpoint{session: d.session, handle: handle}}, d}
	})
}

func (p *probe) stop() { p.d.events = append(p.d.events, fmt.Sprint("stop ", p.handle)) }

func (p *probe) onFlow(wire.Flow) {
	p.d.events = append(p.d.events, map[bool]string{false: "probe", true: "synced probe"}[p.session.synced])
}

// suspend makes the session busy until resume is called.
func (d *sessionDriver) suspend() (resume func()) {
	var continueWith func(func())
	d.do(func(core.Now) { continueWith = d.session.ch.Suspend() })
	return func() { d.do(func(core.Now) { continueWith(func() {}) }) }
}

// expectIdle checks that only the given number of sessions uses any resources.
func (d *sessionDriver) expectIdle(sessions int) {
	d.t.Helper()
	churn := d.broker.Churn()
	if channels := int(churn.ChannelsOpened.Load() - churn.ChannelsClosed.Load()); channels != sessions || len(d.conn.sessions) != sessions || d.owed != 0 ||
		d.conn.backlogBytes != 0 || d.session.backlog != nil {
		d.t.Fatalf("%d channels, %d sessions, %d owed bytes and %d of backlog remain", channels, len(d.conn.sessions), d.owed, d.conn.backlogBytes)
	}
}

func transfers(handle uint32, n int) []byte {
	return bytes.Repeat(appendTransfer(nil, 0, wire.Transfer{Handle: handle}, nil), n)
}

func linkFlow(handle uint32) []byte { return frames(&wire.Flow{Handle: wire.Some(handle)}) }

func malformed(kind encoding.Descriptor) []byte {
	b, start := wire.BeginFrame(nil, wire.FrameAMQP, 0)
	b, _ = encoding.AppendAny(encoding.AppendDescriptor(b, kind), []any{"x", "x"})
	wire.SetFrameSize(b, start, 0)
	return b
}

func TestIncomingWindowIsRenewedWhenHalfIsUsed(t *testing.T) {
	d := newSessionDriver(t, model.Options{LinkMax: 100})
	alarm := func(reason string) { d.do(func(core.Now) { d.conn.Blocked(reason) }) }
	d.exchange(transfers(refusedHandle, incomingWindow/2-1), "")
	d.exchange(transfers(refusedHandle, 1), "flow 200+400")
	d.exchange(transfers(refusedHandle, 1), "")
	alarm("memory")
	d.exchange(transfers(refusedHandle, incomingWindow-1), "flow 201+0")
	d.exchange(transfers(refusedHandle, 1), "end window-violation")
	d.exchange(frames(&wire.Begin{NextOutgoingID: 7, HandleMax: 5}), "begin with 0 up to handle 5")
	alarm("")
	d.exchange(frames(&wire.End{}, &wire.Begin{HandleMax: 1000}), "flow 7+400, end, begin with 400 up to handle 99")
	d.exchange(frames(senderTo(refusedHandle, "/queues/missing")), "attach, detach")
	d.exchange(append(transfers(refusedHandle, incomingWindow/2-1), transfers(1, 1)...), "end unattached-handle")
	d.expectIdle(0)
}

func TestFlowUpdatesTheSession(t *testing.T) {
	d := newSessionDriver(t, model.Options{})
	d.do(func(core.Now) { d.session.nextOutgoingID = 10 })
	d.exchange(frames(&wire.Flow{NextIncomingID: wire.Some(8), IncomingWindow: 5, NextOutgoingID: 3, OutgoingWindow: 4, Echo: true}), "flow 3+400")
	if s := d.session; s.peerWindow != 3 || s.peerOutgoingWindow != 4 {
		t.Errorf("the client's windows are %d and %d, want 3 and 4", s.peerWindow, s.peerOutgoingWindow)
	}
	d.exchange(append(frames(&wire.Flow{NextIncomingID: wire.Some(10)}), linkFlow(refusedHandle)...), "")
	d.do(func(core.Now) { d.session.nextOutgoingID = math.MaxUint32 - 1 })
	d.exchange(frames(&wire.Flow{}), "")
	d.do(func(core.Now) { d.session.nextOutgoingID = 10 })
	if d.exchange(frames(&wire.Flow{NextIncomingID: wire.Some(11)}), "end window-violation"); d.refusal.Asked != "session" {
		t.Errorf("the last recorded refusal is %+v", d.refusal)
	}
}

func TestViolationEndsTheSessionAndItsLinks(t *testing.T) {
	for want, violations := range map[string][][]byte{
		"end unattached-handle": {linkFlow(3), transfers(3, 1), transfers(1, 1)},
		"end":                   {frames(&wire.End{})},
	} {
		for _, input := range violations {
			d := newSessionDriver(t, model.Options{})
			d.addProbe(2)
			d.addProbe(1)
			d.exchange(input, "stop 1, stop 2, "+want)
			d.do(func(core.Now) { d.session.fail(wire.Errorf(wire.InternalError, "late")); d.session.abandon() })
			d.exchange(nil, "")
			d.expectIdle(0)
		}
	}
}

func TestEndedSessionRequeuesItsMessages(t *testing.T) {
	for want, end := range map[string][]byte{"end": frames(&wire.End{}), "end unattached-handle": linkFlow(3)} {
		d := newSessionDriver(t, model.Options{})
		credit := &wire.Flow{IncomingWindow: 5, Handle: wire.Some(1), LinkCredit: wire.Some(1)}
		d.feed(appendTransfer(frames(senderTo(0, "q")), 0, wire.Transfer{DeliveryID: wire.Some(0)}, data("x")))
		d.output()
		d.exchange(frames(receiverFrom(1, "q"), credit), "attach, transfer")
		d.exchange(end, want)
		d.exchange(frames(&wire.Begin{HandleMax: 1}, receiverFrom(1, "q"), credit), "begin with 400 up to handle 1, attach, transfer")
	}
}

func TestMalformedFrameClosesTheConnection(t *testing.T) {
	for _, kind := range []encoding.Descriptor{encoding.Transfer, encoding.Disposition, encoding.Flow, encoding.Attach, encoding.Detach, encoding.Begin} {
		for _, postponed := range []bool{false, true} {
			d, input, want := newSessionDriver(t, model.Options{}), malformed(kind), "close decode-error"
			if kind == encoding.Begin {
				if input, want = append(frames(&wire.End{}), input...), "end, "+want; postponed {
					input = append(input, linkFlow(1)...)
				}
			}
			d.addProbe(0)
			if postponed {
				resume := d.suspend()
				d.exchange(input, "")
				resume()
				input = nil
			}
			d.exchange(input, "stop 0, "+want)
			if d.owed != 0 {
				t.Errorf("%d bytes are still owed", d.owed)
			}
		}
	}
}

// oneChannel limits guest to one channel.
type oneChannel struct{ acl.Guest }

func (g oneChannel) Account(name string) (auth.Account, bool) {
	a, ok := g.Guest.Account(name)
	a.Limits = map[string]int{auth.ChannelsMax: 1}
	return a, ok
}

func TestSessionsCountTowardTheChannelLimit(t *testing.T) {
	d := newSessionDriver(t, model.Options{Gate: oneChannel{}})
	d.exchange(frames(&wire.End{}, &wire.Begin{}), "end, begin with 400 up to handle 0")
	d.exchange(wire.AppendFrame(nil, wire.FrameAMQP, 1, &wire.Begin{}), "close not-allowed")
}

func TestBusySessionPostponesItsFrames(t *testing.T) {
	d := newSessionDriver(t, model.Options{})
	d.addProbe(1)
	resume, flow := d.suspend(), linkFlow(1)
	if d.exchange(bytes.Repeat(flow, 3), ""); d.owed != 3*len(flow) {
		t.Errorf("the budget knows of %d bytes, want %d", d.owed, 3*len(flow))
	}
	d.do(func(core.Now) { d.session.syncedBytes = 2 * len(flow) })
	resume()
	d.exchange(nil, "synced probe, synced probe, probe")
	resume = d.suspend()
	d.exchange(flow, "")
	d.do(func(core.Now) { d.session.syncedBytes = len(flow) })
	resume()
	d.exchange(flow, "synced probe, probe")
	d.expectIdle(1)
	d.do(func(core.Now) {
		if d.session.Resume(); d.tickAt != 0 && d.tickAt <= d.Now().Mono {
			t.Error("a session without a backlog asks for a tick")
		}
	})

	resume = d.suspend()
	d.exchange(frames(&wire.Close{}), "")
	resume()
	d.exchange(nil, "stop 1, close")
}

func TestBacklogPassesToTheNextSession(t *testing.T) {
	d := newSessionDriver(t, model.Options{})
	d.suspend()
	d.exchange(frames(&wire.Flow{Echo: true}, &wire.End{}, &wire.Begin{NextOutgoingID: 7}, &wire.Flow{NextOutgoingID: 7, Echo: true}), "")
	d.do(func(core.Now) { d.session.fail(wire.Errorf(wire.InternalError, "failed")) })
	d.exchange(nil, "end internal-error, begin with 400 up to handle 0, flow 7+400")
	d.expectIdle(1)

	d = newSessionDriver(t, model.Options{})
	d.suspend()
	d.exchange(linkFlow(1), "")
	if d.close(); d.owed != 0 || d.session.backlog != nil {
		t.Errorf("the closed connection owes %d bytes", d.owed)
	}
}

func TestLinkDoesNotReferToTheInput(t *testing.T) {
	d, input := newSessionDriver(t, model.Options{}), frames(senderTo(0, "/exchanges/amq.fanout"))
	d.exchange(input, "attach, flow 0+400")
	if clear(input); string(d.session.links[0].common().address) != "/exchanges/amq.fanout" {
		t.Errorf("the address has changed to %q", d.session.links[0].common().address)
	}
}
