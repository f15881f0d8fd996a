package main

import (
	"context"
	"encoding/binary"
	"fmt"

	"golang.org/x/sync/errgroup"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

const (
	mqttPairs = 100 // of a publisher and a subscriber, each pair with its own topic
	mqttBytes = 100
	// mqttWindow limits the messages of a pair that are not delivered yet, and those that are not acknowledged.
	// No backlog builds up, so a broker has no reason to drop QoS 0 messages.
	mqttWindow = 10
)

func mqttRows() []*row {
	rs := []*row{
		{name: "mqtt-qos0-1", what: "QoS 0, one node", peer: "rabbitmq", nodes: 1, load: mqttLoad(0, true)},
		{name: "mqtt-classic-1", what: "QoS 1, clean sessions, one node", peer: "rabbitmq", nodes: 1, load: mqttLoad(1, true)},
		{name: "mqtt-quorum-3", what: "QoS 1, persistent sessions, three nodes", peer: "rabbitmq", nodes: 3, load: mqttLoad(1, false)},
		{name: "mosquitto-qos0-1", what: "QoS 0, one node", peer: "mosquitto", nodes: 1, load: mqttLoad(0, true)},
		{name: "mosquitto-qos1-1", what: "QoS 1, clean sessions, one node", peer: "mosquitto", nodes: 1, load: mqttLoad(1, true)},
		{name: "mqtt-connections", peer: "rabbitmq", nodes: 1, run: idleConnections},
		{name: "mosquitto-connections", peer: "mosquitto", nodes: 1, run: idleConnections},
	}
	for _, r := range rs {
		if r.load != nil {
			r.what = "100 B, 100 publishers and 100 subscribers, " + r.what
		} else {
			r.what = "memory of each of 15,000 idle connections"
		}
		r.mqtt, r.what = true, "MQTT "+r.what+", compared with "+peerNames[r.peer]
		if r.peer == "rabbitmq" {
			r.plugins = "mqtt"
		}
	}
	return rs
}

// rabbitMQMQTTSettings make RabbitMQ replicate persistent sessions, as Trine does by default.
var rabbitMQMQTTSettings = []string{"mqtt.durable_queue_type = quorum", "log.file.level = warning"}

// mqttPair is a publisher and the subscriber of its topic.
type mqttPair struct {
	id, topic                   string
	from, to                    string // the addresses of their nodes
	qos                         uint8
	publisher, subscriber       *mqttClient
	undelivered, unacknowledged chan struct{} // one element for each message
}

// mqttLoad returns a load in which a message counts when its subscriber has received it. In a cluster, the clients are
// spread over the nodes, and the two of a pair use different nodes.
func mqttLoad(qos uint8, clean bool) func(context.Context, *cluster) (*load, error) {
	return func(setup context.Context, c *cluster) (*load, error) {
		l, ctx := newLoad(context.WithoutCancel(setup))
		pairs := make([]mqttPair, mqttPairs)
		l.close = func() {
			for i := range pairs {
				pairs[i].close()
			}
			for i := 0; i < len(pairs) && !clean; i++ {
				pairs[i].deleteSession(setup)
			}
		}
		var connecting errgroup.Group
		connecting.SetLimit(10)
		run := fresh("mqtt")
		for i := range pairs {
			pairs[i] = mqttPair{id: fmt.Sprintf("%s-%d", run, i), topic: fmt.Sprintf("%s/%d/data", run, i), qos: qos,
				from: c.mqtt[i%len(c.mqtt)], to: c.mqtt[(i+1)%len(c.mqtt)],
				undelivered: make(chan struct{}, mqttWindow), unacknowledged: make(chan struct{}, mqttWindow)}
			connecting.Go(func() error { return pairs[i].connect(setup, clean) })
		}
		if err := connecting.Wait(); err != nil {
			l.end()
			return nil, err
		}
		for i := range pairs {
			p := &pairs[i]
			l.repeat(ctx, p.publish)
			l.repeat(ctx, func(context.Context) error { return p.consume(l) })
			l.repeat(ctx, p.readAck)
		}
		return l, nil
	}
}

func (p *mqttPair) connect(ctx context.Context, clean bool) (err error) {
	if p.publisher, err = dialMQTT(ctx, p.from, p.id+"-publisher", true); err != nil {
		return err
	}
	if p.subscriber, err = dialMQTT(ctx, p.to, p.id, clean); err != nil {
		return err
	}
	return p.subscriber.subscribe(p.topic, p.qos)
}

func (p *mqttPair) close() {
	for _, client := range []*mqttClient{p.publisher, p.subscriber} {
		if client != nil {
			client.Close()
		}
	}
}

// deleteSession keeps the subscriber's queue from burdening the peer's later runs.
func (p *mqttPair) deleteSession(ctx context.Context) {
	if client, err := dialMQTT(ctx, p.to, p.id, true); err == nil {
		client.Close()
	}
}

func (p *mqttPair) publish(ctx context.Context) error {
	windows := []chan struct{}{p.undelivered, p.unacknowledged}[:1+p.qos]
	m := wire.Publish{Topic: p.topic, QoS: p.qos, Payload: make([]byte, mqttBytes)}
	var packet []byte
	for n := uint64(0); ; n++ {
		for _, window := range windows {
			select {
			case window <- struct{}{}:
			case <-ctx.Done():
				return nil
			}
		}
		m.PacketID = uint16(n%65535 + 1)
		binary.BigEndian.PutUint64(m.Payload, n)
		packet = m.Append(wire.V311, packet[:0])
		if _, err := p.publisher.Write(packet); err != nil {
			return err
		}
	}
}

// readAck waits for one PUBACK. With QoS 0, it only notices when the broker closes the connection.
func (p *mqttPair) readAck(ctx context.Context) error {
	_, _, err := p.publisher.receive(wire.TypePuback)
	if err == nil {
		select {
		case <-p.unacknowledged:
		case <-ctx.Done():
		}
	}
	return err
}

// consume fails if a message is lost, repeated or downgraded.
func (p *mqttPair) consume(l *load) error {
	for n := uint64(0); ; n++ {
		m, err := p.subscriber.receiveMessage()
		if err != nil {
			return err
		}
		if len(m.Payload) != mqttBytes || binary.BigEndian.Uint64(m.Payload) != n || m.QoS != p.qos {
			return fmt.Errorf("topic %s: expected message %d with QoS %d, received %.8x with QoS %d", p.topic, n, p.qos, m.Payload, m.QoS)
		}
		<-p.undelivered
		l.done.Add(1)
	}
}
