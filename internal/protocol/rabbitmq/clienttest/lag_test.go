package clienttest

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	amqp "trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

// late is a seam whose node learns of changes only when it asks what was agreed.
type late struct {
	*fronttest.Broker
	changes atomic.Pointer[[]core.Change]
}

type lateCluster struct {
	front.Cluster
	l *late
}

func (l *late) Cluster() front.Cluster { return lateCluster{l.Broker.Cluster(), l} }

func (c lateCluster) Sync(done func(error)) {
	c.l.Broker.Cluster().Put(*c.l.changes.Load(), func(core.Revision, error) {
		c.Cluster.Sync(done)
	})
}

// TestNobodyIsRefusedForWhatAnotherNodeKnows: a user and a virtual host that were made
// through another node a moment ago are there when a client logs in.
func TestNobodyIsRefusedForWhatAnotherNodeKnows(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	ok(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	ok(t, g.Await(ctx))
	user, err := auth.PutUser(auth.Account{Name: "ann"}, "secret", auth.MinHashCost, rand.Reader)
	ok(t, err)
	permit, err := auth.Permit("ann", "new", auth.Permission{})
	ok(t, err)
	l := &late{Broker: b}
	l.changes.Store(&[]core.Change{user})
	h := houseOnSeam(t, l, b, amqp.Options{Gate: g})
	dial := func(password, host string) error {
		c, err := amqp091.DialConfig("amqp://"+h.server.Addr().String(), amqp091.Config{Vhost: host,
			SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: "ann", Password: password}}})
		if err == nil {
			_ = c.Close()
		}
		return err
	}
	if err := dial("secret", "new"); said(err) != "530 NOT_ALLOWED - vhost new not found" {
		t.Errorf("a user who has come, a host that has not: %v", err)
	}
	l.changes.Store(&[]core.Change{topology.PutHost("new", topology.HostDoc{}), permit})
	ok(t, dial("secret", "new"))
	if err := dial("other", "new"); said(err) != "403 username or password not allowed" {
		t.Errorf("another password: %v", err)
	}
}
