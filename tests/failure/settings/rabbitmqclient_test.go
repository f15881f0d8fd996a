package settings

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/drill/mqttclient"
	"trine/tests/support/nodes"
)

// target is a type of object to which policies apply.
type target string

const (
	classicQueue target = "classic"
	quorumQueue  target = "quorum"
	streamQueue  target = "stream"
	mqttQueue    target = "mqtt" // the quorum queue of an offline session; probes write with MQTT, and read with AMQP
	exchange     target = "exchange"
)

var applyTo = map[target]string{classicQueue: "classic_queues", quorumQueue: "quorum_queues", streamQueue: "streams",
	mqttQueue: "quorum_queues", exchange: "exchanges"}

const (
	queuePrefix = "amqp/q/%2F/"
	upstream    = "upstream" // a federation upstream, and its virtual host
)

var errRejected = errors.New("the message was rejected")

func (c *cluster) createUpstream(t *testing.T) {
	nodes.CreateVHost(t, c.Hosts[0], upstream)
	definition := values{"value": values{"uri": "amqp:///" + upstream, "reconnect-delay": 1}}
	nodes.Check(t, c.API("PUT", "guest:guest", "parameters/federation-upstream/%2F/"+upstream, definition, nil))
}

// kind returns nil for an exchange, which stores nothing.
func (t target) kind() *kind {
	switch t {
	case exchange:
		return nil
	case mqttQueue:
		return &kind{write: publishMQTT, stream: func(o *object) string { return queuePrefix + "mqtt-subscription-" + o.name + "qos1" }}
	}
	return &kind{
		stream:      func(o *object) string { return queuePrefix + o.name },
		write:       func(o *object, body string) error { return o.publish(o.channel(), "", o.name, body) },
		firstOffset: firstStreamOffset,
	}
}

func (t target) declare(o *object) {
	switch t {
	case exchange:
		check(o.channel().ExchangeDeclare(o.name, "direct", true, false, false, false, nil))
	case mqttQueue:
		session := mqttclient.Session{ID: o.name, Expiry: time.Hour}
		conn := must(session.Connect(o.ctx, o.cluster.Address(clientNode, "mqtt")))
		defer conn.Disconnect()
		check(conn.Subscribe(o.ctx, o.name, 1))
	default:
		must(o.channel().QueueDeclare(o.name, true, false, false, false, amqp.Table{"x-queue-type": string(t)}))
	}
}

func (o *object) queue() string { return strings.TrimPrefix(o.stream(), queuePrefix) }

// dial returns a connection that ends with the context. The user's password is its name.
func (o *object) dial(ctx context.Context, node int, user, vhost string) (*amqp.Connection, error) {
	config := amqp.Config{Vhost: vhost, Heartbeat: time.Minute, Dial: func(_, address string) (net.Conn, error) {
		return dialUntil(ctx, address)
	}}
	return amqp.DialConfig(fmt.Sprintf("amqp://%s:%[1]s@%s", user, o.host(node)), config)
}

func dialUntil(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { conn.Close() })
	}
	return conn, err
}

func (o *object) newChannel(vhost string) *amqp.Channel {
	channel := must(must(o.dial(o.ctx, clientNode, "guest", vhost)).Channel())
	check(channel.Confirm(false))
	return channel
}

func (o *object) channel() *amqp.Channel {
	if o.amqpChannel == nil {
		o.amqpChannel = o.newChannel("/")
	}
	return o.amqpChannel
}

func (o *object) publish(channel *amqp.Channel, exchange, key, body string) error {
	message := amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent}
	confirmation := must(channel.PublishWithDeferredConfirm(exchange, key, false, false, message))
	confirmed := must(confirmation.WaitContext(o.ctx))
	switch {
	case confirmed:
		return nil
	case channel.IsClosed():
		return amqp.ErrClosed
	}
	return errRejected
}

func publishMQTT(o *object, body string) error {
	session := mqttclient.Session{ID: unique()}
	conn := must(session.Connect(o.ctx, o.cluster.Address(clientNode, "mqtt")))
	defer conn.Disconnect()
	err := session.PublishAndWait(o.ctx, mqttclient.Message{Topic: o.name, Payload: []byte(body), QoS: 1})
	if err != nil && o.ctx.Err() == nil {
		return errors.Join(errRejected, err)
	}
	return err
}

// drain removes the ready messages of a queue, and returns their bodies.
func (o *object) drain(queue string) (bodies []string) {
	for {
		delivery, found, err := o.channel().Get(queue, true)
		check(err)
		if !found {
			return bodies
		}
		bodies = append(bodies, string(delivery.Body))
	}
}

// consume subscribes to the object's queue, and does not acknowledge anything.
func (o *object) consume(channel *amqp.Channel, arguments amqp.Table) <-chan amqp.Delivery {
	check(channel.Qos(1, 0, false))
	return must(channel.Consume(o.queue(), "", false, false, false, false, arguments))
}

func (o *object) next(deliveries <-chan amqp.Delivery) amqp.Delivery {
	select {
	case delivery, open := <-deliveries:
		if open {
			return delivery
		}
	case <-o.ctx.Done():
	}
	panic(attemptError{errors.New("the consumer received no message")})
}

func firstStreamOffset(o *object) int64 {
	channel := o.newChannel("/")
	defer channel.Close()
	deliveries := o.consume(channel, amqp.Table{"x-stream-offset": "first"})
	select {
	case delivery := <-deliveries:
		offset, ok := delivery.Headers["x-stream-offset"].(int64)
		if !ok {
			check(amqp.ErrClosed)
		}
		return offset
	case <-time.After(2 * time.Second):
		o.write("the stream may be empty")
		return o.next(deliveries).Headers["x-stream-offset"].(int64)
	}
}
