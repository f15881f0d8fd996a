//go:build full

package shovels

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const (
	guest    = "guest:guest"
	patience = 90 * time.Second
)

type object = map[string]any

var quorum = object{"x-queue-type": "quorum"}

// broker is one node of Trine or RabbitMQ, which a test uses through its standard ports.
type broker struct {
	*launch.Process
	host string
}

// startCluster starts a node on each host.
func startCluster(t *testing.T, hosts []string, flags ...string) (all []broker) {
	t.Helper()
	for i, p := range nodes.Serve(t, patience, hosts, flags...) {
		all = append(all, broker{p, hosts[i]})
	}
	return all
}

func (b broker) stop(t *testing.T, signal syscall.Signal) {
	b.Signal(signal)
	_ = b.Wait(t.Context()) // a killed process reports an error
}

func (b broker) start(t *testing.T) {
	t.Helper()
	check(t, b.Start())
	check(t, launch.Cluster{b.Process}.WaitReady(t.Context(), patience))
}

var (
	check      = nodes.Check
	eventually = nodes.Poller{Timeout: patience, Interval: 50 * time.Millisecond}.Eventually
)

// expect returns an error that says what was expected, unless ok is true.
func expect(ok bool, what string) error {
	if !ok {
		return fmt.Errorf("expected %s", what)
	}
	return nil
}

func contains(text string, want ...string) error {
	for _, w := range want {
		if !strings.Contains(text, w) {
			return fmt.Errorf("%q is missing from: %s", w, text)
		}
	}
	return nil
}

func (b broker) uri() string { return "amqp://" + guest + "@" + b.host }

func (b broker) api(user, method, path string, body, answer any) error {
	return nodes.API(b.host, method, user, path, body, answer)
}

// trine runs a command against the node, and returns its output even if it fails.
func (b broker) trine(args ...string) string {
	out, _ := nodes.Trine(append(args, "--http", b.host)...)
	return out
}

// shovel defines a shovel until the test ends. Its ends are local unless value says otherwise.
func (b broker) shovel(t *testing.T, user, name string, value object) {
	t.Helper()
	for key, otherwise := range (object{"src-uri": "amqp://", "dest-uri": "amqp://", "reconnect-delay": 0.2}) {
		if value[key] == nil {
			value[key] = otherwise
		}
	}
	check(t, b.api(user, "PUT", "parameters/shovel/%2F/"+name, object{"value": value}, nil))
	t.Cleanup(func() { _ = b.api(guest, "DELETE", "parameters/shovel/%2F/"+name, nil, nil) }) // it may be gone
}

// await waits until a shovel's status, formatted with %v, contains every text. It returns the status.
func (b broker) await(t *testing.T, name string, want ...string) (status object) {
	t.Helper()
	eventually(t, func() error {
		var all []object
		if err := b.api(guest, "GET", "shovels", nil, &all); err != nil {
			return err
		}
		status = object{"state": "absent"}
		for _, s := range all {
			if s["name"] == name {
				status = s
			}
		}
		return contains(fmt.Sprint(status), want...)
	})
	return status
}

func (b broker) channel(t *testing.T) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(b.uri())
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	return ch
}

// fill declares a queue and publishes the numbers from 0 to n-1, padded to size bytes.
func (b broker) fill(t *testing.T, queue string, args object, n, size int) {
	t.Helper()
	ch := b.channel(t)
	_, err := ch.QueueDeclare(queue, true, false, false, false, args)
	check(t, err)
	check(t, ch.Confirm(false))
	confirms := make([]*amqp.DeferredConfirmation, n)
	for i := range n {
		confirms[i], err = ch.PublishWithDeferredConfirm("", queue, false, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "%-*d", size, i)})
		check(t, err)
	}
	for i, c := range confirms {
		if !c.Wait() {
			t.Fatalf("message %d was not confirmed", i)
		}
	}
}

// ready returns the number of ready messages in a queue.
func (b broker) ready(queue string) (int, error) {
	conn, err := amqp.Dial(b.uri())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return 0, err
	}
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	return q.Messages, err
}

func (b broker) awaitReady(t *testing.T, queue string, low, high int) (n int) {
	t.Helper()
	eventually(t, func() (err error) {
		if n, err = b.ready(queue); err == nil && (n < low || n > high) {
			err = fmt.Errorf("queue %s has %d messages, want %d to %d", queue, n, low, high)
		}
		return err
	})
	return n
}

// drain consumes until it has seen every number that fill published, and returns the number of duplicates.
// The first occurrences must be in order.
func (b broker) drain(t *testing.T, queue string, n int) (duplicates int) {
	t.Helper()
	b.awaitReady(t, queue, 1, 1<<30)
	ch := b.channel(t)
	defer ch.Close()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	check(t, err)
	for next := 0; next < n; {
		select {
		case d := <-deliveries:
			switch i, err := strconv.Atoi(strings.TrimSpace(string(d.Body))); {
			case err != nil || i > next:
				t.Fatalf("got message %.20q, want %d", d.Body, next)
			case i < next:
				duplicates++
			default:
				next++
			}
		case <-time.After(patience):
			t.Fatalf("message %d of %d did not arrive", next, n)
		}
	}
	return duplicates
}

func (b broker) get(t *testing.T, queue string) amqp.Delivery {
	t.Helper()
	b.awaitReady(t, queue, 1, 1)
	d, _, err := b.channel(t).Get(queue, true)
	check(t, err)
	return d
}

// sample has every property, and headers of many types.
var sample = amqp.Publishing{ContentType: "text/plain", ContentEncoding: "utf-8", DeliveryMode: 2, Priority: 3,
	CorrelationId: "c", ReplyTo: "r", Expiration: "600000", MessageId: "m", Timestamp: time.Unix(1700000000, 0), Type: "t",
	UserId: "guest", AppId: "a", Body: []byte(strings.Repeat("x", 300_000)),
	Headers: amqp.Table{"int16": int16(1), "int32": int32(2), "float": float32(1.5), "bytes": []byte{0, 255},
		"nested": amqp.Table{"list": []any{true, "s"}}}}

// publishing converts a delivery back to what was published.
func publishing(d amqp.Delivery) amqp.Publishing {
	return amqp.Publishing{ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode,
		Priority: d.Priority, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Expiration: d.Expiration,
		MessageId: d.MessageId, Timestamp: d.Timestamp, Type: d.Type, UserId: d.UserId, AppId: d.AppId, Body: d.Body,
		Headers: d.Headers}
}
