//go:build full

package rabbitmqclients

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"

	"github.com/Azure/go-amqp"
	rmq "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

// rabbitMQAMQP has the scenarios of RabbitMQ's AMQP 1.0 client for Go. Most declare on node 0, publish on node 1 and
// consume on node 2.
type rabbitMQAMQP struct{ vhost }

func init() { rmq.SetSlogHandler(slog.DiscardHandler) }

func testRabbitMQAMQPGo(t *testing.T, v vhost) {
	c := rabbitMQAMQP{v}
	scenarios{
		"management":    c.management,
		"outcomes":      c.outcomes,
		"dead-letter":   c.deadLetter,
		"rpc":           c.rpc,
		"filters":       c.filters,
		"single-active": c.singleActive,
		"recovery":      c.recovery,
		"token-renewal": c.tokenRenewal,
	}.run(t)
}

// dial opens a connection. The credentials are the part of the URL before the host.
func (c rabbitMQAMQP) dial(t *testing.T, credentials string, node int, options *rmq.AmqpConnOptions) *rmq.AmqpConnection {
	conn := nodes.Must(rmq.Dial(bounded(t), "amqp://"+credentials+c.host(node)+"/"+c.name, options))(t)
	t.Cleanup(func() { _ = conn.Close(bounded(t)) })
	if len(c.processes) == 0 {
		// The client allows only 10 ms for its management link's credit to be sent, and offers no way to wait for that.
		// Unlike Trine, RabbitMQ ends the session if a request arrives first.
		time.Sleep(250 * time.Millisecond)
	}
	return conn
}

func (c rabbitMQAMQP) connect(t *testing.T, node int) *rmq.AmqpConnection {
	return c.dial(t, "guest:guest@", node, nil)
}

func (c rabbitMQAMQP) declareQueue(t *testing.T, queue rmq.IQueueSpecification) {
	nodes.Must(c.connect(t, 0).Management().DeclareQueue(bounded(t), queue))(t)
}

func (c rabbitMQAMQP) publisher(t *testing.T, queue string) *rmq.Publisher {
	return nodes.Must(c.connect(t, 1).NewPublisher(bounded(t), &rmq.QueueAddress{Queue: queue}, nil))(t)
}

func (c rabbitMQAMQP) consumer(t *testing.T, queue string, options rmq.IConsumerOptions) *rmq.Consumer {
	return nodes.Must(c.connect(t, 2).NewConsumer(bounded(t), queue, options))(t)
}

// wantOutcome publishes a message and checks the type of its outcome.
func wantOutcome[Outcome any](t *testing.T, p *rmq.Publisher, message *amqp.Message) {
	t.Helper()
	outcome := nodes.Must(p.Publish(bounded(t), message))(t).Outcome
	if _, ok := any(outcome).(*Outcome); !ok {
		t.Fatalf("got outcome %T %[1]v, want %T", outcome, new(Outcome))
	}
}

func publish(t *testing.T, p *rmq.Publisher, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		wantOutcome[rmq.StateAccepted](t, p, rmq.NewMessage([]byte(body)))
	}
}

func consume(t *testing.T, consumer *rmq.Consumer, count int) (bodies []string) {
	t.Helper()
	for range count {
		delivery := nodes.Must(consumer.Receive(bounded(t)))(t)
		check(t, delivery.Accept(bounded(t)))
		bodies = append(bodies, string(delivery.Message().GetData()))
	}
	return bodies
}

func (c rabbitMQAMQP) management(t *testing.T, name string) {
	conn := c.connect(t, 0)
	m := conn.Management()
	equal(t, rmq.Quorum, nodes.Must(m.DeclareQueue(bounded(t), &rmq.QuorumQueueSpecification{Name: name, MaxLength: 100}))(t).Type())
	if _, err := m.DeclareQueue(bounded(t), &rmq.QuorumQueueSpecification{Name: name}); !errors.Is(err, rmq.ErrPreconditionFailed) {
		t.Errorf("declaring the queue with other arguments: got %v", err)
	}
	nodes.Must(m.DeclareExchange(bounded(t), &rmq.TopicExchangeSpecification{Name: name}))(t)
	binding := nodes.Must(m.Bind(bounded(t),
		&rmq.ExchangeToQueueBindingSpecification{SourceExchange: name, DestinationQueue: name, BindingKey: "eu.#"}))(t)
	publisher := nodes.Must(conn.NewPublisher(bounded(t), &rmq.ExchangeAddress{Exchange: name, Key: "eu.a b"}, nil))(t)
	publish(t, publisher, numbers(0, 3)...)
	check(t, m.Unbind(bounded(t), binding))
	wantOutcome[rmq.StateReleased](t, publisher, rmq.NewMessage([]byte("unroutable")))
	awaitValue(t, 3, func() uint64 { return nodes.Must(m.QueueInfo(bounded(t), name))(t).MessageCount() })
	equal(t, 3, nodes.Must(m.PurgeQueue(bounded(t), name))(t))
	check(t, m.DeleteExchange(bounded(t), name))
	check(t, m.DeleteQueue(bounded(t), name))
	if _, err := m.QueueInfo(bounded(t), name); !errors.Is(err, rmq.ErrDoesNotExist) {
		t.Errorf("inspecting the deleted queue: got %v", err)
	}
}

func (c rabbitMQAMQP) outcomes(t *testing.T, name string) {
	c.declareQueue(t, &rmq.ClassicQueueSpecification{Name: name, MaxLength: 1, OverflowStrategy: &rmq.RejectPublishOverflowStrategy{}})
	publisher := nodes.Must(c.connect(t, 1).NewPublisher(bounded(t), nil, nil))(t)
	to := func(queue string) *amqp.Message {
		return nodes.Must(rmq.NewMessageWithAddress([]byte("body"), &rmq.QueueAddress{Queue: queue}))(t)
	}
	wantOutcome[rmq.StateAccepted](t, publisher, to(name))
	wantOutcome[rmq.StateRejected](t, publisher, to(name))
	wantOutcome[rmq.StateReleased](t, publisher, to("missing"))
}

func (c rabbitMQAMQP) deadLetter(t *testing.T, name string) {
	dead := name + "-dead"
	c.declareQueue(t, &rmq.QuorumQueueSpecification{Name: dead})
	c.declareQueue(t, &rmq.QuorumQueueSpecification{Name: name,
		Arguments: map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}})
	publish(t, c.publisher(t, name), "body")
	consumer := c.consumer(t, name, nil)
	check(t, nodes.Must(consumer.Receive(bounded(t)))(t).RequeueWithAnnotations(bounded(t), amqp.Annotations{"x-opt-step": "retry"}))
	check(t, nodes.Must(consumer.Receive(bounded(t)))(t).DiscardWithAnnotations(bounded(t), amqp.Annotations{"x-opt-cause": "invalid"}))
	got := nodes.Must(c.consumer(t, dead, nil).Receive(bounded(t)))(t).Message().Annotations
	equal(t, []any{"retry", "invalid", "rejected"}, []any{got["x-opt-step"], got["x-opt-cause"], got["x-first-death-reason"]})
}

func (c rabbitMQAMQP) rpc(t *testing.T, name string) {
	c.declareQueue(t, &rmq.QuorumQueueSpecification{Name: name})
	// The requester discards a reply that arrives before Publish has returned.
	published := make(chan struct{}, 1)
	responder := nodes.Must(c.connect(t, 2).NewResponder(bounded(t), rmq.ResponderOptions{RequestQueue: name,
		Handler: func(_ context.Context, request *amqp.Message) (*amqp.Message, error) {
			<-published
			return amqp.NewMessage([]byte(strings.ToUpper(string(request.GetData())))), nil
		}}))(t)
	defer responder.Close(bounded(t))
	for _, strategy := range []rmq.ConsumerSettleStrategy{rmq.DirectReplyTo, rmq.ExplicitSettle} {
		requester := nodes.Must(c.connect(t, 1).NewRequester(bounded(t),
			&rmq.RequesterOptions{RequestQueueName: name, SettleStrategy: strategy, RequestTimeout: timeout}))(t)
		replies := nodes.Must(requester.Publish(bounded(t), requester.Message([]byte("ping"))))(t)
		published <- struct{}{}
		equal(t, "PING", string(take(t, replies, 1)[0].GetData()))
		check(t, requester.Close(bounded(t)))
	}
}

func (c rabbitMQAMQP) filters(t *testing.T, name string) {
	c.declareQueue(t, &rmq.StreamQueueSpecification{Name: name})
	publisher := c.publisher(t, name)
	for n, body := range numbers(0, 6) {
		parity := []string{"even", "odd"}[n%2]
		message := rmq.NewMessageWithFilter([]byte(body), parity)
		message.Properties = &amqp.MessageProperties{Subject: &parity}
		message.ApplicationProperties = map[string]any{"n": n}
		wantOutcome[rmq.StateAccepted](t, publisher, message)
	}
	equal(t, []string{"4", "5"}, consume(t, c.consumer(t, name, &rmq.StreamConsumerOptions{Offset: &rmq.OffsetValue{Offset: 4}}), 2))
	for want, filter := range map[string]*rmq.StreamFilterOptions{
		"1 3 5": {Values: []string{"odd"}},
		"0 2 4": {Properties: &amqp.MessageProperties{Subject: new("&p:ev")}},
		"3":     {ApplicationProperties: map[string]any{"n": 3}},
		"3 5":   {SQL: "properties.subject IN ('odd') AND n > 1"},
	} {
		consumer := c.consumer(t, name, &rmq.StreamConsumerOptions{Offset: &rmq.OffsetFirst{}, StreamFilterOptions: filter})
		equal(t, strings.Fields(want), consume(t, consumer, len(strings.Fields(want))))
	}
}

func (c rabbitMQAMQP) singleActive(t *testing.T, name string) {
	c.declareQueue(t, &rmq.QuorumQueueSpecification{Name: name, SingleActiveConsumer: true})
	publisher, first := c.publisher(t, name), c.consumer(t, name, nil)
	publish(t, publisher, "activated")
	equal(t, []string{"activated"}, consume(t, first, 1))
	second := c.consumer(t, name, nil)
	publish(t, publisher, numbers(0, 10)...)
	equal(t, numbers(0, 9), consume(t, first, 9))
	check(t, first.Close(bounded(t)))
	equal(t, []string{"9"}, consume(t, second, 1))
}

// recovery checks that the client declares its exclusive queue again, and reattaches its links.
func (c rabbitMQAMQP) recovery(t *testing.T, name string) {
	const backOff = 2 * time.Second
	conn := c.dial(t, c.name+":guest@", 1, &rmq.AmqpConnOptions{RecoveryConfiguration: &rmq.RecoveryConfiguration{
		ActiveRecovery: true, BackOffReconnectInterval: backOff, MaxReconnectAttempts: 5}})
	nodes.Must(conn.Management().DeclareQueue(bounded(t), &rmq.ClassicQueueSpecification{Name: name, IsExclusive: true}))(t)
	publisher := nodes.Must(conn.NewPublisher(bounded(t), &rmq.QueueAddress{Queue: name}, nil))(t)
	consumer := nodes.Must(conn.NewConsumer(bounded(t), name, nil))(t)
	changes := make(chan *rmq.StateChanged, 10)
	conn.NotifyStatusChange(changes)
	// The client allows 3 seconds to reattach a link, and reports success even if a stall of the machine took longer.
	for attempt, stalled := 1, true; stalled && attempt <= 3; attempt++ {
		start := time.Now()
		check(t, c.closeConnections(1))
		for open := false; !open; {
			_, open = take(t, changes, 1)[0].To.(*rmq.StateOpen)
		}
		stalled = time.Since(start) > backOff+3*time.Second
	}
	publish(t, publisher, "after")
	equal(t, []string{"after"}, consume(t, consumer, 1))
}

func (c rabbitMQAMQP) tokenRenewal(t *testing.T, name string) {
	c.declareQueue(t, &rmq.QuorumQueueSpecification{Name: name})
	conn := c.dial(t, "", 1, &rmq.AmqpConnOptions{OAuth2Options: &rmq.OAuth2Options{Token: c.provider.Token("app")},
		RecoveryConfiguration: &rmq.RecoveryConfiguration{ActiveRecovery: false}})
	consumer := nodes.Must(conn.NewConsumer(bounded(t), name, nil))(t)
	for end := time.Now().Add(c.tokenValidity); time.Now().Before(end); time.Sleep(time.Second) {
		check(t, conn.RefreshToken(bounded(t), c.provider.Token("app")))
	}
	publish(t, c.publisher(t, name), "body")
	equal(t, []string{"body"}, consume(t, consumer, 1))
}
