package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/rocketclient"
)

// failoverWorkload is a kind of state whose size may delay a failover.
type failoverWorkload struct {
	name, what     string
	peer           string // empty if no other broker replicates such state
	size, peerSize int

	configure func(*cluster) // may be nil
	prepare   func(context.Context, *failoverRun) (filler, error)
	probe     func(context.Context, *failoverRun)
}

// filler creates the objects from one number up to another.
type filler func(from, to int) error

const (
	backlogName = "failover-backlog" // of the queue or delayed exchange whose leader is killed
	dueName     = "failover-due"     // of the queue behind that exchange
	dayMs       = 86_400_000

	sampledClients  = 12 // groups or sessions that are probed, so that every node serves some
	sampleInterval  = 20 * time.Millisecond
	offsetsPerGroup = 12
)

var failoverWorkloads = []*failoverWorkload{
	backlogWorkload("plain", "messages", func(*amqp.Publishing) {}),
	backlogWorkload("priorities", "messages with random priorities", func(p *amqp.Publishing) { p.Priority = rand.N[uint8](10) }),
	backlogWorkload("same-ttl", "messages with the same TTL", func(p *amqp.Publishing) { p.Expiration = strconv.Itoa(dayMs) }),
	backlogWorkload("ttls", "messages with random TTLs", func(p *amqp.Publishing) { p.Expiration = strconv.Itoa(dayMs + rand.N(dayMs)) }),
	{name: "delays", what: "messages with random delays", size: 10_000_000, prepare: prepareDelays, probe: probeQueue(backlogName, dueName)},
	{name: "queues", what: "quorum queues", peer: "rabbitmq", size: 20_000, peerSize: 1000, prepare: prepareQueues, probe: probeQueue("", backlogName)},
	{name: "bindings", what: "bindings", size: 100_000, prepare: prepareBindings, probe: probeQueue("", backlogName)},
	{name: "halves", what: "committed RocketMQ transactions of 8 KB, after one that stays open", size: 8000,
		prepare: prepareTransactions, probe: func(context.Context, *failoverRun) {}},
	{name: "groups", what: "Kafka groups", peer: "kafka", size: 50_000, peerSize: 50_000, prepare: prepareGroups, probe: probeGroups},
	{name: "sessions", what: "offline MQTT sessions", peer: "rabbitmq", size: 50_000, peerSize: 1000,
		configure: replicateSessions, prepare: prepareSessions, probe: probeSessions},
}

func backlogWorkload(name, what string, shape func(*amqp.Publishing)) *failoverWorkload {
	return &failoverWorkload{name: name, what: what, peer: "rabbitmq", size: 10_000_000, peerSize: 1_000_000, probe: probeQueue("", backlogName),
		prepare: func(ctx context.Context, r *failoverRun) (filler, error) {
			return r.messageFiller(ctx, "", backlogName, shape), r.declareQuorum(backlogName)
		}}
}

func (r *failoverRun) declareQuorum(name string) error {
	return r.declare(name, amqp.Table{"x-queue-type": "quorum"})
}

func (r *failoverRun) messageFiller(ctx context.Context, exchange, key string, shape func(*amqp.Publishing)) filler {
	body := make([]byte, 20)
	return func(from, to int) error {
		conn, err := amqp.DialConfig("amqp://guest:guest@"+r.amqp[0]+"/", amqp.Config{Dial: dialBatched})
		if err != nil {
			return err
		}
		return fillThrough(ctx, conn, exchange, key, to-from, func(int) amqp.Publishing {
			p := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body}
			shape(&p)
			return p
		})
	}
}

func prepareDelays(ctx context.Context, r *failoverRun) (filler, error) {
	conn, ch, err := r.dial(0)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	err = cmp.Or(r.declareQuorum(dueName),
		ch.ExchangeDeclare(backlogName, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}),
		ch.QueueBind(dueName, dueName, backlogName, false, nil))
	return r.messageFiller(ctx, backlogName, dueName, func(p *amqp.Publishing) {
		p.Headers = amqp.Table{"x-delay": dayMs + rand.N[int32](dayMs)}
	}), err
}

func prepareQueues(ctx context.Context, r *failoverRun) (filler, error) {
	return func(from, to int) error { return r.makeQueues(ctx, "quorum", from, to, true) }, r.declareQuorum(backlogName)
}

func prepareBindings(ctx context.Context, r *failoverRun) (filler, error) {
	channels := make([]*amqp.Channel, manyClients)
	for i := range channels {
		conn, ch, err := r.dial(i % 3)
		if err != nil {
			return nil, err
		}
		channels[i], r.closers = ch, append(r.closers, func() { conn.Close() })
	}
	return concurrentFiller(ctx, len(channels), func(worker, i int) error {
		return channels[worker].QueueBind(backlogName, fmt.Sprint("device.", i), "amq.topic", false, nil)
	}), r.declareQuorum(backlogName)
}

// prepareTransactions uses the broker of the first node, which is the one that is killed.
func prepareTransactions(ctx context.Context, r *failoverRun) (filler, error) {
	t, err := rocketTopic(ctx, r.cluster)
	if err != nil {
		return nil, err
	}
	conn, err := dialRocket(t.at, declarers)
	if err != nil {
		return nil, err
	}
	r.closers = append(r.closers, conn.Close)
	fields, body := rocketclient.SendFields("bench", t.name, 0), make([]byte, 8000)
	fields["sysFlag"], fields["properties"] = "4", "TRAN_MSG\x01true\x02PGROUP\x01bench\x02"
	_, err = conn.Callers[0].Call(rocketclient.SendMessage, fields, body)
	return concurrentFiller(ctx, declarers, func(worker, _ int) error {
		half, err := conn.Callers[worker].Call(rocketclient.SendMessage, fields, body)
		if err != nil {
			return err
		}
		id := half.Field("msgId") // ends with the offset in the commit log
		offset, err := strconv.ParseInt(id[max(len(id)-16, 0):], 16, 64)
		if err != nil {
			return err
		}
		const endTransaction = 37
		_, err = conn.Callers[worker].Call(endTransaction, rocketclient.Fields{"producerGroup": "bench", "commitOrRollback": "8",
			"tranStateTableOffset": half.Field("queueOffset"), "commitLogOffset": fmt.Sprint(offset)}, nil)
		return err
	}), err
}

// probeQueue publishes and consumes one message at a time, through a node that is not killed.
func probeQueue(exchange, queue string) func(context.Context, *failoverRun) {
	return func(ctx context.Context, r *failoverRun) {
		message := amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: amqp.Table{"x-delay": int32(1)}}
		confirmMode := func(ch *amqp.Channel) error { return ch.Confirm(false) }
		r.probeChannel(ctx, "confirms", confirmMode, func(ch *amqp.Channel) error {
			confirm, err := ch.PublishWithDeferredConfirm(exchange, queue, false, false, message)
			if err == nil && !confirm.Wait() {
				err = errors.New("the message was not confirmed")
			}
			return err
		})
		var deliveries <-chan amqp.Delivery
		r.probeChannel(ctx, "deliveries", func(ch *amqp.Channel) error {
			err := ch.Qos(1, 0, false)
			if err == nil {
				deliveries, err = ch.Consume(queue, "", false, false, false, false, nil)
			}
			return err
		}, func(*amqp.Channel) error {
			d, ok := <-deliveries
			if !ok {
				return errors.New("the consumer was canceled")
			}
			return d.Ack(false)
		})
	}
}

// probeChannel starts a probe that reconnects after an error. Its last connection ends with the cluster.
func (r *failoverRun) probeChannel(ctx context.Context, name string, setUp, operation func(*amqp.Channel) error) {
	var conn *amqp.Connection
	var ch *amqp.Channel
	r.startProbe(ctx, name, 2*time.Millisecond, func() (err error) {
		if conn == nil {
			conn, ch, err = r.dial(r.survivor())
			if err != nil {
				return err
			}
			err = setUp(ch)
		}
		if err == nil {
			err = operation(ch)
		}
		if err != nil {
			conn.Close()
			conn = nil
		}
		return err
	})
}

// concurrentFiller creates many objects at a time. It retries for a minute, because coordinators start on first use.
func concurrentFiller(ctx context.Context, workers int, create func(worker, i int) error) filler {
	return func(from, to int) error {
		var all sync.WaitGroup
		errs := make([]error, workers)
		for w := range workers {
			all.Go(func() {
				for i := from + w; i < to && errs[w] == nil; i += workers {
					_ = waitFor(ctx, time.Minute, pollPauseMax, func(context.Context) (bool, error) {
						errs[w] = create(w, i)
						return errs[w] == nil, nil
					})
				}
			})
		}
		all.Wait()
		return cmp.Or(errs...)
	}
}

const groupsTopic = "failover-topic"

// groupClient returns a client whose own backoff adds little to a failover.
func (r *failoverRun) groupClient() *kadm.Client {
	client, err := r.kafkaClient(kgo.MetadataMinAge(sampleInterval), kgo.RetryBackoffFn(func(int) time.Duration { return sampleInterval }))
	if err != nil {
		panic(err) // the options are constant
	}
	r.closers = append(r.closers, client.Close)
	return kadm.NewClient(client)
}

func commitGroup(ctx context.Context, client *kadm.Client, group int) error {
	var offsets kadm.Offsets
	for partition := range int32(offsetsPerGroup) {
		offsets.AddOffset(groupsTopic, partition, 0, -1)
	}
	return client.CommitAllOffsets(ctx, fmt.Sprint("group-", group), offsets)
}

func prepareGroups(ctx context.Context, r *failoverRun) (filler, error) {
	clients := make([]*kadm.Client, declarers)
	for i := range clients {
		clients[i] = r.groupClient()
	}
	_, err := clients[0].CreateTopic(ctx, offsetsPerGroup, 3, nil, groupsTopic)
	return concurrentFiller(ctx, declarers, func(worker, i int) error { return commitGroup(ctx, clients[worker], i) }), err
}

func probeGroups(ctx context.Context, r *failoverRun) {
	for group := range sampledClients {
		client := r.groupClient()
		r.startProbe(ctx, "commits", sampleInterval, func() error { return commitGroup(ctx, client, group) })
	}
}

func replicateSessions(c *cluster) {
	c.row.mqtt, c.row.plugins = true, "mqtt"
	if !c.trine {
		c.settings = []string{"mqtt.durable_queue_type = quorum"}
	}
}

func sessionName(i int) string { return fmt.Sprint("device-", i) }

// openSession creates or resumes a session.
func (r *failoverRun) openSession(ctx context.Context, node, i int) (*mqttClient, error) {
	return dialMQTT(ctx, r.mqtt[node%3], sessionName(i), false)
}

func prepareSessions(ctx context.Context, r *failoverRun) (filler, error) {
	const clients = 512 // each waits for several commits in turn, so only many clients fill a batch
	fill := concurrentFiller(ctx, clients, func(_, i int) error {
		client, err := r.openSession(ctx, i, i)
		if err != nil {
			return err
		}
		defer client.Close()
		return client.subscribe(sessionName(i), 1)
	})
	return fill, fill(0, sampledClients)
}

// probeSessions connects some sessions to all nodes. After an error, a client resumes its session on the next node.
func probeSessions(ctx context.Context, r *failoverRun) {
	for node := range sampledClients {
		var client *mqttClient
		i := max(r.size, sampledClients) - 1 - node // the newest sessions, whose queues are the last to elect a leader
		r.startProbe(ctx, "messages", sampleInterval, func() (err error) {
			if client == nil {
				client, err = r.openSession(ctx, node, i)
				node++
			}
			if err != nil {
				return err
			}
			err = client.echo(sessionName(i))
			if err != nil {
				client.Close()
				client = nil
			}
			return err
		})
	}
}

// echo publishes a message with QoS 1 to the client's own subscription, and waits for its acknowledgment and its delivery.
func (c *mqttClient) echo(topic string) error {
	payload := fresh("echo")
	_ = c.SetDeadline(time.Now().Add(30 * time.Second))
	_, err := c.Write((&wire.Publish{Topic: topic, QoS: 1, PacketID: 1, Payload: []byte(payload)}).Append(wire.V311, nil))
	for acknowledged, delivered := false, false; err == nil && !(acknowledged && delivered); {
		flags, body, other := c.receive(wire.TypePublish)
		if other != nil {
			_, _, err = c.receive(wire.TypePuback)
			acknowledged = true
			continue
		}
		var m wire.Publish
		err = m.DecodeFromServer(wire.V311, flags, body)
		if err == nil {
			delivered = delivered || string(m.Payload) == payload
			_, err = c.Write((&wire.Ack{Type: wire.TypePuback, PacketID: m.PacketID}).Append(wire.V311, nil))
		}
	}
	return err
}
