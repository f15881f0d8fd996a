package amqp10

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"net"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/model/login"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth/oauthtest"
)

func TestMechanisms(t *testing.T) {
	loopback, remote := net.IPv4(127, 0, 0, 1), net.IPv4(192, 0, 2, 1)
	certificate := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: "guest"}}}}}
	table := amqpwire.Table(nil).PutString("LOGIN", "guest").PutString("PASSWORD", "guest")
	for _, c := range []struct {
		init     *wire.SASLInit
		from     net.IP
		tls      *tls.ConnectionState
		accepted bool
	}{
		{plain("guest", "guest"), loopback, nil, true},
		{plain("guest", "wrong"), loopback, nil, false},
		{&wire.SASLInit{Mechanism: "PLAIN"}, loopback, nil, false},
		{&wire.SASLInit{Mechanism: "AMQPLAIN", Response: table}, loopback, nil, true},
		{&wire.SASLInit{Mechanism: "ANONYMOUS"}, loopback, nil, true},
		{&wire.SASLInit{Mechanism: "ANONYMOUS"}, remote, nil, false},
		{&wire.SASLInit{Mechanism: "EXTERNAL"}, loopback, certificate, true},
		{&wire.SASLInit{Mechanism: "EXTERNAL"}, loopback, nil, false},
		{&wire.SASLInit{Mechanism: "UNKNOWN"}, loopback, nil, false},
	} {
		d := newDriver(t, model.Options{LoginFrom: acl.CommonName})
		d.info.Remote, d.info.TLS = &net.TCPAddr{IP: c.from}, c.tls
		d.feed(handshake(c.init, wire.Open{}))
		want := &wire.SASLOutcome{Code: wire.SASLAuth}
		if c.accepted {
			want.Code = wire.SASLOK
		}
		if !strings.Contains(d.output(), string(want.Append(nil))) || (d.conn.state == opened) != c.accepted {
			t.Errorf("%s from %s: state %d, want outcome %d", c.init.Mechanism, c.from, d.conn.state, want.Code)
		}
		if d.advance(login.Delay); d.ended == c.accepted {
			t.Errorf("%s from %s: connection ended: %v", c.init.Mechanism, c.from, d.ended)
		}
	}
}

func TestRefusedConnectionGetsNoOpenAndItsReasonIsRecorded(t *testing.T) {
	guest := plain("guest", "guest")
	for _, c := range []struct {
		input []byte
		want  string
	}{
		{[]byte(wire.AMQPHeader), "requires SASL"},
		{handshake(guest, wire.Open{Hostname: "vhost:missing"}), "vhost missing not found"},
		{handshake(guest, wire.Open{MaxFrameSize: 511}), "minimum maximum frame size"},
		{handshake(guest, wire.Open{IdleTimeout: 999}), "minimum idle-time-out"},
	} {
		d := newDriver(t, model.Options{})
		d.feed(c.input)
		out := d.output()
		endsWithHeader := out == wire.SASLHeader || strings.HasSuffix(out, wire.AMQPHeader)
		if !d.ended || !endsWithHeader || !strings.Contains(d.refusal.Text, c.want) {
			t.Errorf("%s: ended %v, output %q, recorded reason %q", c.want, d.ended, out, d.refusal.Text)
		}
	}
}

func TestForcedCloseDuringTheLoginIsNotReportedAsInvalidCredentials(t *testing.T) {
	d := newDriver(t, model.Options{})
	d.feed([]byte(wire.SASLHeader))
	d.output()
	d.do(func(core.Now) { d.conn.ForceClose(amqpwire.Errorf(amqpwire.ConnectionForced, "closed by an operator")) })
	out := d.output()
	if !d.ended || out != "" {
		t.Errorf("ended %v with output %q, want a disconnect without output", d.ended, out)
	}
}

func TestTokens(t *testing.T) {
	issuer, b := oauthtest.New(t), fronttest.New(fronttest.RealTime())
	gate, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, OAuth: issuer.Verifier()})
	must(t, err)
	must(t, gate.Await(t.Context()))
	s := serve(t, b, model.Options{Gate: gate}, socket.Options{})
	s.declare("q", "classic")
	connect := func(scopes ...string) *peer {
		return s.dial().open("", issuer.Token("app", time.Hour, scopes...), wire.Open{}).begin()
	}

	p := connect("read:*/q")
	p.attach(receiverFrom(0, "/queues/q"))
	p.request("PUT", "/auth/tokens", []byte(issuer.Token("app", time.Hour, "read:*/q", "write:*/*")))
	p.attach(senderTo(1, "/queues/q"))
	p.sendRequest("PUT", "/auth/tokens", []byte(issuer.Token("app", time.Hour, "write:*/*")))
	p.checkError(expect[*wire.End](p).Error, wire.UnauthorizedAccess, "read access to queue 'q'")

	for address, exchange := range map[string]string{"/queues/q": "amq.default", "/exchanges/amq.direct/key": "amq.direct"} {
		p = connect("write:*/*")
		p.attach(senderTo(0, address))
		p.request("PUT", "/auth/tokens", []byte(issuer.Token("app", time.Hour, "write:*/"+exchange)))
		p.sendRequest("PUT", "/auth/tokens", []byte(issuer.Token("app", time.Hour, "write:*/q")))
		p.checkError(expect[*wire.End](p).Error, wire.UnauthorizedAccess, "write access to exchange '"+exchange+"'")
	}

	p = connect("read:*/q")
	p.send(senderTo(0, "/queues/q"))
	p.checkError(expect[*wire.End](p).Error, wire.UnauthorizedAccess, "write access to exchange 'amq.default'")
	p.begin().sendRequest("PUT", "/auth/tokens", []byte(issuer.Token("other", time.Hour, "read:*/*")))
	p.checkError(expect[*wire.Close](p).Error, wire.UnauthorizedAccess, "")

	p = connect("read:*/q")
	p.sendRequest("PUT", "/auth/tokens", []byte(issuer.Token("app", 300*time.Millisecond, "read:*/*")))
	frame := p.next()
	if _, renewed := frame.(*transfer); renewed { // otherwise the machine was so slow that the token was refused
		p.checkError(expect[*wire.Close](p).Error, wire.UnauthorizedAccess, "credential expired")
	} else if _, closed := frame.(*wire.Close); !closed {
		t.Errorf("received %+v", frame)
	}

	account, err := auth.PutUser(auth.Account{Name: "local"}, "secret", auth.MinHashCost, rand.Reader)
	must(t, err)
	_, err = front.Await(t.Context(), func(done func(core.Revision, error)) { b.Cluster().Put([]core.Change{account}, done) })
	must(t, err)
	d := newDriver(t, model.Options{Gate: gate})
	d.feed(handshake(plain("local", "secret"), wire.Open{}))
	if !d.ended || !strings.Contains(d.refusal.Text, "access to vhost '/' refused") {
		t.Errorf("user without permissions: ended %v, recorded reason %q", d.ended, d.refusal.Text)
	}
}

func TestSessionsAreListedAndShutdownIsAnnounced(t *testing.T) {
	d := newDriver(t, model.Options{})
	open := wire.Open{ContainerID: "app", Properties: wire.Fields("product", "test", "ignored", []any{})}
	d.feed(append(handshake(plain("guest", "guest"), open), frames(&wire.Begin{IncomingWindow: 9, HandleMax: 7},
		senderTo(0, "q"), receiverFrom(1, "q"), &wire.Flow{IncomingWindow: 9, Handle: wire.Some(1), LinkCredit: wire.Some(5)})...))
	d.feed(appendTransfer(nil, 0, wire.Transfer{DeliveryID: wire.Some(0)}, data("x")))
	info := d.broker.Connections()[0]
	if info.ContainerID != "app" || info.Channels != 1 || info.Properties["product"] != "test" || len(d.broker.Consumers()) != 1 {
		t.Errorf("connection %+v", info)
	}
	listed, err := json.Marshal(d.broker.Sessions(info.Name)[0].Session)
	must(t, err)
	for _, want := range []string{`"handle_max":7`, `"outgoing_unsettled_deliveries":1`, `"credit":169,"snd_settle_mode":"mixed"`,
		`"credit":4,"source_address":"q","queue_name":"q"`} {
		if !strings.Contains(string(listed), want) {
			t.Errorf("session %s lacks %s", listed, want)
		}
	}
	d.do(d.conn.Shut)
	if out := d.output(); d.ended || !strings.Contains(out, "Connection forced: \"broker forced connection closure") {
		t.Errorf("ended: %v; output %q", d.ended, out)
	}
	if d.feed(frames(&wire.Close{})); !d.ended {
		t.Error("the client's close did not end the connection")
	}
}
