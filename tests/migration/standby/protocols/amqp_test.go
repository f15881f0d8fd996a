//go:build full

package protocols

import (
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func connect(t *testing.T, s *site.Site, vhost string) *amqp.Connection {
	t.Helper()
	conn := nodes.Must(amqp.Dial("amqp://guest:guest@" + s.Hosts[len(s.Hosts)-1] + "/" + vhost))(t)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func channel(t *testing.T, s *site.Site, vhost string) *amqp.Channel {
	t.Helper()
	ch := nodes.Must(connect(t, s, vhost).Channel())(t)
	check(t, ch.Confirm(false))
	return ch
}

func declare(t *testing.T, ch *amqp.Channel, queue string, arguments amqp.Table) {
	t.Helper()
	nodes.Must(ch.QueueDeclare(queue, true, false, false, false, arguments))(t)
}

func publish(t *testing.T, ch *amqp.Channel, exchange, key, body string, headers amqp.Table) {
	t.Helper()
	message := amqp.Publishing{Body: []byte(body), Headers: headers, DeliveryMode: amqp.Persistent}
	if !nodes.Must(ch.PublishWithDeferredConfirm(exchange, key, false, false, message))(t).Wait() {
		t.Fatalf("the message %q was rejected", body)
	}
}

func consume(t *testing.T, ch *amqp.Channel, queue string, n int, arguments amqp.Table) (bodies []string) {
	t.Helper()
	check(t, ch.Qos(n, 0, false))
	deliveries, ctx := nodes.Must(ch.Consume(queue, queue, false, false, false, false, arguments))(t), timeout(t)
	for len(bodies) < n {
		select {
		case d := <-deliveries:
			bodies = append(bodies, string(d.Body))
			check(t, d.Ack(false))
		case <-ctx.Done():
			t.Fatalf("got %q from %s, want %d messages", bodies, queue, n)
		}
	}
	check(t, ch.Cancel(queue, false))
	return bodies
}

func readStream(t *testing.T, s *site.Site, queue string, n int) []string {
	t.Helper()
	return consume(t, channel(t, s, ""), queue, n, amqp.Table{"x-stream-offset": "first"})
}

func bindings(t *testing.T, o *takeover) func(*testing.T) {
	ch, outer := channel(t, o.from, ""), o.name+"/outer"
	declare(t, ch, o.name, nil)
	check(t, ch.ExchangeDeclare(o.name, "topic", true, false, false, false, nil))
	check(t, ch.ExchangeDeclare(outer, "fanout", true, false, false, false, nil))
	check(t, ch.ExchangeBind(o.name, "", outer, false, nil))
	check(t, ch.QueueBind(o.name, "a.*", o.name, false, nil))
	check(t, ch.QueueBind(o.name, o.name, "amq.direct", false, nil))
	exclusive := nodes.Must(ch.QueueDeclare("", false, true, true, false, nil))(t)
	check(t, ch.QueueBind(exclusive.Name, "b.*", o.name, false, nil))
	publish(t, ch, outer, "a.b", "before", nil)
	return func(t *testing.T) {
		ch := channel(t, o.to, "")
		publish(t, ch, outer, "a.b", "through two exchanges", nil)
		publish(t, ch, "amq.direct", o.name, "predeclared", nil)
		equal(t, "messages", consume(t, ch, o.name, 3, nil), []string{"before", "through two exchanges", "predeclared"})
	}
}

func deadLetters(t *testing.T, o *takeover) func(*testing.T) {
	check(t, o.from.API("PUT", "guest:guest", "vhosts/"+o.name, "{}", nil))
	check(t, o.from.API("PUT", "guest:guest", "permissions/"+o.name+"/guest", `{"configure":".*","write":".*","read":".*"}`, nil))
	check(t, o.from.API("PUT", "guest:guest", "policies/"+o.name+"/expire",
		`{"pattern":"^work","definition":{"message-ttl":5000,"dead-letter-exchange":"","dead-letter-routing-key":"dead"}}`, nil))
	ch := channel(t, o.from, o.name)
	declare(t, ch, "dead", nil)
	declare(t, ch, "work", amqp.Table{"x-queue-type": "quorum"})
	publish(t, ch, "", "work", "expires", nil)
	return func(t *testing.T) {
		equal(t, "dead letters", consume(t, channel(t, o.to, o.name), "dead", 1, nil), []string{"expires"})
		check(t, o.to.API("GET", "guest:guest", "policies/"+o.name+"/expire", "", nil))
	}
}

// consistentHashing binds queues against the order of their names, which is the order in which a link copies them.
func consistentHashing(t *testing.T, o *takeover) func(*testing.T) {
	ch, queues := channel(t, o.from, ""), []string{o.name + "-c", o.name + "-b", o.name + "-a"}
	check(t, ch.ExchangeDeclare(o.name, "x-consistent-hash", true, false, false, false, nil))
	for _, queue := range queues {
		declare(t, ch, queue, nil)
		check(t, ch.QueueBind(queue, "1", o.name, false, nil))
	}
	routes := func(ch *amqp.Channel) map[string]string {
		for key := range 12 {
			publish(t, ch, o.name, fmt.Sprint(key), fmt.Sprint(key), nil)
		}
		routes := map[string]string{}
		for _, queue := range queues {
			for ok := true; ok; {
				d, found, err := ch.Get(queue, true)
				check(t, err)
				if ok = found; ok {
					routes[string(d.Body)] = queue
				}
			}
		}
		return routes
	}
	before := routes(ch)
	return func(t *testing.T) { equal(t, "routes", routes(channel(t, o.to, "")), before) }
}

func delayedExchange(t *testing.T, o *takeover) func(*testing.T) {
	ch := channel(t, o.from, "")
	declare(t, ch, o.name, nil)
	check(t, ch.ExchangeDeclare(o.name, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	check(t, ch.QueueBind(o.name, "", o.name, false, nil))
	publish(t, ch, o.name, "", "delayed", amqp.Table{"x-delay": 6000})
	return func(t *testing.T) {
		equal(t, "messages", consume(t, channel(t, o.to, ""), o.name, 1, nil), []string{"delayed"})
	}
}

func streamQueue(t *testing.T, o *takeover) func(*testing.T) {
	ch := channel(t, o.from, "")
	declare(t, ch, o.name, amqp.Table{"x-queue-type": "stream"})
	publish(t, ch, "", o.name, "before", nil)
	return func(t *testing.T) {
		publish(t, channel(t, o.to, ""), "", o.name, "after", nil)
		equal(t, "messages", readStream(t, o.to, o.name, 2), []string{"before", "after"})
	}
}

func recentHistory(t *testing.T, o *takeover) func(*testing.T) {
	ch := channel(t, o.from, "")
	check(t, ch.ExchangeDeclare(o.name, "x-recent-history", true, false, false, false, amqp.Table{"x-recent-history-length": int32(2)}))
	for _, body := range []string{"first", "second", "third"} {
		publish(t, ch, o.name, "", body, nil)
	}
	return func(t *testing.T) {
		ch := channel(t, o.to, "")
		declare(t, ch, o.name, nil)
		check(t, ch.QueueBind(o.name, "", o.name, false, nil))
		equal(t, "history", consume(t, ch, o.name, 2, nil), []string{"second", "third"})
	}
}
