package amqp091

import (
	"bytes"
	"fmt"
	"regexp"
	"testing"

	"trine/internal/protocol/rabbitmq/wire"
	"trine/tests/support/inventory"
)

func TestEveryMethodOfRabbitMQIsServedOrListed(t *testing.T) {
	refusal := regexp.MustCompile("(unimplemented|unexpected) method")
	inventory.Check(t, "testdata/methods.txt", func(entry string) bool {
		var class, method byte
		var name string
		if _, err := fmt.Sscan(entry, &class, &method, &name); err != nil {
			t.Fatalf("%s: %v", entry, err)
		}
		id := []byte{0, class, 0, method}
		m, err := wire.ParseMethod(append(id, make([]byte, 32)...)) // all fields are empty
		if err != nil || m.ID().Name() != name {
			return false
		}
		c := newClient(t)
		if bytes.Contains(hello(), id) {
			return c.conn.(*conn).channels[1] != nil
		}
		channel := uint16(1)
		if m.ID().Class() == wire.IDConnectionOpen.Class() {
			channel = 0
		}
		c.feed(wire.AppendMethod(nil, channel, m))
		return !refusal.Match(c.said())
	})
}
