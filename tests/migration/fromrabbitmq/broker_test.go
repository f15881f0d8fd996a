//go:build full

package fromrabbitmq

import (
	"crypto/x509/pkix"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/server/certtest"
	"trine/internal/service/links"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const patience = 2 * time.Minute

type object = map[string]any

// certificate returns a certificate for host, which the nodes that the test starts afterwards trust.
func certificate(t *testing.T, host string) (cert, key string) {
	ca := certtest.NewAuthority(t, "test")
	t.Setenv("SSL_CERT_FILE", ca.File)
	return ca.Sign(2, pkix.Name{CommonName: "source"}, host)
}

var (
	check      = nodes.Check
	eventually = nodes.Poller{Timeout: patience, Interval: 200 * time.Millisecond}.Eventually
)

func contains(value any, want ...string) error {
	text := fmt.Sprintf("%+v", value)
	for _, w := range want {
		if !strings.Contains(text, w) {
			return fmt.Errorf("%q is missing from: %.3000s", w, text)
		}
	}
	return nil
}

// site is a virtual host on one node of Trine or RabbitMQ. Its link has the name of the virtual host.
type site struct {
	t           *testing.T
	host, vhost string
}

// newSites creates a virtual host on the source, and returns it with its future counterpart.
func newSites(t *testing.T, source, dest, vhost string) (from, to site) {
	from, to = site{t, source, vhost}, site{t, dest, vhost}
	from.put("vhosts/VHOST", object{"description": "imported"})
	from.put("permissions/VHOST/guest", allPermissions)
	return from, to
}

var allPermissions = object{"configure": ".*", "write": ".*", "read": ".*"}

func (s site) apiAs(login, method, path string, body, answer any) error {
	return nodes.API(s.host, method, login, strings.ReplaceAll(path, "VHOST", s.vhost), body, answer)
}

func (s site) api(method, path string, body, answer any) error {
	return s.apiAs("guest:guest", method, path, body, answer)
}

func (s site) put(path string, body object) {
	s.t.Helper()
	check(s.t, s.api("PUT", path, body, nil))
}

// show returns a resource of the HTTP API, or the error.
func (s site) show(path string) (answer any) {
	if err := s.api("GET", path, nil, &answer); err != nil {
		return err
	}
	return answer
}

func (s site) spec() object {
	return object{"name": s.vhost, "kind": "rabbitmq", "from": []string{"amqp://" + s.host}, "vhost": s.vhost,
		"user": "guest", "password": "guest"}
}

// link creates the link from another site, and waits for its first import.
func (s site) link(from site, queues ...string) {
	s.t.Helper()
	spec := from.spec()
	spec["queues"] = queues
	check(s.t, s.api("POST", "trine/v1/links", spec, nil))
	s.t.Cleanup(func() { _ = s.api("DELETE", "trine/v1/links/VHOST?force=true", nil, nil) }) // it may be gone
	s.await("Ready:true")
}

// await waits until the link's status, formatted with %+v, contains every text.
func (s site) await(want ...string) (status links.Status) {
	s.t.Helper()
	eventually(s.t, func() error {
		status = links.Status{}
		if err := s.api("GET", "trine/v1/links/VHOST", nil, &status); err != nil {
			return err
		}
		return contains(status, want...)
	})
	return status
}

func (s site) command(verb string, args object) (result links.CutoverResult, err error) {
	if args == nil {
		args = object{}
	}
	err = s.api("POST", "trine/v1/links/VHOST/"+verb, args, &result)
	return result, err
}

// refresh makes the link poll the source now, and returns the obstacles to a cutover.
func (s site) refresh() []string {
	s.t.Helper()
	result, err := s.command("cutover", object{"dry_run": true})
	check(s.t, err)
	return result.Obstacles
}

func (s site) awaitNoObstacles() {
	s.t.Helper()
	eventually(s.t, func() error {
		if obstacles := s.refresh(); len(obstacles) > 0 {
			time.Sleep(time.Second)
			return fmt.Errorf("obstacles: %q", obstacles)
		}
		return nil
	})
}

// cutoverWhenClear repeats a cutover while the source reports a publish rate. The source computes rates periodically,
// so one can first appear after its publisher has left.
func (s site) cutoverWhenClear(args object) (result links.CutoverResult, err error) {
	s.t.Helper()
	eventually(s.t, func() error {
		if result, err = s.command("cutover", args); err == nil && contains(result.Obstacles, "active publishers") == nil {
			return fmt.Errorf("obstacles: %q", result.Obstacles)
		}
		return nil
	})
	return result, err
}

// dial returns a channel in confirm mode, and a function that closes its connection.
func (s site) dial(login string) (*amqp.Channel, func(), error) {
	conn, err := amqp.Dial("amqp://" + login + "@" + s.host + "/" + s.vhost)
	if err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	return ch, func() { _ = conn.Close() }, nil
}

func (s site) channel() (*amqp.Channel, func()) {
	s.t.Helper()
	ch, disconnect, err := s.dial("guest:guest")
	check(s.t, err)
	s.t.Cleanup(disconnect)
	return ch, disconnect
}

func (s site) declare(queue string, arguments object) {
	s.t.Helper()
	if arguments == nil {
		arguments = object{}
	}
	s.put("queues/VHOST/"+queue, object{"durable": true, "arguments": arguments})
}

func (s site) bind(exchange, queue, key string) {
	s.t.Helper()
	check(s.t, s.api("POST", "bindings/VHOST/e/"+exchange+"/q/"+queue, object{"routing_key": key}, nil))
}

// publish publishes messages on a new connection, and waits for their confirmations.
func (s site) publish(exchange, key string, messages ...amqp.Publishing) {
	s.t.Helper()
	ch, disconnect := s.channel()
	defer disconnect()
	var confirms []*amqp.DeferredConfirmation
	for _, m := range messages {
		confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
		check(s.t, err)
		confirms = append(confirms, confirm)
	}
	for i, confirm := range confirms {
		if !confirm.Wait() {
			s.t.Fatalf("message %d for %q was not confirmed", i, key)
		}
	}
}

// numbered returns messages whose bodies are the numbers from 0 to n-1, with ten digits.
func numbered(n int) (messages []amqp.Publishing) {
	for i := range n {
		messages = append(messages, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%010d", i)})
	}
	return messages
}

// consume starts a consumer with manual acknowledgments on a new connection.
func (s site) consume(queue string, prefetch int, exclusive bool) (<-chan amqp.Delivery, func()) {
	s.t.Helper()
	ch, disconnect := s.channel()
	check(s.t, ch.Qos(prefetch, 0, false))
	deliveries, err := ch.Consume(queue, "", false, exclusive, false, false, nil)
	check(s.t, err)
	return deliveries, disconnect
}

func next(t *testing.T, deliveries <-chan amqp.Delivery) amqp.Delivery {
	t.Helper()
	select {
	case d, ok := <-deliveries:
		if ok {
			return d
		}
	case <-time.After(patience):
	}
	t.Fatal("no message arrived")
	return amqp.Delivery{}
}

// expectNumbered acknowledges the messages from first to end-1, which must arrive once and in order.
func expectNumbered(t *testing.T, deliveries <-chan amqp.Delivery, first, end int) {
	t.Helper()
	for want := first; want < end; want++ {
		d := next(t, deliveries)
		if got, err := strconv.Atoi(string(d.Body)); err != nil || got != want {
			t.Fatalf("got message %q, want %d", d.Body, want)
		}
		check(t, d.Ack(false))
	}
}

// awaitReady waits until a queue has from low to high ready messages.
func (s site) awaitReady(queue string, low, high int) {
	s.t.Helper()
	ch, disconnect := s.channel()
	defer disconnect()
	eventually(s.t, func() error {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		check(s.t, err)
		if q.Messages < low || q.Messages > high {
			return fmt.Errorf("queue %s on %s has %d messages, want %d to %d", queue, s.host, q.Messages, low, high)
		}
		return nil
	})
}
