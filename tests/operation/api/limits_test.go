//go:build full

package api

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	v2 "trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/tests/support/nodes"
	"trine/tests/support/rocketmqtest"
)

// awaitOutput runs a script until its output contains want.
func (c cluster) awaitOutput(t *testing.T, script, want string) {
	t.Helper()
	poll.Eventually(t, func() error {
		if out := c.run(t, "{ "+script+"; } 2>&1 || true"); !strings.Contains(out, want) {
			return fmt.Errorf("%s: got %q, want %q", script, out, want)
		}
		return nil
	})
}

func (c cluster) kafka(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client := nodes.Must(kgo.NewClient(append(options, kgo.SeedBrokers(c.Address(2, "kafka")))...))(t)
	t.Cleanup(client.Close)
	return client
}

func TestTenantsAreLimited(t *testing.T) {
	c := startCluster(t, 3)
	c.run(t, `trine vhost create shop; trine limit set --vhost shop max-bytes=1MB
		trine limit set --topic 'shop-*' max-bytes=1MB max-partitions=12`)
	t.Run("partitions", func(t *testing.T) { testPartitionLimit(t, c) })
	t.Run("bytes in topics", func(t *testing.T) { testTopicByteLimit(t, c) })
	t.Run("bytes in queues", func(t *testing.T) { testQueueByteLimit(t, c) })
	t.Run("unacknowledged bytes", func(t *testing.T) { testUnacknowledgedBytes(t, c) })
	t.Run("connections", func(t *testing.T) { testConnectionLimit(t, c) })
	t.Run("with other tenants", func(t *testing.T) {
		tests := map[string]func(*testing.T, cluster){"unacknowledged writes": testUnacknowledgedWrites, "delayed bytes": testDelayedBytes,
			"paused MQTT client": testPausedMQTTClient, "partitions of definitions": testPartitionsOfDefinitions, "rate of commands": testRateOfCommands,
			"refused delayed bytes": testRefusedDelayedBytes}
		for protocol := range rateSenders {
			tests["rate of "+protocol] = func(t *testing.T, c cluster) { testPublishRate(t, c, protocol) }
		}
		var running sync.WaitGroup // they mostly wait
		for name, test := range tests {
			running.Go(func() { t.Run(name, func(t *testing.T) { test(t, c) }) })
		}
		running.Wait()
	})
	t.Run("definitions", func(t *testing.T) {
		c.run(t, "trine limit set --for-user app kafka-produce-rate=2MB/s")
		c.awaitOutput(t, "trine limit list | grep 'app.*rate'", "B/s")
		file := t.TempDir() + "/limits.yaml"
		c.run(t, "trine definitions export "+file+`; trine limit delete --topic 'shop-*' max-bytes max-partitions
			trine limit delete --vhost shop max-bytes; trine limit delete --for-user app kafka-produce-rate max-connections`)
		c.awaitOutput(t, "trine limit list", "No limits are set.")
		c.run(t, "trine definitions apply "+file)
		c.awaitOutput(t, "trine limit list | grep -c 'max-\\|rate'", "5\n")
	})
}

func testPartitionLimit(t *testing.T, c cluster) {
	c.run(t, "trine topic create shop-sms --protocol rocketmq --queues 1") // on each of three brokers
	admin, names := kadm.NewClient(c.kafka(t)), []string{"other"}
	for i := range 40 {
		names = append(names, fmt.Sprint("shop-", i))
	}
	created := 0
	for name, result := range nodes.Must(admin.CreateTopics(t.Context(), 3, -1, nil, names...))(t) {
		if result.Err == nil {
			created++
		} else if !errors.Is(result.Err, kerr.PolicyViolation) || name == "other" {
			t.Errorf("create %s: %v: %s", name, result.Err, result.ErrMessage)
		}
	}
	if created != 4 {
		t.Errorf("created %d topics, want 3 of the tenant and the other one", created)
	}
	c.awaitOutput(t, "trine topic create shop-mail --protocol rocketmq --dry-run", "exceed their limit of 12")
	c.awaitOutput(t, "trine status", `max-partitions of topics "shop-*" is reached (12 of 12)`)
	check(t, nodes.Must(admin.DeleteTopics(t.Context(), nodes.Must(admin.ListTopics(t.Context()))(t).Names()...))(t).Error())
	c.run(t, "trine topic create shop-clicks --partitions 6; trine topic create views")
	c.awaitOutput(t, "trine topic alter shop-clicks --partitions 10", "exceed their limit of 12")
}

func testTopicByteLimit(t *testing.T, c cluster) {
	producer := c.kafka(t, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond))
	for range 12 { // no node alone stores as much as the limit
		check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "shop-clicks", Value: make([]byte, 90_000)}).FirstErr())
	}
	c.awaitOutput(t, "trine status", `max-bytes of topics "shop-*" is reached`)
	time.Sleep(2 * time.Second) // until every node has measured
	if response := c.rocketMQ(t).Produce("shop-sms", 0, "", "late"); !strings.Contains(string(response.Remark), "max-bytes") {
		t.Errorf("RocketMQ: got the code %d and %q, want a refusal", response.Code, response.Remark)
	}
	stored := make(chan error, 1)
	producer.Produce(t.Context(), &kgo.Record{Topic: "shop-clicks", Value: []byte("late")}, func(_ *kgo.Record, err error) { stored <- err })
	check(t, c.kafka(t).ProduceSync(t.Context(), &kgo.Record{Topic: "views"}).FirstErr())
	c.awaitOutput(t, "trine consume shop-clicks | wc -l", "12\n")
	select {
	case err := <-stored:
		t.Fatalf("a record beyond the limit ended with %v", err)
	case <-time.After(time.Second):
	}
	c.run(t, "trine topic purge shop-clicks --yes")
	check(t, <-stored)
}

func testQueueByteLimit(t *testing.T, c cluster) {
	open := func(vhost string) (*amqp.Connection, *amqp.Channel) {
		connection := nodes.Must(amqp.Dial("amqp://guest:guest@" + c.Address(2, "amqp") + "/" + vhost))(t)
		t.Cleanup(func() { connection.Close() })
		channel := nodes.Must(connection.Channel())(t)
		nodes.Must(channel.QueueDeclare("orders", true, false, false, false, nil))(t)
		return connection, channel
	}
	confirmed := func(channel *amqp.Channel, size int) bool {
		check(t, channel.Confirm(false))
		return nodes.Must(channel.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{Body: make([]byte, size)}))(t).Wait()
	}
	_, confirming := open("shop")
	if !confirmed(confirming, 1_100_000) {
		t.Fatal("the first message was refused")
	}
	poll.Eventually(t, func() error {
		if confirmed(confirming, 1) {
			return errors.New("a message beyond the limit was confirmed")
		}
		return nil
	})
	if _, other := open("%2F"); !confirmed(other, 1) {
		t.Error("a message for another virtual host was refused")
	}
	connection, careless := open("shop")
	blocked := connection.NotifyBlocked(make(chan amqp.Blocking, 2))
	check(t, careless.Publish("", "orders", false, false, amqp.Publishing{Body: []byte("unconfirmed")}))
	if b := <-blocked; !b.Active || !strings.Contains(b.Reason, "max-bytes") {
		t.Errorf("got %+v, want a block because of the limit", b)
	}
	_, consuming := open("shop")
	for d := range nodes.Must(consuming.Consume("orders", "", true, false, false, false, nil))(t) {
		if string(d.Body) == "unconfirmed" {
			break
		}
	}
	if b := <-blocked; b.Active {
		t.Errorf("got %+v, want the end of the block", b)
	}
}

// testUnacknowledgedBytes checks that messages count with their own size, whatever else is in the queue's files.
func testUnacknowledgedBytes(t *testing.T, c cluster) {
	c.run(t, "trine vhost create jobs; trine limit set --vhost jobs max-bytes=1MB")
	defer c.run(t, "trine limit delete --vhost jobs max-bytes")
	connection := nodes.Must(amqp.Dial("amqp://guest:guest@" + c.Address(2, "amqp") + "/jobs"))(t)
	defer connection.Close()
	channel := nodes.Must(connection.Channel())(t)
	nodes.Must(channel.QueueDeclare("work", true, false, false, false, nil))(t)
	check(t, channel.Confirm(false))
	for _, m := range []struct {
		size int
		ack  bool
	}{{10, false}, {600_000, true}, {20, false}} {
		nodes.Must(channel.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{Body: make([]byte, m.size)}))(t).Wait()
		if _, found, err := channel.Get("work", m.ack); !found {
			t.Fatalf("got no message of %d bytes: %v", m.size, err)
		}
	}
	c.awaitOutput(t, "trine limit list | grep jobs", " 30 B")
}

func testConnectionLimit(t *testing.T, c cluster) {
	c.run(t, "echo secret | trine user create app --grant /; trine limit set --for-user app max-connections=2")
	connect := func(node int) (*kgo.Client, error) {
		client := nodes.Must(kgo.NewClient(kgo.SeedBrokers(c.Address(node, "kafka")), kgo.SASL(plain.Auth{User: "app", Pass: "secret"}.AsMechanism())))(t)
		t.Cleanup(client.Close)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		return client, client.Ping(ctx)
	}
	first := nodes.Must(connect(2))(t)
	nodes.Must(connect(2))(t)
	if _, err := connect(2); err == nil {
		t.Error("a third connection was accepted")
	}
	c.awaitOutput(t, "trine status", `max-connections of user "app" is reached (2 of 2)`)
	if _, err := connect(1); err == nil {
		t.Error("a third connection was accepted by another node")
	}
	if err := errors.Join(c.connectRocketMQ(t), c.connectGRPC(t)); err == nil || strings.Count(err.Error(), "limit of 2 connections") != 2 {
		t.Errorf("got %v, want both of RocketMQ's protocols to refuse the connection", err)
	}
	check(t, c.kafka(t).Ping(t.Context()))
	first.Close()
	for _, connect := range []func(*testing.T) error{c.connectRocketMQ, c.connectGRPC, c.connectRocketMQ} { // each releases its place
		poll.Eventually(t, func() error { return connect(t) })
	}
}

// connectRocketMQ sends a request as the user app, and disconnects.
func (c cluster) connectRocketMQ(t *testing.T) error {
	client := rocketmqtest.Client{T: t, Conn: nodes.Must(net.Dial("tcp", c.Address(2, "broker")))(t)}
	defer client.Conn.Close()
	response := client.Ask(wire.UnregisterClient, rocketmqtest.Signed("app", "secret", rocketmqtest.Fields{"clientID": "a"}, ""), "")
	if response.Code != wire.Success {
		return errors.New(string(response.Remark))
	}
	return nil
}

// connectGRPC is like connectRocketMQ.
func (c cluster) connectGRPC(t *testing.T) error {
	connection := nodes.Must(grpc.NewClient(c.Hosts[1]+":8081", grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	defer connection.Close()
	now, signature := time.Now().UTC().Format("20060102T150405Z"), hmac.New(sha1.New, []byte("secret"))
	signature.Write([]byte(now))
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-mq-client-id", "a", "x-mq-date-time", now, "authorization",
		fmt.Sprintf("MQv2-HMAC-SHA1 Credential=app, SignedHeaders=x-mq-date-time, Signature=%X", signature.Sum(nil)))
	response, err := v2.NewMessagingServiceClient(connection).Heartbeat(ctx, &v2.HeartbeatRequest{ClientType: v2.ClientType_PRODUCER})
	if err == nil && response.GetStatus().GetCode() == v2.Code_TOO_MANY_REQUESTS {
		return errors.New(response.GetStatus().GetMessage())
	}
	return err
}
