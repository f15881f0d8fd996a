package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	manyClients    = 200
	importedQueues = 5000
)

// topologyRows returns the rows that change the topology of three nodes. They count operations instead of messages.
func topologyRows() []*row {
	clients := func(n int, connect connector) loadFunc {
		return roundTrip{publishers: n, bytes: amqpBytes, connect: connect}.load
	}
	rs := []*row{
		{name: "topology-declare1-3", what: "one client declares classic queues", load: clients(1, connectDeclarer)},
		{name: "topology-declare200-3", what: "200 clients declare classic queues", load: clients(manyClients, connectDeclarer)},
		{name: "topology-bind1-3", what: "one client adds bindings", load: clients(1, connectBinder)},
		{name: "topology-bind200-3", what: "200 clients add bindings", load: clients(manyClients, connectBinder)},
		{name: "topology-import-3", what: "import 5,000 classic queues with a binding each", load: importLoad},
		{name: "replicated-lifecycle-3", what: "eight clients declare, use and delete classic queues; Trine has --replicas 3",
			replicated: true, load: clients(8, connectLifecycle)},
	}
	for _, r := range rs {
		r.peer, r.nodes = "rabbitmq", 3
	}
	return rs
}

func declareClassic(ch *amqp.Channel, name string) error {
	_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "classic"})
	return err
}

// numbered returns a round that performs one operation, each time with a new name.
func numbered(operation func(ctx context.Context, name string) error) round {
	prefix, n := fresh("topology"), 0
	return func(ctx context.Context) (int, error) {
		n++
		return 1, operation(ctx, fmt.Sprint(prefix, "-", n))
	}
}

func connectDeclarer(ctx context.Context, f *featureRun, _ []byte, _ int) (round, error) {
	return withAMQP(func(_ context.Context, a *amqpClient) round {
		return numbered(func(_ context.Context, name string) error { return declareClassic(a.publisher, name) })
	})(ctx, f)
}

func connectBinder(ctx context.Context, f *featureRun, _ []byte, _ int) (round, error) {
	return withAMQP(func(_ context.Context, a *amqpClient) round {
		exchange, queue := a.exchange("direct", nil), a.queue(fresh("bound"), "classic", nil)
		return numbered(func(_ context.Context, key string) error {
			return a.publisher.QueueBind(queue, key, exchange, false, nil)
		})
	})(ctx, f)
}

// connectLifecycle sends one confirmed message through each queue.
func connectLifecycle(ctx context.Context, f *featureRun, body []byte, _ int) (round, error) {
	return withAMQP(func(_ context.Context, a *amqpClient) round {
		return numbered(func(ctx context.Context, name string) error {
			if err := cmp.Or(declareClassic(a.publisher, name), a.publishConfirmed(ctx, "", name, body)); err != nil {
				return err
			}
			d, _, err := a.publisher.Get(name, false)
			if err := cmp.Or(err, checkSize(d.Body, body), d.Ack(false)); err != nil {
				return err
			}
			_, err = a.publisher.QueueDelete(name, false, false, false)
			return err
		})
	})(ctx, f)
}

// importLoad imports into a new virtual host, because the other broker keeps its definitions between runs.
func importLoad(ctx context.Context, c *cluster) (*load, error) {
	l, _ := newLoad(ctx)
	vhost, file := fresh("import"), definitions(1, importedQueues)
	l.close = func() { _ = c.manage(ctx, http.MethodDelete, "/api/vhosts/"+vhost, nil) }
	l.once = func(ctx context.Context) error {
		l.done.Add(importedQueues)
		return c.manage(ctx, http.MethodPost, "/api/definitions/"+vhost, file)
	}
	return l, c.manage(ctx, http.MethodPut, "/api/vhosts/"+vhost, []byte("{}"))
}
