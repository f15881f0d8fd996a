package stream

import (
	"context"
	"errors"
	"testing"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/service/auth"
)

// fixedDecider gives the same answer to every question.
type fixedDecider struct {
	allowed bool
	err     error
}

func (d fixedDecider) Allows(context.Context, auth.Question) (bool, error) { return d.allowed, d.err }

// delegate passes all checks to a backend, of which no decision is remembered yet.
func (g *gate) delegate(d auth.Decider) {
	id := &auth.Identity{Name: "guest", Backend: auth.HTTPBackend, Authorizer: auth.NewDecisionCache(d, 0).Delegate(nil)}
	g.delegated.Store(new(auth.Principal{User: "guest", Identity: id}.ForClient("")))
}

func (g *gate) HasBackends() bool { return g.delegated.Load() != nil }

func (g *gate) Authenticate(context.Context, auth.Credentials, socket.Info) (auth.Principal, error) {
	return *g.delegated.Load(), nil
}

func TestPublisherWithoutADecisionWaitsForTheBackend(t *testing.T) {
	t.Parallel()
	for want, backend := range map[wire.Code]fixedDecider{
		wire.OK: {allowed: true}, wire.AccessRefused: {}, wire.InternalError: {err: errors.New("down")},
	} {
		n := startNode(t)
		n.gate.delegate(fixedDecider{allowed: true})
		c := n.connect("s")
		c.call(wire.OK, declarePublisher(0, "", "s"))

		n.gate.delegate(backend)
		c.send(publish(0, 0, "first"))
		if want != wire.OK {
			c.expectError(0, want)
			c.expect(wire.MetadataUpdate)
			continue
		}
		c.send(publish(0, 1, "second"))
		c.expectConfirms(0, 2)
		c.call(wire.OK, subscribe(0, "s", first, 10))
		equal(t, "messages", c.receive(0, 2), []string{"first", "second"})
	}
}
