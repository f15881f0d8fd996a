package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
	rocketwire "trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/rocketmqtest"
)

const (
	floodTenant     = "flood" // its user, password, virtual host and topic prefix
	floodPublishers = 4
	floodBytes      = 16 << 10
	floodRate       = 100 // attempts per second to connect, and to create a queue or topic
)

// floodLimits are the arguments of trine limit set.
var floodLimits = []string{
	"--for-user flood max-connections=50",
	"--vhost flood max-connections=50 max-queues=30 max-publish-rate=2MB max-bytes=5MB",
	"--topic flood* max-partitions=30 max-publish-rate=2MB max-bytes=5MB",
}

// flood has a tenant's clients for one protocol. They ignore errors, and never close a connection.
type flood struct {
	connect   func(ctx context.Context, i int) (client any)
	create    func(ctx context.Context, i int) // a queue or topic; may be nil if connect does that
	publisher func(ctx context.Context, i int) (publish func(), err error)
}

// flooding returns a job in which a tenant with limits tries to exceed all of them.
func flooding(prepare func(ctx context.Context, r *jobRun) (flood, error)) jobSetup {
	return func(ctx context.Context, r *jobRun) (func(context.Context) error, error) {
		if err := r.createFloodTenant(ctx); err != nil {
			return nil, err
		}
		f, err := prepare(ctx, r)
		publishers := make([]func(), floodPublishers)
		for i := 0; i < len(publishers) && err == nil; i++ {
			publishers[i], err = f.publisher(ctx, i)
		}
		clients := make([]any, r.count(floodRate)) // keeps the garbage collector from closing the connections
		r.cleanup(func() { clear(clients) })
		r.verify = r.verifyFlood
		return func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, r.span)
			defer cancel()
			for _, publish := range publishers {
				go func() { // a blocked publisher ends with the process
					for ctx.Err() == nil {
						publish()
					}
				}()
			}
			_ = offer(ctx, len(clients), floodRate, 1, floodRate, func(ctx context.Context, i int) error {
				if f.create != nil {
					f.create(ctx, i)
				}
				clients[i] = f.connect(ctx, i)
				return nil
			}) // the timeout ends it
			return nil
		}, err
	}
}

func (r *jobRun) command(ctx context.Context, args string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, r.o.trine, append(strings.Fields(args), "--http", trineHost(0)+":15672")...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("trine %s: %w: %.300s", args, err, out)
	}
	return out, err
}

func (r *jobRun) createFloodTenant(ctx context.Context) error {
	err := errors.Join(r.manageJSON(ctx, http.MethodPut, "/api/vhosts/flood", object{}),
		r.manageJSON(ctx, http.MethodPut, "/api/users/flood", object{"password": floodTenant, "tags": ""}),
		r.manageJSON(ctx, http.MethodPut, "/api/permissions/flood/flood", object{"configure": ".*", "write": ".*", "read": ".*"}))
	for _, limits := range floodLimits {
		if err == nil {
			_, err = r.command(ctx, "limit set "+limits)
		}
	}
	return err
}

// verifyFlood checks that the status names the limits on connections, on bytes, and on queues or partitions.
func (r *jobRun) verifyFlood(ctx context.Context) error {
	status, _ := r.command(ctx, "status") // its output is enough
	for _, limit := range []string{"max-connections of", "max-bytes of", "max-(queues|partitions) of"} {
		if !regexp.MustCompile(limit).Match(status) {
			return fmt.Errorf("the status lacks %q: %s", limit, status)
		}
	}
	return nil
}

func floodChannel(r *jobRun) (*amqp.Channel, error) {
	conn, err := amqp.Dial("amqp://flood:flood@" + r.amqp[0] + "/flood")
	if err != nil {
		return nil, err
	}
	return conn.Channel()
}

// floodQueue declares the queue that receives the tenant's AMQP and MQTT messages.
func floodQueue(r *jobRun) error {
	channel, err := floodChannel(r)
	if err != nil {
		return err
	}
	_, err = channel.QueueDeclare(floodTenant, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	return errors.Join(err, channel.QueueBind(floodTenant, floodTenant, "amq.topic", false, nil))
}

func floodAMQP(_ context.Context, r *jobRun) (flood, error) {
	declarer, err := amqp.Dial("amqp://flood:flood@" + r.amqp[0] + "/flood")
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: noise(floodBytes)}
	return flood{
		connect: func(context.Context, int) any {
			channel, _ := floodChannel(r)
			return channel
		},
		create: func(_ context.Context, i int) {
			if channel, err := declarer.Channel(); err == nil {
				_, _ = channel.QueueDeclare(fmt.Sprint(floodTenant, i), true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
				channel.Close()
			}
		},
		publisher: func(context.Context, int) (func(), error) {
			channel, err := floodChannel(r)
			return func() { _ = channel.Publish("", floodTenant, false, false, message) }, err
		},
	}, errors.Join(err, floodQueue(r))
}

func floodMQTT(_ context.Context, r *jobRun) (flood, error) {
	dial := func(ctx context.Context, id string) (*mqttClient, error) {
		return dialMQTTAs(ctx, r.mqtt[0], id, false, "flood:flood", floodTenant)
	}
	packet := (&wire.Publish{Topic: floodTenant, Payload: noise(floodBytes)}).Append(wire.V311, nil)
	return flood{
		connect: func(ctx context.Context, i int) any {
			client, err := dial(ctx, fmt.Sprint("subscriber-", i))
			if err == nil {
				_ = client.subscribe("idle", 1) // this creates a queue
			}
			return client
		},
		publisher: func(ctx context.Context, i int) (func(), error) {
			client, err := dial(ctx, fmt.Sprint("publisher-", i))
			return func() { _, _ = client.Write(packet) }, err
		},
	}, floodQueue(r)
}

func floodKafka(ctx context.Context, r *jobRun) (flood, error) {
	seed := kgo.SeedBrokers(r.kafka[0])
	creator, err := kgo.NewClient(seed)
	if err != nil {
		return flood{}, err
	}
	admin, value := kadm.NewClient(creator), noise(floodBytes)
	_, err = admin.CreateTopic(ctx, 3, 3, nil, floodTenant)
	return flood{
		connect: func(ctx context.Context, _ int) any {
			client, _ := kgo.NewClient(seed, kgo.RequestRetries(0), kgo.SASL(saslplain.Auth{User: floodTenant, Pass: floodTenant}.AsMechanism()))
			_ = client.Ping(ctx)
			return client
		},
		create: func(ctx context.Context, i int) { _, _ = admin.CreateTopic(ctx, 3, 3, nil, fmt.Sprint(floodTenant, i)) },
		publisher: func(ctx context.Context, _ int) (func(), error) {
			client, err := kgo.NewClient(seed, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(64))
			return func() { client.Produce(ctx, &kgo.Record{Topic: floodTenant, Value: value}, nil) }, err
		},
	}, err
}

func floodRocketMQ(ctx context.Context, r *jobRun) (flood, error) {
	broker, body := trineHost(0)+":10911", noise(floodBytes)
	login := rocketclient.Fields{}
	for name, value := range rocketmqtest.Signed(floodTenant, floodTenant, rocketmqtest.Fields{"clientID": floodTenant}, "") {
		login[name] = fmt.Sprint(value)
	}
	connect := func(fields rocketclient.Fields) (*rocketclient.Conn, error) {
		conn, err := dialRocket(broker, 1)
		if err == nil { // the broker closes a connection that sends no first request
			_, err = conn.Callers[0].Call(rocketwire.UnregisterClient, fields, nil)
		}
		return conn, err
	}
	anonymous := rocketclient.Fields{"clientID": floodTenant}
	creator, err := connect(anonymous)
	if err != nil {
		return flood{}, err
	}
	var creating sync.Mutex
	_, err = rocketclient.Call(ctx, broker, rocketclient.CreateTopic, rocketclient.TopicFields(floodTenant, 3), "")
	return flood{
		connect: func(context.Context, int) any {
			conn, _ := connect(login)
			return conn
		},
		create: func(_ context.Context, i int) {
			creating.Lock()
			defer creating.Unlock()
			_, _ = creator.Callers[0].Call(rocketclient.CreateTopic, rocketclient.TopicFields(fmt.Sprint(floodTenant, i), 3), nil)
		},
		publisher: func(context.Context, int) (func(), error) {
			conn, err := connect(anonymous)
			return func() {
				if _, err := conn.Callers[0].Call(rocketclient.SendMessageV2, rocketclient.SendFields(floodTenant, floodTenant, 0), body); err != nil {
					time.Sleep(time.Millisecond) // a round trip in a real network
				}
			}, err
		},
	}, err
}
