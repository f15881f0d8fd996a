package clienttest

import (
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	amqp "trine/internal/protocol/rabbitmq/amqp091"
)

func TestSettingsHoldForClients(t *testing.T) {
	h := newHouse(t, amqp.Options{ConnsMax: 2, ChannelMax: 3, FrameMax: 8192, Heartbeat: -1, MessageMax: 10,
		QueueType: "quorum"})
	c := h.dial()
	if c.Config.ChannelMax != 3 || c.Config.FrameSize != 8192 {
		t.Errorf("agreed on %+v", c.Config)
	}
	ch := open(t, c)
	declare(t, ch, "q", nil)
	if q := h.front.View().Queue("/", "q"); q.Kind != "quorum" {
		t.Errorf("it is a %s queue", q.Kind)
	}
	closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
	publish(t, ch, "", "q", "more than ten")
	if e := receive(t, closed); e.Code != 406 || !strings.Contains(e.Reason, "max size 10") {
		t.Error(e)
	}
	h.dial()
	if _, err := amqp091.Dial("amqp://guest:guest@" + h.server.Addr().String() + "/"); err == nil ||
		!strings.Contains(err.Error(), "node connection limit (2) is reached") {
		t.Errorf("a third connection: %v", err)
	}
}

type nobody struct{}

func (nobody) Mechanism() string { return "ANONYMOUS" }
func (nobody) Response() string  { return "" }

func TestAnonymousClientsAreGuestWhileThatHasItsFirstPassword(t *testing.T) {
	h := gatedHouse(t)
	dial := func() error {
		c, err := amqp091.DialConfig("amqp://"+h.server.Addr().String(), amqp091.Config{SASL: []amqp091.Authentication{nobody{}}})
		if err == nil {
			_ = c.Close()
		}
		return err
	}
	ok(t, dial())
	if status, b := ask(t, h.api(t), "PUT", "users/guest", "", []byte(`{"password":"other","tags":"administrator"}`)); status != 204 {
		t.Fatalf("%d %s", status, b)
	}
	if err := dial(); err == nil {
		t.Error("it came in with another password")
	}
}
