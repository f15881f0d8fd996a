//go:build full

package lifecycle

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/drill/mqttclient"
	"trine/internal/drill/streamclient"
)

const (
	queuePath    = "queues/%%2F/%s"
	exchangePath = "exchanges/%%2F/%s"
)

var (
	classicQueue = row{name: "classic", create: declare("classic"), produce: publishToQueue, consume: consumeQueue,
		objects: []string{queuePath}}
	deadLetters = row{name: "dead-letters", create: declareDeadLetters, produce: publishToQueue, consume: consumeDeadLetters,
		objects: []string{queuePath, queuePath + "-dead"}}
	delayedExchange = row{name: "delayed", create: declareDelayed, produce: publishToExchange(amqp.Table{"x-delay": 200}),
		consume: consumeQueue, objects: []string{exchangePath, queuePath}}
	amqpTransactions = row{name: "amqp-transactions", create: declare("classic"), produce: publishInTransactions, consume: consumeQueue,
		objects: []string{queuePath}}
	exclusiveQueue = row{name: "exclusive", create: declareFanout, produce: publishToExchange(nil), consume: consumeExclusive,
		objects: []string{exchangePath}, transient: true}
	amqp10Queue = row{name: "amqp10", create: declare("quorum"), produce: sendAMQP10, consume: receiveAMQP10,
		objects: []string{queuePath}, alwaysReplicated: true}
	stompQueue = row{name: "stomp", create: declare("classic"), produce: sendSTOMP, consume: subscribeSTOMP,
		objects: []string{queuePath}}
	streamProtocol = row{name: "stream", create: declare("stream"), produce: publishToStream, consume: consumeStream,
		objects: []string{queuePath}, alwaysReplicated: true, log: true}
	mqttSession = row{name: "mqtt", create: subscribeMQTT, produce: publishMQTT, consume: resumeMQTT,
		objects: []string{"trine/v1/mqtt/session?client_id=%s"}, alwaysReplicated: true}
)

var (
	errNotConfirmed = errors.New("the message was not confirmed")
	errCanceled     = errors.New("the subscription has ended")
)

// withChannel calls use with a new AMQP 0-9-1 connection and its channel.
func (s *session) withChannel(use func(*amqp.Connection, *amqp.Channel) error) error {
	conn, err := amqp.DialConfig("amqp://"+guest+"@"+s.host, amqp.Config{Heartbeat: patience,
		Dial: func(string, string) (net.Conn, error) { return s.dial("amqp") }})
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return use(conn, ch)
}

func declareQueue(ch *amqp.Channel, name string, arguments amqp.Table) error {
	_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
	return err
}

func declare(queueType string) func(*session) error {
	return func(s *session) error {
		return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error {
			return declareQueue(ch, s.name, amqp.Table{"x-queue-type": queueType})
		})
	}
}

func declareDeadLetters(s *session) error {
	return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error {
		return cmp.Or(declareQueue(ch, s.name+"-dead", nil), declareQueue(ch, s.name, amqp.Table{"x-queue-type": "quorum",
			"x-dead-letter-exchange": "", "x-dead-letter-routing-key": s.name + "-dead"}))
	})
}

func declareDelayed(s *session) error {
	return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error {
		return cmp.Or(ch.ExchangeDeclare(s.name, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}),
			declareQueue(ch, s.name, nil), ch.QueueBind(s.name, "", s.name, false, nil))
	})
}

func declareFanout(s *session) error {
	return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error {
		return ch.ExchangeDeclare(s.name, "fanout", true, false, false, false, nil)
	})
}

func (s *session) publish(exchange string, headers amqp.Table) error {
	return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		return s.produce(func() error {
			return s.send(func(body []byte) error {
				confirmation, err := ch.PublishWithDeferredConfirm(exchange, s.name, false, false,
					amqp.Publishing{Body: body, Headers: headers, DeliveryMode: amqp.Persistent})
				if err == nil && !confirmation.Wait() {
					return errNotConfirmed
				}
				return err
			})
		})
	})
}

func publishToQueue(s *session) error { return s.publish("", nil) }

func publishToExchange(headers amqp.Table) func(*session) error {
	return func(s *session) error { return s.publish(s.name, headers) }
}

func publishInTransactions(s *session) error {
	return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error {
		if err := ch.Tx(); err != nil {
			return err
		}
		endingWith := func(end func() error) func([]byte) error {
			return func(body []byte) error {
				return cmp.Or(ch.Publish("", s.name, false, false, amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent}), end())
			}
		}
		return s.produce(func() error {
			if err := s.sendAborted(endingWith(ch.TxRollback)); err != nil {
				return err
			}
			return s.send(endingWith(ch.TxCommit))
		})
	})
}

// subscribe calls handle for each delivery of a queue, and returns when the subscription ends.
func subscribe(ch *amqp.Channel, queue string, handle func(amqp.Delivery) error) error {
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for d := range deliveries {
		if err := handle(d); err != nil {
			return err
		}
	}
	return errCanceled
}

func (s *session) accept(d amqp.Delivery) error {
	s.receive(d.Body)
	return d.Ack(false)
}

func consumeQueue(s *session) error {
	return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error { return subscribe(ch, s.name, s.accept) })
}

// consumeDeadLetters returns each message once, and then rejects it. Only the dead letter counts as received.
func consumeDeadLetters(s *session) error {
	return s.withChannel(func(_ *amqp.Connection, ch *amqp.Channel) error {
		go func() { s.end(subscribe(ch, s.name, func(d amqp.Delivery) error { return d.Reject(!d.Redelivered) })) }()
		return subscribe(ch, s.name+"-dead", s.accept)
	})
}

// consumeExclusive subscribes again only after its connection has closed, because its queue must last that long.
func consumeExclusive(s *session) error {
	return s.withChannel(func(conn *amqp.Connection, ch *amqp.Channel) error {
		closed := conn.NotifyClose(make(chan *amqp.Error, 1))
		queue, err := ch.QueueDeclare("", false, false, true, false, nil)
		if err = cmp.Or(err, ch.QueueBind(queue.Name, "", s.name, false, nil)); err != nil {
			return err
		}
		err = subscribe(ch, queue.Name, s.accept)
		s.consumer.failure.Store(new(fmt.Sprintf("on %s, where its connection is still open: %v", s.host, err)))
		return fmt.Errorf("connection closed: %v", <-closed)
	})
}

func (s *session) openAMQP10() (*amqp10.Session, error) {
	socket, err := s.dial("amqp")
	if err != nil {
		return nil, err
	}
	conn, err := amqp10.NewConn(s, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	if err != nil {
		return nil, err
	}
	return conn.NewSession(s, nil)
}

func sendAMQP10(s *session) error {
	links, err := s.openAMQP10()
	if err != nil {
		return err
	}
	sender, err := links.NewSender(s, "/queues/"+s.name, nil)
	if err != nil {
		return err
	}
	return s.produce(func() error {
		return s.send(func(body []byte) error {
			message := &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true}, Data: [][]byte{body}}
			receipt, err := sender.SendWithReceipt(s, message, nil)
			if err != nil {
				return err
			}
			state, err := receipt.Wait(s)
			if _, accepted := state.(*amqp10.StateAccepted); !accepted {
				return cmp.Or(err, fmt.Errorf("the outcome is %v", state))
			}
			return nil
		})
	})
}

func receiveAMQP10(s *session) error {
	links, err := s.openAMQP10()
	if err != nil {
		return err
	}
	receiver, err := links.NewReceiver(s, "/queues/"+s.name, &amqp10.ReceiverOptions{Credit: 100})
	for err == nil {
		var m *amqp10.Message
		if m, err = receiver.Receive(s, nil); err == nil {
			s.receive(m.GetData())
			err = receiver.AcceptMessage(s, m)
		}
	}
	return err
}

// stompConn exchanges STOMP frames with text bodies.
type stompConn struct {
	net.Conn
	in *bufio.Reader
}

func (s *session) openSTOMP() (*stompConn, error) {
	socket, err := s.dial("stomp")
	if err != nil {
		return nil, err
	}
	c := &stompConn{socket, bufio.NewReader(socket)}
	_, _, err = c.exchange("CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n", "CONNECTED")
	return c, err
}

// exchange sends a frame, and returns the next one, which must have the given command.
func (c *stompConn) exchange(frame, command string) (headers, body string, err error) {
	if _, err = c.Write([]byte(frame + "\x00")); err != nil {
		return "", "", err
	}
	response, err := c.in.ReadString(0)
	if headers, body, _ = strings.Cut(strings.Trim(response, "\n\x00"), "\n\n"); err == nil && !strings.HasPrefix(headers, command) {
		err = fmt.Errorf("got %q, want %s", response, command)
	}
	return headers, body, err
}

func sendSTOMP(s *session) error {
	c, err := s.openSTOMP()
	if err != nil {
		return err
	}
	return s.produce(func() error {
		return s.send(func(body []byte) error {
			_, _, err := c.exchange(fmt.Sprintf("SEND\ndestination:/amq/queue/%s\npersistent:true\nreceipt:1\n\n%s", s.name, body), "RECEIPT")
			return err
		})
	})
}

func subscribeSTOMP(s *session) error {
	c, err := s.openSTOMP()
	for frame := "SUBSCRIBE\nid:1\nack:client-individual\ndestination:/amq/queue/" + s.name + "\n\n"; err == nil; {
		var headers, body string
		if headers, body, err = c.exchange(frame, "MESSAGE"); err == nil {
			s.receive([]byte(body))
			_, id, _ := strings.Cut(headers, "\nack:")
			id, _, _ = strings.Cut(id, "\n")
			frame = "ACK\nid:" + id + "\n\n"
		}
	}
	return err
}

func (s *session) openStream() (*streamclient.Conn, error) {
	c, err := streamclient.Dial(s.address("stream"), streamclient.Options{Request: requestTimeout, Heartbeat: patience})
	if err == nil {
		context.AfterFunc(s, c.Close)
	}
	return c, err
}

// publishToStream is a named producer, whose messages the stream deduplicates by their numbers.
func publishToStream(s *session) error {
	c, err := s.openStream()
	if err == nil {
		err = c.DeclarePublisher(s.name, "producer")
	}
	if err != nil {
		return err
	}
	return s.produce(func() error {
		return s.send(func(body []byte) error {
			if err := c.Publish(uint64(s.sent.Load()), body); err != nil {
				return err
			}
			e, err := c.Receive()
			if err == nil && len(e.Confirmed) == 0 {
				return errNotConfirmed
			}
			return err
		})
	})
}

func consumeStream(s *session) error {
	c, err := s.openStream()
	if err != nil {
		return err
	}
	group := s.group()
	if err := c.QueryOffset(s.name, group); err != nil {
		return err
	}
	e, err := c.Receive()
	if err != nil {
		return err
	}
	for err = c.Subscribe(s.name, *e.Stored+1); err == nil; {
		if e, err = c.Receive(); err == nil {
			for _, body := range e.Messages {
				s.receive(body)
			}
			err = c.StoreOffset(s.name, group, e.Offset+int64(len(e.Messages))-1)
		}
	}
	return err
}

func (s *session) connectMQTT(client *mqttclient.Session) (conn *mqttclient.Conn, err error) {
	err = s.request(func() error {
		conn, err = client.Connect(s, s.address("mqtt"))
		return err
	})
	return conn, err
}

func (s *session) connectSubscriber() (*mqttclient.Conn, error) {
	receive := func(m mqttclient.Message) { s.receive(m.Payload) }
	return s.connectMQTT(&mqttclient.Session{ID: s.name, Expiry: time.Hour, Receive: receive})
}

// subscribeMQTT creates the only subscription, which the session must keep.
func subscribeMQTT(s *session) error {
	conn, err := s.connectSubscriber()
	if err != nil {
		return err
	}
	defer conn.Disconnect()
	return conn.Subscribe(s, s.name, 1)
}

func resumeMQTT(s *session) error {
	conn, err := s.connectSubscriber()
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Wait(s)
}

func publishMQTT(s *session) error {
	publisher := &mqttclient.Session{ID: s.name + "-publisher"}
	conn, err := s.connectMQTT(publisher)
	if err != nil {
		return err
	}
	defer conn.Close()
	go func() { s.end(conn.Wait(s)) }()
	return s.produce(func() error {
		return s.send(func(body []byte) error {
			return publisher.PublishAndWait(s, mqttclient.Message{Topic: s.name, Payload: body, QoS: 1})
		})
	})
}
