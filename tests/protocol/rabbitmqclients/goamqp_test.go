//go:build full

package rabbitmqclients

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"trine/tests/support/nodes"

	"github.com/Azure/go-amqp"
)

// goAMQP has the scenarios of Azure's go-amqp, a client that knows nothing about RabbitMQ.
type goAMQP struct{ vhost }

func testGoAMQP(t *testing.T, v vhost) {
	c := goAMQP{v}
	scenarios{
		"sections":      c.sections,
		"settle-modes":  c.settleModes,
		"outcomes":      c.outcomes,
		"lost-receiver": c.lostReceiver,
		"dynamic-queue": c.dynamicQueue,
		"stream":        c.stream,
		"refusals":      c.refusals,
		"forced-close":  c.forcedClose,
		"expired-token": c.expiredToken,
		"tls":           c.tls,
	}.run(t)
}

// bounded returns the context for one operation.
func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	t.Cleanup(cancel)
	return ctx
}

func (c goAMQP) dial(t *testing.T, url, user, password string) *amqp.Conn {
	config := c.tlsConfig(t)
	config.ServerName = c.host(0) // The client would otherwise expect a certificate for the virtual host.
	conn := nodes.Must(amqp.Dial(bounded(t), url, &amqp.ConnOptions{HostName: "vhost:" + c.name, MaxFrameSize: 4096,
		SASLType: amqp.SASLTypePlain(user, password), TLSConfig: config}))(t)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (c goAMQP) connect(t *testing.T, node int) *amqp.Conn {
	return c.dial(t, "amqp://"+c.host(node), "guest", "guest")
}

func (c goAMQP) session(t *testing.T, node int) *amqp.Session {
	return nodes.Must(c.connect(t, node).NewSession(bounded(t), nil))(t)
}

func (c goAMQP) receiver(t *testing.T, address string, options *amqp.ReceiverOptions) *amqp.Receiver {
	return nodes.Must(c.session(t, 2).NewReceiver(bounded(t), address, options))(t)
}

func (c goAMQP) send(t *testing.T, address string, options *amqp.SenderOptions, bodies ...string) {
	sender := nodes.Must(c.session(t, 1).NewSender(bounded(t), address, options))(t)
	for _, body := range bodies {
		check(t, sender.Send(bounded(t), amqp.NewMessage([]byte(body)), nil))
	}
}

func receive(t *testing.T, r *amqp.Receiver) *amqp.Message {
	t.Helper()
	return nodes.Must(r.Receive(bounded(t), nil))(t)
}

func acceptBodies(t *testing.T, r *amqp.Receiver, count int) (bodies []string) {
	t.Helper()
	for range count {
		message := receive(t, r)
		check(t, r.AcceptMessage(bounded(t), message))
		bodies = append(bodies, string(message.GetData()))
	}
	return bodies
}

// condition returns the error condition that the server sent.
func condition(t *testing.T, err error) amqp.ErrCond {
	t.Helper()
	remote, ok := errors.AsType[*amqp.Error](err)
	if !ok {
		t.Fatalf("got %v, want an error from the server", err)
	}
	return remote.Condition
}

func (c goAMQP) sections(t *testing.T, name string) {
	c.declare(t, "quorum", name)
	sender := nodes.Must(c.session(t, 1).NewSender(bounded(t), "/queues/"+name, nil))(t)
	receiver := c.receiver(t, "/queues/"+name, nil)
	bare := func(m *amqp.Message) []any {
		return []any{m.Properties, m.ApplicationProperties, m.Data, m.Value, m.Sequence, m.Footer}
	}
	for _, sent := range []*amqp.Message{
		{Value: map[string]any{"items": []any{int32(1), "two"}}},
		{Sequence: [][]any{{"a", true}, {uint64(3)}}},
		{Data: [][]byte{[]byte("first"), bytes.Repeat([]byte("x"), 500_000)}, Footer: amqp.Annotations{"x-sum": "abc"}},
		{Value: "text", Properties: &amqp.MessageProperties{MessageID: amqp.UUID{1}, Subject: new("subject")},
			ApplicationProperties: map[string]any{"byte": uint8(1), "float": float32(1.5), "binary": []byte{0}}},
	} {
		check(t, sender.Send(bounded(t), sent, nil))
		got := receive(t, receiver)
		check(t, receiver.AcceptMessage(bounded(t), got))
		equal(t, bare(sent), bare(got))
	}
}

func (c goAMQP) settleModes(t *testing.T, name string) {
	c.declare(t, "classic", name)
	settled := amqp.SenderSettleModeSettled.Ptr()
	receiver := c.receiver(t, "/queues/"+name, &amqp.ReceiverOptions{RequestedSenderSettleMode: settled, Credit: 7})
	c.send(t, "/queues/"+name, &amqp.SenderOptions{SettlementMode: settled}, numbers(0, 1000)...)
	equal(t, numbers(0, 1000), acceptBodies(t, receiver, 1000))
}

func (c goAMQP) outcomes(t *testing.T, name string) {
	c.declare(t, "quorum", name)
	c.send(t, "/queues/"+name, nil, "retried")
	receiver := c.receiver(t, "/queues/"+name, nil)
	check(t, receiver.ReleaseMessage(bounded(t), receive(t, receiver)))
	released := receive(t, receiver)
	equal(t, 0, released.Header.DeliveryCount)
	check(t, receiver.ModifyMessage(bounded(t), released, &amqp.ModifyMessageOptions{DeliveryFailed: true}))
	failed := receive(t, receiver)
	equal(t, 1, failed.Header.DeliveryCount)
	check(t, receiver.RejectMessage(bounded(t), failed, nil))
	c.send(t, "/queues/"+name, nil, "next")
	equal(t, []string{"next"}, acceptBodies(t, receiver, 1))
}

func (c goAMQP) lostReceiver(t *testing.T, name string) {
	c.declare(t, "quorum", name)
	c.send(t, "/queues/"+name, nil, "body")
	conn := c.connect(t, 0)
	receive(t, nodes.Must(nodes.Must(conn.NewSession(bounded(t), nil))(t).NewReceiver(bounded(t), "/queues/"+name, nil))(t))
	check(t, conn.Close())
	again := receive(t, c.receiver(t, "/queues/"+name, nil))
	equal(t, "body", string(again.GetData()))
	equal(t, false, again.Header.FirstAcquirer)
}

func (c goAMQP) dynamicQueue(t *testing.T, _ string) {
	receiver := c.receiver(t, "", &amqp.ReceiverOptions{DynamicAddress: true, SourceCapabilities: []string{"temporary-queue"}})
	c.send(t, receiver.Address(), nil, "body")
	equal(t, []string{"body"}, acceptBodies(t, receiver, 1))
	check(t, receiver.Close(bounded(t)))
	session := c.session(t, 1)
	awaitValue(t, true, func() bool {
		_, err := session.NewSender(bounded(t), receiver.Address(), nil)
		return err != nil
	})
}

func (c goAMQP) stream(t *testing.T, name string) {
	c.declare(t, "stream", name)
	c.send(t, "/queues/"+name, nil, numbers(0, 10)...)
	offset := amqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, uint64(6))
	message := receive(t, c.receiver(t, "/queues/"+name, &amqp.ReceiverOptions{Filters: []amqp.LinkFilter{offset}}))
	equal(t, []any{"6", int64(6)}, []any{string(message.GetData()), message.Annotations["x-stream-offset"]})
}

func (c goAMQP) refusals(t *testing.T, _ string) {
	session := c.session(t, 1)
	_, err := session.NewSender(bounded(t), "/exchanges/missing", nil)
	equal(t, amqp.ErrCondNotFound, condition(t, err))
	_, err = session.NewReceiver(bounded(t), "/queues/missing", nil)
	equal(t, amqp.ErrCondNotFound, condition(t, err))
	if _, err := amqp.Dial(bounded(t), "amqp://guest:wrong@"+c.host(1), nil); err == nil {
		t.Error("a wrong password was accepted")
	}
}

func (c goAMQP) forcedClose(t *testing.T, _ string) {
	conn := c.dial(t, "amqp://"+c.host(1), c.name, "guest")
	check(t, c.closeConnections(1))
	take(t, conn.Done(), 1)
	equal(t, amqp.ErrCondInternalError, condition(t, conn.Err()))
}

// expiredToken shows that the scenarios that renew their tokens would fail otherwise.
func (c goAMQP) expiredToken(t *testing.T, _ string) {
	start := time.Now()
	conn := c.dial(t, "amqp://"+c.host(1), "ignored", c.provider.Token("app"))
	take(t, conn.Done(), 1)
	equal(t, amqp.ErrCondUnauthorizedAccess, condition(t, conn.Err()))
	if elapsed := time.Since(start); elapsed < tokenLifetime-time.Second {
		t.Errorf("the connection was closed after %v, before its token expired", elapsed)
	}
}

func (c goAMQP) tls(t *testing.T, name string) {
	c.declare(t, "classic", name)
	session := nodes.Must(c.dial(t, "amqps://"+c.host(0), "guest", "guest").NewSession(bounded(t), nil))(t)
	c.send(t, "/queues/"+name, nil, "body")
	equal(t, []string{"body"}, acceptBodies(t, nodes.Must(session.NewReceiver(bounded(t), "/queues/"+name, nil))(t), 1))
}
