package amqp10

import (
	"bytes"
	"net"
	"strings"
	"testing"
	"unicode/utf8"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/util/memory"
)

// pairedDriver returns a driver with a session and management links, and a function that encodes a request.
func pairedDriver(t *testing.T) (d *driver, request func(method, path string, body any) []byte) {
	d = newDriver(t, model.Options{})
	requests, responses := managementLinks()
	d.feed(append(greeting(1<<20), frames(requests, responses, linkCredit(responseHandle, 100))...))
	return d, func(method, path string, body any) []byte {
		return settledTransfer(requestHandle, managementRequest(method, path, body))
	}
}

func linkCredit(handle, n uint32) *wire.Flow {
	return &wire.Flow{IncomingWindow: 1 << 20, Handle: wire.Some(handle), LinkCredit: wire.Some(n)}
}

func settledTransfer(handle uint32, payload []byte) []byte {
	return appendTransfer(nil, 0, wire.Transfer{Handle: handle, DeliveryID: wire.Some(0), Tag: tag, Settled: true}, payload)
}

func TestCloseDuringRenewalKeepsEarlierMessages(t *testing.T) {
	d, request := pairedDriver(t)
	d.feed(frames(senderTo(0, "q")))
	d.feed(bytes.Join([][]byte{request("PUT", "/auth/tokens", []byte("guest")), settledTransfer(0, data("last")),
		frames(&wire.Close{})}, nil))
	d.broker.CollectCounters(nil)
	if routed := d.broker.Counters(model.AMQP10).Routed; routed != 1 || !d.ended {
		t.Errorf("routed %d messages, want 1; closed: %v", routed, d.ended)
	}
}

func TestManagementResponsesWaitForCredit(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed(append(greeting(1<<20), frames(managementLinks())...))
	request := settledTransfer(requestHandle, managementRequest("PUT", "/queues/q", map[string]any{}))
	expect := func(responses int, refused bool) {
		t.Helper()
		out := d.output()
		if got := strings.Count(out, "http:response"); got != responses || strings.Contains(out, "has no credit") != refused {
			t.Fatalf("got %d responses, want %d (refused: %v): %q", got, responses, refused, out)
		}
	}
	d.feed(request)
	expect(0, false)
	d.feed(frames(linkCredit(responseHandle, 1)))
	expect(1, false)
	// A client that grants no more credit gets none either, so responses cannot accumulate.
	d.feed(bytes.Repeat(request, 2*managementCredit))
	expect(0, true)
}

func TestDynamicQueueNameHasNoLineBreak(t *testing.T) {
	d, _ := pairedDriver(t)
	for handle, name := range []string{"two\r\nlines", "not UTF-8 \xff"} {
		a := receiverFrom(uint32(handle), "")
		a.Name, a.Source = name, &wire.Terminus{Dynamic: true, Capabilities: []string{temporaryQueue}}
		d.feed(frames(a))
	}
	queues := d.broker.View().Queues("/")
	if len(queues) == 0 {
		t.Fatal("no queue was declared")
	}
	for _, q := range queues {
		if strings.ContainsAny(q.Name, "\r\n") || !utf8.ValidString(q.Name) {
			t.Errorf("declared queue %q, which other clients cannot name", q.Name)
		}
	}
}

func TestStreamLinksWithoutCreditKeepLimitedEntries(t *testing.T) {
	t.Run("per connection", func(t *testing.T) { testKeptEntries(t, 700, socket.NewBudget(socket.NodeBytesMax), 64<<20) })
	t.Run("per node", func(t *testing.T) { testKeptEntries(t, 20, socket.NewBudget(4<<20), 1<<20) })
}

func testKeptEntries(t *testing.T, links uint32, budget *socket.Budget, limit int) {
	const size = 120 << 10
	s := newServer(t, model.Options{LinkMax: 1000, Budget: budget})
	s.declare("log", "stream", "small", strings.Repeat("x", size))
	loopback := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	d := &driver{core: s.core, info: socket.Info{ID: 1 << 20, Local: loopback, Remote: loopback}}
	d.conn = Open(s.broker, d).(*conn)
	defer d.close()
	d.feed(append(handshake(plain("guest", "guest"), wire.Open{}), frames(&wire.Begin{HandleMax: links})...))
	receive := func(credit uint32) {
		for handle := range links {
			d.feed(frames(linkCredit(handle, credit)))
		}
		s.eventually("every link has used its credit", func() (done bool) {
			d.do(func(core.Now) {
				d.out = socket.Output{}
				done = d.conn.sessions[0].deliveries == uint64(links*credit)
			})
			d.do(d.conn.Drained)
			return done
		})
	}
	for handle := range links {
		d.feed(frames(fromFirst(receiverFrom(handle, "/queues/log"))))
	}
	receive(1)
	kept := 0
	d.do(func(core.Now) {
		for _, l := range d.conn.sessions[0].links {
			kept += size * len(l.(*outgoingLink).source.(*streamSource).consumer.Entries())
		}
	})
	if charged := int(budget.Account().Used(memory.Reads)); kept == 0 || charged < kept || charged > limit {
		t.Errorf("the links keep %d bytes and the budget counts %d, want both up to %d", kept, charged, limit)
	}
	receive(2) // some links read the message again
	d.feed(frames(fromFirst(receiverFrom(links, "/queues/log")), linkCredit(links, 1)))
	s.eventually("another link keeps the second message", func() bool {
		kept := budget.Account().Used(memory.Reads)
		return kept >= size && kept < 2*size && budget.Account().Used(memory.Responses) == 0
	})
	if d.close(); budget.Used() != 0 {
		t.Errorf("the budget counts %d bytes after the connection was closed", budget.Used())
	}
}

func TestUnavailableStreamIsRefusedWithTheTextThatClientsRetry(t *testing.T) {
	s := newServer(t, model.Options{})
	s.declare("log", "stream")
	p := s.connect()
	s.core.Fail(func(verb, name string) error { return &core.Error{Op: verb, Name: name, Kind: core.NoLeader} })
	p.send(receiverFrom(0, "/queues/log"))
	expect[*wire.Attach](p)
	p.checkError(expect[*wire.Detach](p).Error, wire.InternalError,
		"stream queue 'log' in vhost '/' does not have a running replica on the local node")
}

func TestSessionWithAClosedWindowEndsOnlyWhileOthersWaitForMemory(t *testing.T) {
	for name, frameMax := range map[string]int{"unfinished delivery": 512, "held message": 1 << 20} {
		d, _ := pairedDriver(t)
		account, message := d.broker.Budget().Account(), settledTransfer(0, data(strings.Repeat("x", 100<<10)))
		d.conn.peerFrameMax = frameMax
		d.feed(frames(senderTo(0, "q")))
		d.feed(bytes.Repeat(message, 2))
		d.feed(frames(receiverFrom(1, "/queues/q"), &wire.Flow{IncomingWindow: 1, Handle: wire.Some(1), LinkCredit: wire.Some(2)}))
		others := account.Limit(memory.Responses) * 3 / 4
		for _, waiting := range []bool{false, true} {
			account.Add(memory.Responses, others)
			if waiting {
				overdraft, _ := account.TryReserve(memory.Responses, others)
				waiter := account.Wait(memory.Responses, others, others, func(memory.Reservation) {})
				d.advance(closedWindowTimeout)
				waiter.Cancel()
				overdraft.Release()
			}
			d.advance(closedWindowTimeout)
			account.Add(memory.Responses, -others)
			ended, kept := strings.Contains(d.output(), "window stayed closed"), account.Used(memory.Responses)
			if ended != waiting || ended != (kept == 0) {
				t.Errorf("%s, others waiting %v: ended is %v, and %d bytes are kept", name, waiting, ended, kept)
			}
		}
	}
}
