package mqtt

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/audit/audittest"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/service/auth"
)

// restrictedGate denies everything about the queue of the client "denied".
type restrictedGate struct{ acl.Guest }

func (restrictedGate) Check(_ auth.Principal, needs ...auth.Need) error {
	if needs[0].Resource.Name == queueName("denied") {
		return core.Fail("check", core.Denied, "denied by the test")
	}
	return nil
}

func TestChangesOfSessionQueuesAreAudited(t *testing.T) {
	b, e := fronttest.New(fronttest.RealTime()), events.NewEvents(nil)
	defer b.Close()
	s := New(model.NewBroker(b, model.Options{Gate: restrictedGate{}, Log: quiet}), b, settings.Default())
	defer s.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Serve(l, socket.Options{Name: "mqtt", Open: s.Open, Log: quiet, Events: e}).Shutdown(context.Background())
	log := audittest.Collect(t, e.Audit())

	var conn net.Conn
	text := func(s string) string { return string([]byte{0, byte(len(s))}) + s }
	exchange := func(kind byte, body string, responseBytes int, want ...string) {
		t.Helper()
		_, _ = conn.Write(append([]byte{kind, byte(len(body))}, body...))
		if _, err := io.ReadFull(conn, make([]byte, responseBytes)); err != nil {
			t.Fatalf("packet %#x: %v", kind, err)
		}
		log.Expect(t, kind, want...)
	}
	connect := func(id, flags string, want ...string) {
		if conn, err = net.Dial("tcp", l.Addr().String()); err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		exchange(0x10, text("MQTT")+"\x04"+flags+"\x00\x00"+text(id)+text("guest")+text("guest"), 4, want...)
	}
	const persistent, clean = "\xc0", "\xc2"
	subscription, queue := "\x00\x01"+text("a/b")+"\x01", queueName("device")

	connect("device", persistent)
	exchange(0x82, subscription, 5, "guest queue.create "+queue+" success", "guest binding.create amq.topic success")
	exchange(0x82, subscription, 5)
	exchange(0xa2, "\x00\x01"+text("a/b"), 4, "guest binding.delete amq.topic success")
	exchange(0x82, subscription, 5, "guest binding.create amq.topic success")
	conn.Close()
	connect("device", clean, "guest queue.delete "+queue+" success")
	conn.Close()
	connect("denied", clean)
	exchange(0x82, subscription, 5, "guest binding.create amq.topic denied")
	conn.Close()
}
