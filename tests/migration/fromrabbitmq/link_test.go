//go:build full

package fromrabbitmq

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/tests/support/nodes"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestMigrationFromTrine(t *testing.T) {
	const source = "127.0.81.1"
	cert, key := certificate(t, source)
	nodes.Serve(t, patience, []string{source}, "--amqps", source+":5671", "--https", source+":15671", "--tls-cert", cert, "--tls-key", key)
	testFeatures(t, source, 250)
	t.Run("procedure under load", func(t *testing.T) { testProcedure(t, source, 1000, nil) })
}

// testFeatures runs the tests that need one node on each side.
func testFeatures(t *testing.T, source string, queues int) {
	const dest = "127.0.82.1"
	nodes.Serve(t, patience, []string{dest}, "--amqp-settings", "max_message_size=1MB")
	var running sync.WaitGroup // the tests mostly wait for statistics, so they all run at once
	for name, test := range map[string]func(t *testing.T, from, to site){
		"refusals":    testRefusals,
		"definitions": testDefinitions,
		"selection":   testSelection,
		"messages":    testMessages,
		"demand":      testDemand,
		"repeats":     testRepeats,
		"consumers":   testSoleConsumers,
		"limits":      testLengthLimits,
		"refused":     testRefusedMessage,
		"blocked":     testBlockedQueue,
		"uncounted":   testUncountedQueue,
		"late":        testLateStatistics,
		"protocols":   testOtherProtocols,
		"expiry":      testExpiringQueue,
		"cutover":     testCutover,
		"many":        func(t *testing.T, from, to site) { testManyQueues(t, from, to, queues) },
	} {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				from, to := newSites(t, source, dest, name)
				test(t, from, to)
			})
		})
	}
	running.Wait()
}

func testRefusals(t *testing.T, from, to site) {
	from.put("users/viewer", object{"password": "hunter2", "tags": "monitoring"})
	from.put("permissions/VHOST/viewer", allPermissions)
	for want, change := range map[string]object{
		"login failed":              {"password": "hunter2"},
		"tag administrator":         {"user": "viewer", "password": "hunter2"},
		"name and password":         {"user": nil},
		"cannot open virtual host":  {"vhost": "missing"},
		"connection refused":        {"management": "http://" + from.host + ":1"},
		"with --vhost":              {"from": []string{"amqp://" + from.host + "/refusals"}},
		"is a node of this cluster": {"from": []string{"amqp://" + to.host}, "vhost": "/"},
		"does not use TLS":          {"management": "https://" + from.host + ":15672"},
		"has no topics":             {"topics": []string{"a"}},
		"unknown mechanism":         {"mechanism": "SCRAM-SHA-256"},
	} {
		spec := from.spec()
		maps.Copy(spec, change)
		maps.DeleteFunc(spec, func(_ string, value any) bool { return value == nil })
		err := to.api("POST", "trine/v1/links", spec, nil)
		if check(t, contains(err, want)); contains(err, "hunter2") == nil {
			t.Errorf("the error contains the password: %v", err)
		}
	}
	check(t, contains(to.show("vhosts/VHOST"), "404"))
}

func testDefinitions(t *testing.T, from, to site) {
	for _, user := range []string{"app", "operator", "leaver"} {
		from.put("users/"+user, object{"password": "old", "tags": ""})
		from.put("permissions/VHOST/"+user, object{"configure": "^$", "write": ".*", "read": "^orders$"})
	}
	from.put("users/outsider", object{"password": "old", "tags": ""})
	from.put("topic-permissions/VHOST/app", object{"exchange": "events", "write": "^allowed$", "read": ".*"})
	to.put("users/operator", object{"password": "new", "tags": "administrator"})
	from.put("exchanges/VHOST/events", object{"type": "topic", "durable": true})
	from.declare("orders", object{"x-queue-type": "quorum"})
	from.declare("log", object{"x-queue-type": "stream"})
	from.put("queues/VHOST/temporary", object{"durable": true, "auto_delete": true})
	from.bind("events", "orders", "first")
	from.bind("events", "temporary", "#")
	from.put("policies/VHOST/ttl", object{"pattern": "^orders$", "definition": object{"message-ttl": 600000}})
	from.put("operator-policies/VHOST/cap", object{"pattern": "^orders$", "apply-to": "queues", "definition": object{"max-length": 77}})
	from.put("vhost-limits/VHOST/max-queues", object{"value": 50})
	from.put("parameters/shovel/VHOST/copy", object{"value": object{"src-uri": "amqp:///definitions", "src-queue": "orders",
		"dest-uri": "amqp://" + from.host + ":1", "dest-queue": "elsewhere", "reconnect-delay": 60}})

	to.link(from)
	to.await(`user "operator" already exists`, `shovel "copy" was imported, but stays stopped`,
		"not linked (stream)", "not linked (auto-delete queue)")
	for path, want := range map[string][]string{
		"vhosts/VHOST":                {"description:imported"},
		"vhost-limits/VHOST":          {"max-queues:50"},
		"queues/VHOST/orders":         {"type:quorum", "message-ttl:600000", "max-length:77"},
		"queues/VHOST/log":            {"type:stream"},
		"queues/VHOST/temporary":      {"404"},
		"bindings/VHOST":              {"routing_key:first"},
		"users/outsider":              {"404"},
		"permissions/VHOST/app":       {"read:^orders$"},
		"permissions/VHOST/operator":  {"404"},
		"topic-permissions/VHOST/app": {"write:^allowed$"},
		"shovels/VHOST":               {"trine_state:stopped"},
	} {
		check(t, contains(to.show(path), want...))
	}
	check(t, to.apiAs("operator:new", "GET", "users", nil, nil))
	_, disconnect, err := to.dial("app:old")
	check(t, err)
	disconnect()

	// What the operator deletes stays deleted, also after a restart of the link. New objects still arrive.
	for _, path := range []string{"users/leaver", "permissions/VHOST/app", "policies/VHOST/ttl", "bindings/VHOST/e/events/q/orders/first"} {
		check(t, to.api("DELETE", path, nil, nil))
	}
	addresses := []string{"amqp://127.0.81.9", "amqp://" + from.host} // the first one is down
	check(t, contains(to.api("PUT", "trine/v1/links/VHOST", object{"from": addresses}, nil), "password again"))
	to.put("trine/v1/links/VHOST", object{"from": addresses, "password": "guest"})
	to.put("trine/v1/links/VHOST", object{"mechanism": "amqplain"})
	from.bind("events", "orders", "second")
	eventually(t, func() error { return contains(to.show("bindings/VHOST"), "routing_key:second") })
	for _, path := range []string{"users/leaver", "permissions/VHOST/app", "policies/VHOST/ttl", "bindings/VHOST/e/events/q/orders/first"} {
		check(t, contains(to.show(path), "404"))
	}
	check(t, to.api("DELETE", "queues/VHOST/orders", nil, nil))
	to.refresh()
	check(t, contains(to.show("bindings/VHOST"), "routing_key:first", "routing_key:second"))
}

func testSelection(t *testing.T, from, to site) {
	for _, queue := range []string{"a-1", "a-2", "b-1"} {
		from.declare(queue, nil)
		from.bind("amq.fanout", queue, "")
	}
	to.put("vhosts/VHOST", object{})
	to.declare("a-2", object{"x-queue-type": "stream"})
	from.consume("b-1", 1, false)
	to.link(from, "a-*")
	to.await("Total:2", `also routes to queue "b-1"`)
	check(t, contains(to.show("queues/VHOST/b-1"), "404"))
	if obstacles := to.refresh(); len(obstacles) != 1 || contains(obstacles, `queue "a-2" cannot be moved: a stream`) != nil {
		t.Errorf("obstacles: %q", obstacles)
	}
	eventually(t, func() error { // no connection stays open
		from.publish("", "a-1", numbered(1)...)
		time.Sleep(time.Second)
		return contains(to.refresh(), `queue "a-1" has active publishers`)
	})
}

// sample has every property, and headers of several types.
var sample = amqp.Publishing{ContentType: "text/plain", ContentEncoding: "utf-8", DeliveryMode: 2, Priority: 3,
	CorrelationId: "c", ReplyTo: "r", Expiration: "600000", MessageId: "m", Timestamp: time.Unix(1700000000, 0), Type: "t",
	UserId: "guest", AppId: "a", Body: []byte(strings.Repeat("x", 300_000)),
	Headers: amqp.Table{"int16": int16(1), "bytes": []byte{0, 255}, "CC": []any{"other"}}}

func testMessages(t *testing.T, from, to site) {
	from.put("exchanges/VHOST/events", object{"type": "topic", "durable": true})
	from.declare("work", object{"x-dead-letter-exchange": "amq.direct"})
	from.declare("other", nil)
	from.declare("dead", object{"x-dead-letter-exchange": "events"})
	from.declare("ranked", object{"x-max-priority": 5})
	from.bind("events", "work", "order.*")
	from.bind("events", "other", "#")
	from.bind("amq.direct", "dead", "order.created")
	to.link(from)

	from.publish("events", "order.created", sample)
	work, disconnect := to.consume("work", 1, false)
	d := next(t, work)
	got := amqp.Publishing{ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode,
		Priority: d.Priority, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Expiration: d.Expiration, MessageId: d.MessageId,
		Timestamp: d.Timestamp, Type: d.Type, UserId: d.UserId, AppId: d.AppId, Body: d.Body, Headers: d.Headers}
	if !reflect.DeepEqual(got, sample) || d.Exchange != "events" || d.RoutingKey != "order.created" {
		got.Body = nil
		t.Errorf("got exchange %q, key %q and %+v", d.Exchange, d.RoutingKey, got)
	}
	to.awaitReady("other", 0, 0) // it was not routed again
	check(t, d.Reject(false))
	to.awaitReady("dead", 1, 1)
	disconnect()
	dead, disconnect := to.consume("dead", 1, false)
	d = next(t, dead)
	check(t, contains(d.Headers["x-death"], "count:1", "exchange:events", "order.created"))
	check(t, d.Ack(false))
	disconnect()

	// A message that has died once on the source dies for the second time here.
	to.await("Name:queue work State:idle", "Name:queue dead State:idle")
	from.publish("events", "order.created", amqp.Publishing{Body: []byte("retried")})
	for _, queue := range []string{"work", "dead"} {
		deliveries, disconnect := from.consume(queue, 1, false)
		check(t, next(t, deliveries).Reject(false))
		disconnect()
	}
	work, _ = to.consume("work", 1, false)
	check(t, next(t, work).Reject(false))
	dead, _ = to.consume("dead", 1, false)
	check(t, contains(next(t, dead).Headers["x-death"], "count:2"))

	ranked := numbered(300)
	for i := range ranked {
		ranked[i].Priority = uint8(5 - i/100)
	}
	from.publish("", "ranked", append(ranked[100:], ranked[:100]...)...)
	deliveries, _ := to.consume("ranked", 10, false)
	expectNumbered(t, deliveries, 0, 300)
}

func testDemand(t *testing.T, from, to site) {
	const messages = 3000
	// With this limit, a message that the link requeued would be lost.
	from.declare("jobs", object{"x-queue-type": "quorum", "x-delivery-limit": 0})
	from.publish("", "jobs", numbered(messages)...)
	to.link(from)
	to.await("Name:queue jobs State:idle", fmt.Sprint("Backlog:", messages))
	to.awaitReady("jobs", 0, 0)

	deliveries, _ := to.consume("jobs", 1, false)
	first := next(t, deliveries)
	to.await("Name:queue jobs State:idle")
	from.awaitReady("jobs", messages-500, messages-1) // a busy consumer gets little more than it can take
	check(t, first.Ack(false))
	expectNumbered(t, deliveries, 1, 1000)

	_, err := to.command("pause", nil)
	check(t, err)
	to.await("Paused:true", "State:paused")
	_, err = to.command("cutover", nil)
	check(t, contains(err, "is paused"))
	eventually(t, func() error {
		if connections := from.show("vhosts/VHOST/connections"); contains(connections, "Trine link") == nil {
			return fmt.Errorf("a paused link has connections: %v", connections)
		}
		return nil
	})
	from.awaitReady("jobs", 1000, 2000)
	_, err = to.command("resume", nil)
	check(t, err)
	expectNumbered(t, deliveries, 1000, messages)
}

func testRepeats(t *testing.T, from, to site) {
	from.declare("jobs", nil)
	from.publish("", "jobs", numbered(2)...)
	ch, closeChannel := from.channel()
	_, _, err := ch.Get("jobs", false)
	check(t, err)
	closeChannel()
	from.awaitReady("jobs", 2, 2)
	to.link(from)
	to.await("Name:queue jobs")
	deliveries, _ := to.consume("jobs", 10, false)
	if repeated, fresh := next(t, deliveries), next(t, deliveries); !repeated.Redelivered || fresh.Redelivered {
		t.Errorf("got redelivered %v for the repeated message, and %v for the other one", repeated.Redelivered, fresh.Redelivered)
	}
}

func testSoleConsumers(t *testing.T, from, to site) {
	from.declare("exclusive", nil)
	from.declare("single", object{"x-single-active-consumer": true})
	from.declare("single-quorum", object{"x-single-active-consumer": true, "x-queue-type": "quorum"})
	to.link(from)
	for _, queue := range []string{"exclusive", "single", "single-quorum"} {
		old, disconnect := from.consume(queue, 1, queue == "exclusive")
		moved, _ := to.consume(queue, 1, queue == "exclusive")
		if queue == "exclusive" {
			to.await("waiting for the exclusive consumer", "Problems:0")
		} else {
			to.await("Name:queue " + queue + " State:consuming")
		}
		from.publish("", queue, numbered(20)...)
		expectNumbered(t, old, 0, 10)
		next(t, old) // it stays unacknowledged
		disconnect()
		expectNumbered(t, moved, 10, 20)
	}
}

func testLengthLimits(t *testing.T, from, to site) {
	limits := map[string]object{
		"drop-head":    {"x-max-length": 10},
		"drop-bytes":   {"x-max-length-bytes": 100},
		"reject":       {"x-max-length": 10, "x-overflow": "reject-publish", "x-queue-type": "quorum"},
		"reject-bytes": {"x-max-length-bytes": 100, "x-overflow": "reject-publish"},
		"reject-dlx":   {"x-max-length": 10, "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "amq.fanout"},
	}
	to.put("vhosts/VHOST", object{})
	to.declare("dead", nil)
	to.bind("amq.fanout", "dead", "")
	for queue, arguments := range limits {
		from.declare(queue, nil)
		from.publish("", queue, numbered(100)...)
		to.declare(queue, arguments)
	}
	to.link(from)
	_, err := to.command("cutover", object{"force": true, "timeout_ms": 3000})
	check(t, contains(err, "is not complete"))
	to.await("Phase:draining", "messages left", "is full")
	for queue := range limits {
		to.awaitReady(queue, 1, 10)
	}
	for queue := range limits {
		deliveries, _ := to.consume(queue, 5, false)
		expectNumbered(t, deliveries, 0, 100)
	}
	to.await("Phase:complete")
	to.awaitReady("dead", 0, 0)
}

func testRefusedMessage(t *testing.T, from, to site) {
	from.declare("large", object{"x-queue-type": "quorum", "x-delivery-limit": 1})
	from.declare("small", nil)
	from.publish("", "large", append(numbered(3), amqp.Publishing{Body: make([]byte, 2<<20)})...)
	to.link(from)
	large, _ := to.consume("large", 10, false)
	to.await("Problems:1", "larger than configured max size")
	expectNumbered(t, large, 0, 3)
	small, _ := to.consume("small", 10, false)
	from.publish("", "small", numbered(3)...)
	expectNumbered(t, small, 0, 3)
	time.Sleep(5 * time.Second) // two retries, which would exceed the delivery limit if they requeued the message
	_, err := to.command("pause", nil)
	check(t, err)
	from.awaitReady("large", 1, 4)
}

func testExpiringQueue(t *testing.T, from, to site) {
	from.declare("jobs", object{"x-queue-type": "quorum"})
	from.publish("", "jobs", numbered(600)...)
	to.link(from)
	deliveries, _ := to.consume("jobs", 1, false)
	first := next(t, deliveries)
	_, disconnect := from.consume("jobs", 1, false)
	for _, s := range []site{from, to} {
		s.put("policies/VHOST/expiry", object{"pattern": "", "apply-to": "queues", "definition": object{"expires": 2000}})
	}
	check(t, first.Ack(false))
	for range 299 { // more than the link has moved so far, so that it is consuming again
		check(t, next(t, deliveries).Ack(false))
	}
	disconnect()
	time.Sleep(5 * time.Second) // the local consumer is busy
	for range 300 {
		check(t, next(t, deliveries).Ack(false))
	}
}

func testCutover(t *testing.T, from, to site) {
	from.declare("orders", object{"x-queue-type": "quorum"})
	from.declare("held", nil)
	from.publish("", "orders", numbered(2500)...)
	publisher, disconnectPublisher := from.channel()
	check(t, publisher.Publish("", "held", false, false, amqp.Publishing{}))
	from.awaitReady("held", 1, 1)
	_, disconnectConsumer := from.consume("orders", 1, false)
	getter, disconnectGetter := from.channel()
	_, _, err := getter.Get("held", false)
	check(t, err)
	to.link(from)
	to.await("the source has 1 publisher (guest@", "on the source: 1 consumer (guest@")

	result, err := to.command("cutover", nil)
	check(t, err)
	check(t, contains(result.Obstacles, "the source has 1 publisher", `queue "orders" has 1 consumer`))
	to.await("Phase:following")
	eventually(t, func() error { // only RabbitMQ's statistics count unacknowledged messages, and they lag
		return contains(to.api("DELETE", "trine/v1/links/VHOST", nil, nil), "the source still has 250", "in 2 queues")
	})
	disconnectPublisher()
	disconnectConsumer()
	to.awaitNoObstacles()

	// The message that basic.get left unacknowledged delays the cutover until it is ready again.
	_, err = to.cutoverWhenClear(object{"timeout_ms": 1000})
	check(t, contains(err, "is not complete"))
	to.awaitReady("orders", 2500, 2500)
	to.await("Phase:draining", `1 message in queue "held"`)
	_, err = to.command("cutover", object{"abort": true})
	check(t, err)
	to.await("Phase:following")
	disconnectGetter()
	if _, err = to.command("cutover", object{"abort": true}); err == nil || !strings.Contains(err.Error(), "nothing was aborted") {
		t.Errorf("a second abort: %v", err)
	}
	result, err = to.cutoverWhenClear(nil)
	check(t, err)
	check(t, contains(result, "Obstacles:[]", "Completed:[queue held queue orders]"))
	to.awaitReady("held", 1, 1)

	from.put("users/latecomer", object{"password": "secret", "tags": "administrator"})
	from.put("permissions/VHOST/latecomer", allPermissions)
	from.declare("late", nil)
	from.publish("", "late", numbered(3)...)
	to.await("Phase:complete", "moved 3 messages that arrived on the source after the cutover")
	to.awaitReady("late", 3, 3)
	check(t, contains(to.show("users/latecomer"), "404"))
	eventually(t, func() error { return to.api("DELETE", "trine/v1/links/VHOST", nil, nil) })
}

func testManyQueues(t *testing.T, from, to site, queues int) {
	ch, disconnect := from.channel()
	for i := range queues {
		_, err := ch.QueueDeclare(fmt.Sprint("q", i), true, false, false, false, nil)
		check(t, err)
		check(t, ch.QueueBind(fmt.Sprint("q", i), "", "amq.fanout", false, nil))
	}
	disconnect()
	from.publish("amq.fanout", "", numbered(2)...)
	to.link(from)
	result, err := to.command("cutover", object{"force": true})
	check(t, err)
	if len(result.Completed) != queues {
		t.Fatalf("%d of %d queues are complete", len(result.Completed), queues)
	}
	ch, _ = to.channel()
	for i := range queues {
		eventually(t, func() error {
			q, err := ch.QueueDeclarePassive(fmt.Sprint("q", i), true, false, false, false, nil)
			check(t, err)
			return contains(q, "Messages:2 ")
		})
	}
	eventually(t, func() error { // the list of connections lags
		n := strings.Count(fmt.Sprint(from.show("vhosts/VHOST/connections")), "connection_name:Trine link")
		if n < queues/100 || n > queues/100+2 {
			return fmt.Errorf("%d queues use %d connections", queues, n)
		}
		t.Logf("%d queues use %d connections", queues, n)
		return nil
	})
}
