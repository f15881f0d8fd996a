package amqp091

import (
	"log/slog"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/wire"
)

// withSlowAppends is a broker that delays appends, as during a failover.
type withSlowAppends struct {
	*fronttest.Broker
	delayed []core.Append
}

type slowLog struct {
	front.Log
	b *withSlowAppends
}

func (b *withSlowAppends) Log() front.Log { return slowLog{b.Broker.Log(), b} }

func (l slowLog) Append(all []core.Append) { l.b.delayed = append(l.b.delayed, all...) }

func TestGetFindsAnEarlierMessageOfItsConnectionThatIsDelayed(t *testing.T) {
	b := &withSlowAppends{Broker: fronttest.New()}
	t.Cleanup(b.Close)
	f := New(b, Options{Clock: b.Now, Log: slog.New(slog.DiscardHandler)})
	b.Idle()
	h := connect(f, b.Broker)
	h.call(t, &wire.QueueDeclare{Queue: "q", Durable: true})
	h.said()
	h.feed(wire.AppendMethod(message091(nil, 1, "", "q", "body", false), 1, &wire.BasicGet{Queue: "q"}))
	h.rest()
	if said := methods(t, h.said()); said != "" {
		t.Fatalf("the response came before the message was stored: %s", said)
	}
	b.Broker.Log().Append(b.delayed)
	h.rest()
	if said := methods(t, h.said()); !strings.Contains(said, "GetOk") {
		t.Errorf("got %q, want basic.get-ok", said)
	}
}
