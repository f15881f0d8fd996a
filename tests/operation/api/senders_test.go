//go:build full

package api

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"trine/internal/drill/mqttclient"
	v2 "trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/tests/support/nodes"
	"trine/tests/support/rocketmqtest"
)

// A sender stores a message of messageBytes, or waits until it can.
type sender func() error

const messageBytes = 50_000

var messageBody = strings.Repeat("x", messageBytes)

func (c cluster) amqpChannel(t *testing.T, vhost string) *amqp.Channel {
	t.Helper()
	connection := nodes.Must(amqp.Dial("amqp://guest:guest@" + c.Address(2, "amqp") + "/" + vhost))(t)
	t.Cleanup(func() { connection.Close() })
	channel := nodes.Must(connection.Channel())(t)
	check(t, channel.Confirm(false))
	return channel
}

func (c cluster) rocketMQ(t *testing.T) *rocketmqtest.Client {
	t.Helper()
	client := &rocketmqtest.Client{T: t, Conn: nodes.Must(net.Dial("tcp", c.Address(2, "broker")))(t)}
	t.Cleanup(func() { client.Conn.Close() })
	return client
}

var errNacked = errors.New("the message was nacked")

func publishConfirmed(channel *amqp.Channel, exchange, key string, headers amqp.Table) error {
	confirmation, err := channel.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Headers: headers, Body: []byte(messageBody)})
	if err == nil && !confirmation.Wait() {
		return errNacked
	}
	return err
}

// rateSenders return a sender for a tenant, whose virtual host has a queue and whose prefix has a topic of each protocol.
var rateSenders = map[string]func(t *testing.T, c cluster, tenant string) sender{
	"amqp": func(t *testing.T, c cluster, tenant string) sender {
		channel := c.amqpChannel(t, tenant)
		return func() error { return publishConfirmed(channel, "", "orders", nil) }
	},
	"mqtt": func(t *testing.T, c cluster, tenant string) sender {
		check(t, c.amqpChannel(t, tenant).QueueBind("orders", "orders", "amq.topic", false, nil))
		session := mqttclient.Session{ID: tenant, VHost: tenant}
		t.Cleanup(nodes.Must(session.Connect(t.Context(), c.Address(2, "mqtt")))(t).Disconnect)
		return func() error {
			return session.PublishAndWait(t.Context(), mqttclient.Message{Topic: "orders", Payload: []byte(messageBody), QoS: 1})
		}
	},
	"http": func(t *testing.T, c cluster, tenant string) sender {
		url := "http://guest:guest@" + c.Address(2, "http") + "/api/exchanges/" + tenant + "/amq.default/publish"
		body := `{"properties":{},"routing_key":"orders","payload_encoding":"string","payload":"` + messageBody + `"}`
		return func() error {
			response, err := http.Post(url, "application/json", strings.NewReader(body))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return errors.New(response.Status)
			}
			return nil
		}
	},
	"amqp10": func(t *testing.T, c cluster, tenant string) sender {
		options := &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest"), HostName: "vhost:" + tenant}
		connection := nodes.Must(amqp10.Dial(t.Context(), "amqp://"+c.Address(2, "amqp"), options))(t)
		t.Cleanup(func() { connection.Close() })
		session := nodes.Must(connection.NewSession(t.Context(), nil))(t)
		link := nodes.Must(session.NewSender(t.Context(), "/queues/orders", nil))(t)
		return func() error { return link.Send(t.Context(), amqp10.NewMessage([]byte(messageBody)), nil) }
	},
	"stomp": func(t *testing.T, c cluster, tenant string) sender {
		conn := nodes.Must(net.Dial("tcp", c.Address(2, "stomp")))(t)
		t.Cleanup(func() { conn.Close() })
		responses := bufio.NewReader(conn)
		exchange := func(frame, want string) error {
			if _, err := io.WriteString(conn, frame+"\x00"); err != nil {
				return err
			}
			got, err := responses.ReadString(0)
			if err == nil && !strings.HasPrefix(strings.TrimSpace(got), want) {
				return fmt.Errorf("got %q, want %s", got, want)
			}
			return err
		}
		check(t, exchange("CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\nhost:"+tenant+"\n\n", "CONNECTED"))
		return func() error {
			return exchange("SEND\ndestination:/amq/queue/orders\nreceipt:1\n\n"+messageBody, "RECEIPT")
		}
	},
	"stream": func(t *testing.T, c cluster, tenant string) sender {
		uri := "rabbitmq-stream://guest:guest@" + c.Address(2, "stream") + "/" + tenant
		environment := nodes.Must(stream.NewEnvironment(stream.NewEnvironmentOptions().SetUri(uri)))(t)
		t.Cleanup(func() { environment.Close() })
		check(t, environment.DeclareStream("events", stream.NewStreamOptions()))
		producer := nodes.Must(environment.NewProducer("events", stream.NewProducerOptions().SetConfirmationTimeOut(time.Minute)))(t)
		confirmations := producer.NotifyPublishConfirmation()
		return func() error {
			if err := producer.Send(streamamqp.NewMessage([]byte(messageBody))); err != nil {
				return err
			}
			if statuses := <-confirmations; len(statuses) != 1 || !statuses[0].IsConfirmed() {
				return errNacked
			}
			return nil
		}
	},
	"grpc": func(t *testing.T, c cluster, tenant string) sender {
		c.run(t, "trine topic create "+tenant+" --protocol rocketmq --queues 1")
		connection := nodes.Must(grpc.NewClient(c.Hosts[1]+":8081", grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
		t.Cleanup(func() { connection.Close() })
		ctx := metadata.AppendToOutgoingContext(t.Context(), "x-mq-client-id", tenant)
		request := &v2.SendMessageRequest{Messages: []*v2.Message{{Topic: &v2.Resource{Name: tenant}, Body: []byte(messageBody),
			SystemProperties: &v2.SystemProperties{MessageId: "id", MessageType: v2.MessageType_NORMAL}}}}
		return func() error {
			for {
				response, err := v2.NewMessagingServiceClient(connection).SendMessage(ctx, request)
				switch status := response.GetStatus(); {
				case err != nil || status.GetCode() == v2.Code_OK:
					return err
				case status.GetCode() != v2.Code_TOO_MANY_REQUESTS:
					return errors.New(status.GetMessage())
				}
				time.Sleep(20 * time.Millisecond)
			}
		}
	},
	"kafka": func(t *testing.T, c cluster, tenant string) sender {
		c.run(t, "trine topic create "+tenant+" --partitions 1")
		producer := c.kafka(t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
		return func() error {
			return producer.ProduceSync(t.Context(), &kgo.Record{Topic: tenant, Value: []byte(messageBody)}).FirstErr()
		}
	},
	"rocketmq": func(t *testing.T, c cluster, tenant string) sender {
		c.run(t, "trine topic create "+tenant+" --protocol rocketmq --queues 1")
		producer := c.rocketMQ(t)
		return func() error {
			for {
				switch response := producer.Produce(tenant, 0, "", messageBody); response.Code {
				case wire.Success:
					return nil
				case wire.SystemBusy:
					time.Sleep(20 * time.Millisecond)
				default:
					return errors.New(string(response.Remark))
				}
			}
		}
	},
}
