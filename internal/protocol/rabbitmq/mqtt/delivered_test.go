package mqtt

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/mqtt/session"
)

func TestDeliveredIDsAreLimitedInAgeAndNumber(t *testing.T) {
	const start, age = 1 << 40, session.DeliveredAge
	var d deliveredIDs
	for i, step := range []struct {
		stamp  core.Stamp
		oldest int
	}{{0, 0}, {0, 0}, {start, 0}, {start + 1, 0}, {start + age, 0}, {start + age + 1, 3}, {start + 3*age, 6}} {
		d.add(uint64(i), step.stamp)
		for id := range i + 1 {
			if d.contains(uint64(id)) != (id >= step.oldest) || len(d.order) != len(d.set) {
				t.Fatalf("after message %d, the IDs are %v, want those from %d", i, d.set, step.oldest)
			}
		}
	}
	d = deliveredIDs{}
	d.add(0, 0)
	if d.add(1, start); len(d.order) != 2 {
		t.Error("the only inherited ID was forgotten")
	}
	for id := range uint64(session.DeliveredMax - 1) {
		d.add(id+2, start)
	}
	if d.contains(0) || !d.contains(1) {
		t.Errorf("%d IDs are remembered, want %d", len(d.set), session.DeliveredMax)
	}
}

func TestDeliveredIDsAreKeptWhileARepetitionMayBeInTheQueue(t *testing.T) {
	const start, horizon = 1 << 40, 1<<40 + session.DeliveredAge
	for name, c := range map[string]struct {
		change func(*conn)
		kept   bool
	}{
		"idle":             {func(*conn) {}, false},
		"new ID":           {func(c *conn) { c.rememberDelivered(2, start) }, true},
		"old message":      {func(c *conn) { c.outbound.delivered.queueStamp = horizon }, true},
		"newer message":    {func(c *conn) { c.outbound.delivered.queueStamp = horizon + 1 }, false},
		"requeued message": {func(c *conn) { c.outbound.requeued = true }, true},
		"pending message":  {func(c *conn) { c.outbound.pending = make([]delivery, 1) }, true},
		"unacknowledged":   {func(c *conn) { c.outbound.addInFlight(1, inFlight{}) }, true},
		"unsent output":    {func(c *conn) { c.wire.Out().B = []byte{0} }, true},
	} {
		now := core.Now{Mono: 1, Wall: start}
		s := &conn{wire: socket.NewSocketless(socket.Info{}, func() core.Now { return now })}
		s.rememberDelivered(1, start)
		s.outbound.delivered.queueStamp = horizon + 1 // it counts only for the first check
		check := func() bool {
			due := now.Mono + deliveredCheckInterval
			if got := s.expireDelivered(core.Now{Mono: due - 1}); got != due {
				t.Errorf("%s: the next check is at %d, want %d", name, got, due)
			}
			now.Mono = due
			return s.expireDelivered(now) == due+deliveredCheckInterval
		}
		first := check()
		if c.change(s); !first || check() != c.kept || s.outbound.delivered.contains(1) != c.kept {
			t.Errorf("%s: the IDs are %v", name, s.outbound.delivered.set)
		}
	}
}

func TestIdleConnectionForgetsItsDeliveredMessages(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		c := n.open("subscriber", receiveMaximum(1), cleanSession).subscribe("orders", 2)
		n.open("publisher").publish2(1, "first", false).complete(1)
		s := c.receive2("first").server()
		for _, want := range []int{1, 0} {
			pass(time.Duration(deliveredCheckInterval))
			s.locked(func() { n.expect("remembered messages", len(s.outbound.delivered.set), want) })
		}
	})
}
