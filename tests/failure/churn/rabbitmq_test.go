//go:build full

package churn

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/drill/streamclient"
	"trine/tests/support/nodes"
)

func init() {
	register(
		kind{name: "amqp-connections", prepare: amqpConnections},
		kind{name: "amqp-channels", prepare: amqpChannels},
		kind{name: "amqp-consumers-and-bindings", prepare: amqpConsumersAndBindings, serial: true},
		kind{name: "amqp-queues-and-exchanges", prepare: amqpQueuesAndExchanges},
		kind{name: "amqp10-sessions-and-links", prepare: amqp10SessionsAndLinks},
		kind{name: "virtual-hosts", prepare: virtualHosts},
		kind{name: "users", prepare: users},
		kind{name: "stream-clients", prepare: streamClients},
		kind{name: "stomp-clients", prepare: stompClients},
	)
}

func errorOf[T any](_ T, err error) error { return err }

func dialAMQP(t *testing.T, c *nodes.Cluster) *amqp.Connection {
	conn := nodes.Must(amqp.Dial("amqp://" + c.Address(1, "amqp") + "?heartbeat=0"))(t)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func declareQueue(ch *amqp.Channel, name, queueType string) error {
	return errorOf(ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": queueType}))
}

// sharedQueue declares a queue that is named after its type, and outlives the cycles.
func sharedQueue(t *testing.T, c *nodes.Cluster, queueType string) {
	nodes.Check(t, declareQueue(nodes.Must(dialAMQP(t, c).Channel())(t), queueType, queueType))
}

func publishConfirmed(ch *amqp.Channel, exchange, key string, body []byte) error {
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent})
	if err == nil && (confirm == nil || !confirm.Wait()) {
		return errors.New("the message was not confirmed")
	}
	return err
}

// amqpConnections drops connections that have an exclusive queue, a consumer and an unacknowledged message.
func amqpConnections(_ *testing.T, c *nodes.Cluster) cycle {
	return func(i int) error {
		socket, err := net.Dial("tcp", c.Address(1, "amqp"))
		if err != nil {
			return err
		}
		defer socket.Close()
		name := nameOf(i)
		conn, err := amqp.Open(socket, amqp.Config{Vhost: "/", Locale: "en_US", Properties: amqp.Table{"connection_name": name},
			SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
		if err != nil {
			return err
		}
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		return errors.Join(ch.Confirm(false), errorOf(ch.QueueDeclare(name, false, false, true, false, nil)),
			errorOf(ch.Consume(name, name, false, false, false, false, nil)), publishConfirmed(ch, "", name, payload))
	}
}

// amqpChannels closes channels that have consumers and an open transaction.
func amqpChannels(t *testing.T, c *nodes.Cluster) cycle {
	sharedQueue(t, c, "quorum")
	conn := dialAMQP(t, c)
	return func(i int) error {
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		return errors.Join(errorOf(ch.Consume("quorum", nameOf(i), false, false, false, false, nil)),
			errorOf(ch.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil)),
			ch.Tx(), ch.Publish("", "quorum", false, false, amqp.Publishing{Body: payload}), ch.Close())
	}
}

func amqpConsumersAndBindings(t *testing.T, c *nodes.Cluster) cycle {
	sharedQueue(t, c, "classic")
	ch := nodes.Must(dialAMQP(t, c).Channel())(t)
	return func(i int) error {
		name, exchange := nameOf(i), []string{"amq.direct", "amq.topic", "amq.headers"}[i%3]
		key, arguments := name+".*."+name, amqp.Table{name: name}
		return errors.Join(errorOf(ch.Consume("classic", name, false, false, false, false, nil)), ch.Cancel(name, false),
			ch.QueueBind("classic", key, exchange, false, arguments), ch.QueueUnbind("classic", key, exchange, arguments))
	}
}

// amqpQueuesAndExchanges uses channels that outlive the objects to which they have published.
func amqpQueuesAndExchanges(t *testing.T, c *nodes.Cluster) cycle {
	conn, channels := dialAMQP(t, c), make(chan *amqp.Channel, concurrentCycles)
	for range cap(channels) {
		ch := nodes.Must(conn.Channel())(t)
		nodes.Check(t, ch.Confirm(false))
		channels <- ch
	}
	return func(i int) error {
		ch, name, queueType := <-channels, nameOf(i), []string{"classic", "quorum", "stream"}[i%3]
		defer func() { channels <- ch }()
		err := errors.Join(ch.ExchangeDeclare(name, "topic", true, false, false, false, nil), declareQueue(ch, name, queueType),
			ch.QueueBind(name, "#", name, false, nil), publishConfirmed(ch, name, name, payload))
		if err == nil && queueType != "stream" {
			_, _, err = ch.Get(name, true)
		}
		return errors.Join(err, errorOf(ch.QueueDelete(name, false, false, false)), ch.ExchangeDelete(name, false, false))
	}
}

func amqp10SessionsAndLinks(t *testing.T, c *nodes.Cluster) cycle {
	sharedQueue(t, c, "quorum")
	options := &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")}
	conn := nodes.Must(amqp10.Dial(t.Context(), "amqp://"+c.Address(1, "amqp"), options))(t)
	t.Cleanup(func() { conn.Close() })
	lasting := nodes.Must(conn.NewSession(t.Context(), nil))(t)
	return func(i int) error {
		ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
		defer cancel()
		session, sessionErr := conn.NewSession(ctx, nil)
		sender, senderErr := lasting.NewSender(ctx, "/queues/quorum", &amqp10.SenderOptions{Name: nameOf(i)})
		receiver, receiverErr := lasting.NewReceiver(ctx, "/queues/quorum", &amqp10.ReceiverOptions{Name: nameOf(-i)})
		if err := errors.Join(sessionErr, senderErr, receiverErr); err != nil {
			return err
		}
		return errors.Join(errorOf(session.NewReceiver(ctx, "/queues/quorum", nil)), session.Close(ctx), sender.Close(ctx), receiver.Close(ctx))
	}
}

func manage(c *nodes.Cluster, method, path string, body any) error {
	return c.API(method, "guest:guest", path, body, nil)
}

// virtualHosts deletes virtual hosts with a policy, and with the queues and messages of a connected MQTT client.
func virtualHosts(_ *testing.T, c *nodes.Cluster) cycle {
	return func(i int) error {
		name := nameOf(i)
		err := errors.Join(manage(c, "PUT", "vhosts/"+name, "{}"), manage(c, "PUT", "permissions/"+name+"/guest", nodes.AllPermissions),
			manage(c, "PUT", "policies/"+name+"/short", `{"pattern": "^a", "definition": {"max-length": 1}}`))
		if err != nil {
			return err
		}
		client := dialMQTT(c, mqttLogin(name+":guest", name, 0))
		client.subscribe(0, "relayed")
		client.publish("retained", payload, true)
		return errors.Join(manage(c, "DELETE", "vhosts/"+name, nil), client.close())
	}
}

func users(_ *testing.T, c *nodes.Cluster) cycle {
	hash := sha256.Sum256([]byte("saltguest"))
	user := map[string]string{"tags": "", "password_hash": base64.StdEncoding.EncodeToString(append([]byte("salt"), hash[:]...))}
	return func(i int) error {
		name := nameOf(i)
		return errors.Join(manage(c, "PUT", "users/"+name, user), manage(c, "PUT", "permissions/%2F/"+name, nodes.AllPermissions),
			converseSTOMP(c, name), manage(c, "DELETE", "users/"+name, nil))
	}
}

// streamClients drops connections that have a publisher and a subscription.
func streamClients(t *testing.T, c *nodes.Cluster) cycle {
	sharedQueue(t, c, "stream")
	return func(i int) error {
		conn, err := streamclient.Dial(c.Address(1, "stream"), streamclient.Options{Request: requestTimeout, Heartbeat: time.Minute})
		if err != nil {
			return err
		}
		defer conn.Close()
		return errors.Join(conn.DeclarePublisher("stream", nameOf(i)), conn.Subscribe("stream", 0))
	}
}

// stompClients drops connections that have a subscription to a topic and an open transaction.
func stompClients(_ *testing.T, c *nodes.Cluster) cycle {
	return func(i int) error {
		topic := "\ndestination:/topic/" + nameOf(i)
		return converseSTOMP(c, "guest", "SUBSCRIBE\nid:1"+topic, "BEGIN\ntransaction:"+nameOf(i))
	}
}

// converseSTOMP logs in, sends frames without a body, awaits their receipts and drops the connection.
func converseSTOMP(c *nodes.Cluster, user string, frames ...string) error {
	socket, err := net.Dial("tcp", c.Address(1, "stomp"))
	if err != nil {
		return err
	}
	defer socket.Close()
	socket.SetDeadline(time.Now().Add(requestTimeout))
	in := bufio.NewReader(socket)
	call := func(frame, want string) error {
		fmt.Fprint(socket, frame, "\n\n\x00") // the read reports a failure
		reply, err := in.ReadString(0)
		if !strings.HasPrefix(strings.TrimSpace(reply), want) {
			return fmt.Errorf("got %q (%v), want %s", reply, err, want)
		}
		return nil
	}
	err = call("CONNECT\naccept-version:1.2\nhost:/\npasscode:guest\nlogin:"+user, "CONNECTED")
	for _, frame := range frames {
		err = errors.Join(err, call(frame+"\nreceipt:1", "RECEIPT"))
	}
	return err
}
