package stomp

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth/oauthtest"
	"trine/internal/util/memory"
)

// The transcripts in tests/protocol/stomp cover what a client can cause by itself. These tests control the broker and the clock.

func TestSubscriptionWithASelectorIsRefused(t *testing.T) {
	p := defaultNode(t).connect().send("SUBSCRIBE|destination:/queue/q|id:1|selector:region = 'eu'")
	p.want("ERROR Invalid header, EOF")
}

func TestRepliesWaitForTheCommitOfEarlierMessages(t *testing.T) {
	for _, frames := range [][]string{
		{"SEND|destination:q|receipt:1", "BEGIN|transaction:t|receipt:2"},
		{"BEGIN|transaction:t", "SEND|destination:q|transaction:t|receipt:1", "COMMIT|transaction:t|receipt:2"},
	} {
		p := defaultNode(t).connect().send("SEND|destination:q")
		reached, resume := p.stall("append")
		p.feed(encode(append(frames, "SEND|receipt:3", "DISCONNECT|receipt:4")...))
		<-reached
		p.want("")
		resume()
		if p.run().want("RECEIPT 1, RECEIPT 2, ERROR Missing destination 3, RECEIPT 4, EOF"); p.owed != 0 {
			t.Errorf("%d bytes are still owed", p.owed)
		}
	}
}

func TestReceiptsOfAckAndDisconnectWaitForTheQueue(t *testing.T) {
	for frame, verb := range map[string]string{"ACK|receipt:1|id:": "settle", "DISCONNECT|receipt:1|x:": "append"} {
		p := defaultNode(t).connect().send("SUBSCRIBE|destination:q|id:1|ack:client|prefetch-count:1", "SEND|destination:q||a")
		id := p.want("MESSAGE a").last.Get("ack")
		reached, resume := p.stall(verb)
		p.feed(encode("SEND|destination:q||b", frame+id))
		<-reached
		p.want("")
		if resume(); !strings.Contains(p.run().received(), "RECEIPT 1") {
			t.Errorf("%s has no receipt", frame)
		}
	}
}

func TestRejectedMessageEndsTheReceipts(t *testing.T) {
	p := defaultNode(t).connect().send("SEND|destination:good", "SEND|destination:bad")
	p.failAppends("bad")
	p.send("SEND|destination:good|receipt:1", "SEND|destination:bad|receipt:2", "SEND|destination:good|receipt:3")
	p.want("RECEIPT 1, ERROR Message rejected 2, EOF").wantDetail("queue 'bad' in vhost '/' is unavailable")
}

func TestFailedCommitRequeuesItsDeliveries(t *testing.T) {
	p := defaultNode(t).connect().send("SEND|destination:out", "SUBSCRIBE|destination:in|id:1|ack:client")
	first := p.send("SEND|destination:in||a").want("MESSAGE a").last.Get("ack")
	second := p.send("SEND|destination:in||b").want("MESSAGE b").last.Get("ack")
	p.failAppends("out")
	// The pending receipt keeps the connection open beyond the rejection.
	p.send("ACK|receipt:1|id:"+first, "BEGIN|transaction:t", "ACK|transaction:t|id:"+second,
		"SEND|destination:out|transaction:t", "COMMIT|transaction:t|receipt:2")
	p.want("RECEIPT 1, ERROR Message rejected, EOF")
	p.connect().send("SUBSCRIBE|destination:in|id:1").want("MESSAGE b")
}

func TestCommitContinuesAfterAnUnroutableMessage(t *testing.T) {
	p := defaultNode(t).connect().send("SUBSCRIBE|destination:q|id:1", "BEGIN|transaction:t", "SEND|destination:/topic/none|transaction:t",
		"SEND|destination:q|transaction:t||a", "COMMIT|transaction:t", "SEND|destination:q||b")
	p.want("MESSAGE a, MESSAGE b")
}

func TestTransactionWithAMissingExchangePublishesNothing(t *testing.T) {
	p := defaultNode(t).connect().send("BEGIN|transaction:t", "SEND|destination:q|transaction:t||a",
		"SEND|destination:/exchange/missing|transaction:t", "COMMIT|transaction:t")
	p.want("ERROR not_found, EOF").connect().send("SUBSCRIBE|destination:q|id:1").want("")
}

func TestOpenTransactionsAreLimited(t *testing.T) {
	budget := socket.NewBudget(8 << 20)
	p := newNode(t, fronttest.New(), model.Options{Budget: budget}).connect()
	large := "SEND|destination:/topic/t|transaction:t||" + strings.Repeat("x", 4<<20-100)
	p.send("BEGIN|transaction:t", large)
	if used := budget.Account().Used(memory.Transactions); used < 4<<20 {
		t.Errorf("the memory budget knows of %d bytes", used)
	}
	p.send("ABORT|transaction:t", "BEGIN|transaction:t")
	for range 16 {
		p.send(large).want("")
	}
	p.send(large).want("ERROR resource_error, EOF").wantDetail("limit of 71303168 bytes")
}

func TestSizesAreLimited(t *testing.T) {
	n := newNode(t, fronttest.New(), model.Options{MessageMax: 10}, "stomp.max_frame_size=2000", "stomp.max_frame_size_unauthenticated=100")
	n.dial().send(guestLogin + "|x:" + strings.Repeat("x", 100)).want("ERROR Bad frame, EOF").wantDetail("limit of 100 bytes")
	long := strings.Repeat("x", 256)
	for frame, want := range map[string]string{
		"SEND|destination:q|receipt:1|x:" + long + "||0123456789": "RECEIPT 1",
		"SEND|destination:q||0123456789x":                         "ERROR precondition_failed, EOF",
		"SEND|destination:q|x:" + strings.Repeat(long, 8):         "ERROR Bad frame, EOF",
		"SEND|destination:" + long:                                "ERROR Invalid header",
		`SEND|destination:a\nb`:                                   "ERROR Invalid header",
		"SEND|destination:q|type:" + long:                         "ERROR Invalid header",
		"SEND|destination:q|" + long + ":x":                       "ERROR Invalid header",
		"SUBSCRIBE|destination:/topic/t|x-queue-name:" + long:     "ERROR Invalid header",
		"SUBSCRIBE|destination:q|id:" + strings.Repeat(long, 5):   "ERROR Invalid id",
		"SUBSCRIBE|destination:q|prefetch-count:65536":            "ERROR Invalid header",
	} {
		n.connect().send(frame).want(want)
	}
}

func TestFragmentedFrameIsCopiedABoundedNumberOfTimes(t *testing.T) {
	p := defaultNode(t).connect()
	frame := encode("SEND|destination:q|receipt:1||" + strings.Repeat("x", 1<<20))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for rest := frame; len(rest) > 0; rest = rest[min(100, len(rest)):] {
		p.feed(rest[:min(100, len(rest))])
	}
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 32<<20 {
		t.Errorf("a frame of 1 MiB allocated %d bytes", allocated)
	}
	if p.run().want("RECEIPT 1"); p.conn.in != nil || p.gathered != 0 {
		t.Errorf("the idle connection keeps %d bytes, and reports %d", cap(p.conn.in), p.gathered)
	}
}

func TestSocketIsNotReadWhileAFrameWaits(t *testing.T) {
	p := defaultNode(t).connect()
	reached, resume := p.stall("define")
	p.feed(encode("SEND|destination:q", "SEND|destination:q|receipt:1"))
	<-reached
	waiting := p.held
	if resume(); !waiting || p.run().want("RECEIPT 1").held {
		t.Errorf("held while waiting: %v, afterward: %v", waiting, p.held)
	}
}

func TestFullDiskPausesOrRejectsMessages(t *testing.T) {
	p := defaultNode(t).connect().send("SEND|destination:q||a")
	p.setDiskFull(true)
	if !p.send("SEND|destination:q||b", "DISCONNECT|receipt:1").wait(time.Minute).want("").held {
		t.Error("the socket is still read")
	}
	p.connect().send("SEND|destination:q|receipt:1||c").want("ERROR Message rejected 1, EOF")
	p.setDiskFull(false)
	p.run().want("RECEIPT 1, EOF").connect().send("SUBSCRIBE|destination:q|id:1").want("MESSAGE a, MESSAGE b")
}

func TestLoginMustFinishInTime(t *testing.T) {
	n := defaultNode(t, "stomp.login_timeout=3000")
	slow, fast := n.dial(), n.connect()
	slow.wait(2 * time.Second).feed(bytes.Repeat([]byte{'\n'}, 1<<17)).want("").wait(time.Second).want("EOF")
	fast.run().want("")
}

func TestRefusedClientGetsNoSecondAttempt(t *testing.T) {
	p := defaultNode(t).dial().send("CONNECT|login:guest|passcode:wrong", guestLogin).want("ERROR Bad CONNECT")
	p.send(guestLogin).want("").wait(time.Second).want("EOF")
	p.connect().send(guestLogin).want("ERROR Bad CONNECT, EOF")
	p.dial().send(guestLogin + "|heart-beat:soon").want("ERROR Bad CONNECT, EOF")
}

func TestDefaultUserAndImplicitConnect(t *testing.T) {
	const send = "SEND|destination:q|receipt:1"
	n := defaultNode(t, "stomp.default_user=guest", "stomp.default_pass=guest")
	n.dial().send("CONNECT", send).want("CONNECTED, RECEIPT 1")
	n.dial().send(send).want("ERROR Illegal command, EOF")
	n.dial().send("CONNECT|login:other").want("ERROR Bad CONNECT, EOF").wantDetail("Missing login or passcode")
	n = defaultNode(t, "stomp.default_user=guest", "stomp.default_pass=guest", "stomp.implicit_connect=true")
	n.dial().send(send).want("RECEIPT 1")
	n.dial().send("POST / HTTP/1.1|Host: localhost", send).want("ERROR Bad command, EOF")
	n = defaultNode(t, "stomp.default_user=guest", "stomp.default_pass=wrong", "stomp.implicit_connect=true")
	n.dial().send(send).want("ERROR Bad CONNECT")
	defaultNode(t, "stomp.ssl_cert_login=true", "stomp.implicit_connect=true").dial().send(send).want("ERROR Bad CONNECT, EOF")
}

func TestSettingsChangeTheDefaults(t *testing.T) {
	defaultNode(t, "stomp.default_vhost=other").dial().send(guestLogin).want("ERROR Bad CONNECT, EOF").wantDetail("'other'")
	p := defaultNode(t, "stomp.default_topic_exchange=amq.direct", "stomp.default_nack_requeue=false", "stomp.hide_server_info=true").connect()
	if server, ok := p.last.Lookup("server"); ok {
		t.Errorf("CONNECTED names the server %q", server)
	}
	p.send("SUBSCRIBE|destination:/topic/t|id:1|ack:client", "SEND|destination:/exchange/amq.direct/t||a").want("MESSAGE a")
	p.send("NACK|requeue:true|id:" + p.last.Get("ack")).want("MESSAGE a").send("NACK|id:" + p.last.Get("ack")).want("")
}

func TestFrameSizeAcceptsUnits(t *testing.T) {
	var s Settings
	if err := s.Set("stomp.max_frame_size", "8MiB"); err != nil || s.FrameMax != 8<<20 {
		t.Errorf("got %d, %v", s.FrameMax, err)
	}
}

func TestInvalidSettingsAreRefused(t *testing.T) {
	for setting, want := range map[string]string{
		"stomp.default_user=app":      "must be set together",
		"stomp.implicit_connect=true": "requires stomp.default_user",
		"stomp.implicit_connect=yes":  "must be true or false",
		"stomp.default_vhost=":        "must have 1 to 255 bytes",
		"stomp.max_frame_size=0":      "must be a size in bytes",
		"stomp.login_timeout=1s":      "number of milliseconds",
		"stomp.default_vhos=/":        `did you mean "stomp.default_vhost"`,
	} {
		s := DefaultSettings()
		name, value, _ := strings.Cut(setting, "=")
		if got := fmt.Sprint(s.Set(name, value), s.Check()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", setting, got, want)
		}
	}
}

func TestHeartbeats(t *testing.T) {
	p := defaultNode(t).dial().send(guestLogin + "|heart-beat:3000,4000").want("CONNECTED")
	p.wait(time.Second).want("").wait(time.Second).want("heartbeat")
	p.feed([]byte("\n")).wait(5 * time.Second).want("heartbeat")
	p.locked(func() { p.conn.SetPace(p.Now(), socket.Paused) }).wait(time.Minute).want("heartbeat")
	p.locked(func() { p.conn.SetPace(p.Now(), socket.Flowing) }).wait(5 * time.Second).want("heartbeat")
	p.wait(time.Second).want("EOF")
}

func TestUnacknowledgedDeliveryTimesOut(t *testing.T) {
	p := newNode(t, fronttest.New(), model.Options{AckTimeout: 10 * core.Second}).connect()
	p.send("SUBSCRIBE|destination:q|id:1|ack:client", "SEND|destination:q||a").want("MESSAGE a").wait(9 * time.Second)
	p.send("ACK|id:"+p.last.Get("ack"), "SEND|destination:q||b").want("MESSAGE b").wait(9 * time.Second).want("")
	p.wait(time.Second).want("ERROR precondition_failed, EOF").wantDetail("10000 ms")
	p.connect().send("SUBSCRIBE|destination:q|id:1").want("MESSAGE b")
}

func TestExpiredTokenClosesTheConnection(t *testing.T) {
	issuer, b := oauthtest.New(t), fronttest.New()
	gate, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, OAuth: issuer.Verifier()})
	if err != nil || gate.Await(t.Context()) != nil {
		t.Fatal(err)
	}
	p := newNode(t, b, model.Options{Gate: gate}).dial().send("CONNECT|passcode:" + issuer.Token("app", time.Hour, "read:*/*"))
	for waiting := true; waiting; time.Sleep(time.Millisecond) { // another goroutine verifies the token
		p.run().locked(func() { waiting = p.conn.Auth.Waiting() })
	}
	p.want("CONNECTED").wait(time.Minute).want("")
	p.conn.Auth.Principal().Token.Expires = auth.TokenTime(p.conn.w.Now())
	p.wait(time.Minute).want("ERROR connection_forced, EOF").wantDetail("credential expired")
}

func TestShutdownAndIsolationCloseWithAnError(t *testing.T) {
	n := newNode(t, fronttest.New(fronttest.Nodes(3)), model.Options{})
	idle, consumer := n.connect(), n.connect().send("SUBSCRIBE|destination:q|id:1|x-queue-type:quorum")
	for _, p := range []*peer{idle, consumer} {
		p.locked(func() {
			if isolated := (&front.Reach{Self: 1, Isolated: true}); p.conn.Stranded(p.Now(), isolated) {
				p.conn.Redirect(p.Now(), isolated)
			}
		})
	}
	consumer.want("ERROR connection_forced, EOF").wantDetail("connect to another node")
	idle.want("").locked(func() { idle.conn.Shut(n.Now()) }).want("ERROR connection_forced, EOF").wantDetail("shutdown")
}

func TestMessagesAreCountedForTheNegotiatedVersion(t *testing.T) {
	p := defaultNode(t).dial().send("CONNECT|accept-version:1.1|login:guest|passcode:guest", "SUBSCRIBE|destination:q|id:1", "SEND|destination:q")
	b := p.server.broker
	b.CollectCounters(nil)
	if c := b.Counters(model.STOMP11); c.Total[topology.Published] != 1 || c.ByQueueType[0][topology.DeliveredAll] != 1 {
		t.Errorf("got %+v", c)
	}
}

// FuzzConnection checks that any frames get well-formed answers. In its input, $ begins the ID of a message.
func FuzzConnection(f *testing.F) {
	f.Add(encode("SUBSCRIBE|destination:/topic/t|id:1|ack:client|durable:true", "BEGIN|transaction:t",
		"SEND|destination:/topic/t|transaction:t|receipt:1|reply-to:/temp-queue/r||a", "COMMIT|transaction:t",
		"NACK|id:$1", "ACK|id:$2|receipt:2", "UNSUBSCRIBE|id:1|durable:true", "DISCONNECT|receipt:3"))
	f.Add(encode("SEND|destination:/queue/s|x-queue-type:stream|priority:1", "SUBSCRIBE|destination:/amq/queue/s|id:1|ack:client|"+
		"prefetch-count:1|x-stream-offset:first", "ACK|id:$1", "UNSUBSCRIBE|id:1"))
	f.Fuzz(func(t *testing.T, input []byte) {
		p := defaultNode(t).connect()
		input = bytes.ReplaceAll(input, []byte("$"), []byte("T_1@@"+p.conn.session+"@@"))
		for frame := range bytes.SplitAfterSeq(input, []byte{0}) {
			p.feed(frame).run().received()
		}
		p.locked(func() { p.conn.Closed(p.Now(), nil) }).Idle()
	})
}

func TestDeliveryLimitCountsOnlyMessagesThatWereSent(t *testing.T) {
	n := defaultNode(t)
	policy := topology.Policy{VHost: "/", Name: "p", Pattern: "q", ApplyTo: "queues",
		Definition: topology.PolicyDefinition{DeliveryLimit: new(int64(0))}}
	front.UpdateOnLoop(n.Cluster(), func(tx *front.Tx) error { return topology.SetPolicy(n.Cluster(), tx, policy) }, func(error) {})
	const send, subscribe = "SEND|destination:q|x-queue-type:quorum||", "SUBSCRIBE|destination:/amq/queue/q|id:1|ack:client|prefetch-count:1"
	n.connect().send(send+"a", send+"b", send+"c", send+"d")

	// Each acknowledgment makes the queue send the next message, which arrives after the client has left.
	p := n.connect().send(subscribe).want("MESSAGE a")
	p.send("ACK|id:"+p.last.Get("ack"), "DISCONNECT|receipt:1").want("RECEIPT 1, EOF")
	p = n.connect().send(subscribe).want("MESSAGE b")
	p.send("ACK|id:"+p.last.Get("ack"), "UNSUBSCRIBE|id:1").want("")
	n.connect().send(subscribe).want("MESSAGE c").send("DISCONNECT")
	n.connect().send(subscribe).want("MESSAGE d")
}
