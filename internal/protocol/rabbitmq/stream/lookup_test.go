package stream

import (
	"testing"

	"trine/internal/protocol/rabbitmq/stream/wire"
)

func TestLookupsRevealNothingWithoutPermission(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.connect()
	c.call(wire.OK, createSuperStream("shared", "shared-0", "shared-1"))
	c.call(wire.OK, createSuperStream("secret", "secret-0"))
	for _, name := range []string{"shared", "shared-0", "secret", "secret-0", "missing"} {
		n.gate.denied.Store(name, true)
	}

	for name, want := range map[string]wire.Code{"shared-1": wire.OK, "other": wire.StreamDoesNotExist,
		"secret-0": wire.AccessRefused, "missing": wire.AccessRefused} {
		c.send(command(wire.Metadata).Texts([]string{name}))
		f := c.expect(wire.Metadata | wire.Response)
		f.Uint32()
		for range f.Uint32() {
			_, _, _ = f.Uint16(), f.Text(), f.Uint32()
		}
		equal(t, "metadata", []any{f.Uint32(), f.Text(), wire.Code(f.Uint16())}, []any{uint32(1), name, want})
	}
	// A permission on one partition is enough for its super stream.
	for name, want := range map[string]wire.Code{"shared": wire.OK, "other": wire.StreamDoesNotExist,
		"secret": wire.AccessRefused, "missing": wire.AccessRefused} {
		c.call(want, command(wire.Partitions).Text(name))
		c.call(want, command(wire.Route).Text("0").Text(name))
	}
}
