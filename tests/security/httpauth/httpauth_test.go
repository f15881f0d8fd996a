//go:build full

package httpauth

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const timeout = time.Minute

var (
	check  = nodes.Check
	poller = nodes.Poller{Timeout: timeout, Interval: 10 * time.Millisecond}
)

// site is a node that asks a service.
type site struct {
	*service
	host string
}

func TestHTTPBackend(t *testing.T) {
	s := site{startService(t), nodes.Host()}
	settings := "auth_backends.1=internal,auth_backends.2=cache,auth_cache.cached_backend=http,auth_cache.cache_ttl=50," +
		"auth_http.http_method=post,auth_http.request_timeout=60000"
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		settings += fmt.Sprintf(",auth_http.%s_path=%s/%[1]s", path, s.url)
	}
	audit := filepath.Join(t.TempDir(), "audit.jsonl")
	servers := nodes.NewServers(t, []string{s.host}, func(n *launch.Node) []string {
		n.Enable = []string{"mqtt", "stomp"}
		return []string{"--amqp-settings", settings, "--audit-stream", "--audit-file", audit}
	})
	servers.Start(t, timeout)
	check(t, nodes.API(s.host, "PUT", "guest:guest", "vhosts/secret", nil, nil))

	t.Run("logins", s.testLogins)
	t.Run("AMQP 0-9-1 operations", s.testOperations)
	t.Run("AMQP 0-9-1 order", s.testOrder)
	t.Run("hung service", s.testHungService)
	t.Run("AMQP 1.0", s.testAMQP10)
	t.Run("streams", s.testStreams)
	t.Run("STOMP", s.testSTOMP)
	t.Run("MQTT", s.testMQTT)
	t.Run("MQTT client that leaves", s.testMQTTLastMessage)
	t.Run("Kafka", s.testKafka)
	t.Run("HTTP API", s.testAPI)
	if log := servers.Nodes[0].Output(); strings.Contains(log, password) || !strings.Contains(log, "authorization backend is unavailable") {
		t.Error("the log must report the failure of the service, and contain no password")
	}
	poller.Until(t, "the audit log has a record of a user of the backend", func() bool {
		records := string(nodes.Must(os.ReadFile(audit))(t))
		if strings.Contains(records, password) {
			t.Fatal("the audit log contains a password")
		}
		return strings.Contains(records, "carol")
	})
}

func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

func receive[T any](t *testing.T, from <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(timeout):
		t.Fatalf("timed out waiting for a %T", v)
	}
	return v
}

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one with %q", err, text)
	}
}

func (s site) dial(t *testing.T, user string) *amqp091.Connection {
	t.Helper()
	secret := password
	if user == "guest" {
		secret = user
	}
	c := nodes.Must(amqp091.Dial("amqp://" + user + ":" + secret + "@" + s.host))(t)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// sink returns a function that expects messages with these bodies, in order, from amq.topic with the keys prefix.#.
func (s site) sink(t *testing.T, prefix string) (expect func(bodies ...string)) {
	ch := nodes.Must(s.dial(t, "guest").Channel())(t)
	q := nodes.Must(ch.QueueDeclare("", false, false, true, false, nil))(t)
	check(t, ch.QueueBind(q.Name, prefix+".#", "amq.topic", false, nil))
	deliveries := nodes.Must(ch.Consume(q.Name, "", true, false, false, false, nil))(t)
	return func(bodies ...string) {
		t.Helper()
		for _, want := range bodies {
			if got := string(receive(t, deliveries).Body); got != want {
				t.Fatalf("got message %q, want %q", got, want)
			}
		}
	}
}

// pipeline returns routing keys of which the second is "slow", the fourth is new, and the others are known.
func pipeline(prefix string) []string {
	return []string{prefix + ".known", prefix + ".slow", prefix + ".known", prefix + ".new", prefix + ".known"}
}

var pipelineBodies = []string{"0", "1", "2", "3", "4"}

func publish(t *testing.T, ch *amqp091.Channel, key, body string) {
	t.Helper()
	check(t, ch.Publish("amq.topic", key, false, false, amqp091.Publishing{Body: []byte(body)}))
}

func (s site) testLogins(t *testing.T) {
	s.dial(t, "alice")
	s.await(t, "path=/vhost&username=alice&vhost=/&tags=management")
	_, err := amqp091.Dial("amqp://alice:wrong@" + s.host)
	expectError(t, err, "403")
	_, err = amqp091.Dial("amqp://alice:" + password + "@" + s.host + "/secret")
	expectError(t, err, "access to vhost 'secret' refused for user 'alice'")
	s.respond(t, func(form url.Values) string { return map[string]string{"/vhost": "oops"}[form.Get("path")] })
	if _, err = amqp091.Dial("amqp://unlucky:" + password + "@" + s.host); err == nil {
		t.Error("a virtual host was opened without a decision")
	}
}

// testOperations runs each operation as a new user, so that it finds no decision, with an allowed and a denied name.
func (s site) testOperations(t *testing.T) {
	ignore := func(_ any, err error) error { return err }
	admin := nodes.Must(s.dial(t, "guest").Channel())(t)
	for i, do := range []func(ch *amqp091.Channel, name string) error{
		func(ch *amqp091.Channel, n string) error {
			return ignore(ch.QueueDeclare(n, true, false, false, false, nil))
		},
		func(ch *amqp091.Channel, n string) error {
			return ignore(ch.QueueDeclarePassive(n, true, false, false, false, nil))
		},
		func(ch *amqp091.Channel, n string) error {
			return ignore(ch.QueueDeclare("", false, false, true, false, amqp091.Table{"x-dead-letter-exchange": n}))
		},
		func(ch *amqp091.Channel, n string) error {
			return ch.ExchangeDeclare(n, "topic", true, false, false, false, nil)
		},
		func(ch *amqp091.Channel, n string) error {
			return ch.ExchangeDeclarePassive(n, "topic", true, false, false, false, nil)
		},
		func(ch *amqp091.Channel, n string) error { return ch.QueueBind("open", n, "amq.topic", false, nil) },
		func(ch *amqp091.Channel, n string) error { return ch.QueueUnbind(n, "open", "amq.topic", nil) },
		func(ch *amqp091.Channel, n string) error { return ch.ExchangeBind(n, "k", "amq.direct", false, nil) },
		func(ch *amqp091.Channel, n string) error {
			return ignore(ch.Consume(n, "", true, false, false, false, nil))
		},
		func(ch *amqp091.Channel, n string) error { return ignore(ch.QueuePurge(n, false)) },
		func(ch *amqp091.Channel, n string) error {
			_, _, err := ch.Get(n, true)
			return err
		},
		func(ch *amqp091.Channel, n string) error {
			closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
			if errors.Join(ch.Tx(), ch.Publish("open", "k", false, false, amqp091.Publishing{Headers: amqp091.Table{"CC": []any{n}}}),
				ch.TxCommit()) != nil {
				return receive(t, closed)
			}
			return nil
		},
		func(ch *amqp091.Channel, n string) error { return ignore(ch.QueueDelete(n, false, false, false)) },
		func(ch *amqp091.Channel, n string) error { return ch.ExchangeDelete(n, false, false) },
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			c := s.dial(t, "operator"+strconv.Itoa(i))
			check(t, do(nodes.Must(c.Channel())(t), "open"))
			expectError(t, do(nodes.Must(c.Channel())(t), "secret"), "refused for user 'operator")
		})
	}
	expectError(t, ignore(admin.QueueDeclarePassive("secret", true, false, false, false, nil)), "NOT_FOUND")
}

func (s site) testOrder(t *testing.T) {
	expect, c := s.sink(t, "order"), s.dial(t, "alice")
	ch, release := nodes.Must(c.Channel())(t), s.hold(t, "routing_key=order.slow")
	for i, key := range pipeline("order") {
		publish(t, ch, key, pipelineBodies[i])
	}
	s.await(t, "routing_key=order.slow")
	publish(t, nodes.Must(c.Channel())(t), "order.known", "other channel")
	expect("0", "other channel")
	release("allow")
	expect(pipelineBodies[1:]...)
}

func (s site) testHungService(t *testing.T) {
	expect, c := s.sink(t, "hung"), s.dial(t, "bob")
	ch, waiting := nodes.Must(c.Channel())(t), nodes.Must(c.Channel())(t)
	closed, revoked := waiting.NotifyClose(make(chan *amqp091.Error, 1)), ch.NotifyClose(make(chan *amqp091.Error, 1))
	roundTrip := func() bool {
		publish(t, ch, "hung.known", "known")
		expect("known")
		return true
	}
	roundTrip()

	const known = "routing_key=hung.known"
	release, asked := s.hold(t, "username=bob"), s.count(known)
	publish(t, waiting, "hung.new", "undecided")
	poller.Until(t, "the expired decision is refreshed", func() bool { return roundTrip() && s.count(known) > asked })
	roundTrip()
	s.dial(t, "guest")

	release("oops")
	if e := receive(t, closed); e.Code != amqp091.AccessRefused || !strings.Contains(e.Reason, "could not be checked") {
		t.Errorf("the channel without a decision was closed with %v", e)
	}
	roundTrip()

	s.respond(t, func(form url.Values) string { return map[string]string{"hung.known": "deny"}[form.Get("routing_key")] })
	poller.Until(t, "the revocation takes effect", func() bool {
		return ch.Publish("amq.topic", "hung.known", false, false, amqp091.Publishing{}) != nil
	})
	expectError(t, receive(t, revoked), "write access to topic 'hung.known' in exchange 'amq.topic' in vhost '/' refused")
}

func (s site) testAPI(t *testing.T) {
	api := func(method, path string, body, answer any) error {
		return nodes.API(s.host, method, "carol:"+password, path, body, answer)
	}
	check(t, api("PUT", "queues/%2F/api", map[string]any{"durable": true}, nil))
	expectError(t, api("PUT", "queues/%2F/secret", map[string]any{"durable": true}, nil), "401")
	expectError(t, api("GET", "queues/secret", nil, nil), "401")
	expectError(t, api("GET", "users", nil, nil), "401")
	var vhosts []struct{ Name string }
	if check(t, api("GET", "vhosts", nil, &vhosts)); !slices.Equal(vhosts, []struct{ Name string }{{"/"}}) {
		t.Errorf("got the virtual hosts %v", vhosts)
	}
}
