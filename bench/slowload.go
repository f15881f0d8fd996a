package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
)

const (
	lowRate       = 200 // messages of smallBytes per second, for each producer
	moderateBytes = 16 << 10

	healthyNode = 1 // clients connect to it, and it leads where the slow node follows
	victimNode  = 3
)

// slowLoad is the producers of a slowCase.
type slowLoad struct {
	run       *cloudRun
	victim    int // the node that becomes slow
	producers []slowProducer
}

// slowProducer writes to a queue or partition in which the slow node has a role.
type slowProducer struct {
	role   string
	name   string // of the queue or topic
	leader int
	flow   *flow
}

// newSlowLoad creates a queue or partition for each role. A producer's window is one second of its messages.
func (r *cloudRun) newSlowLoad(ctx context.Context, c slowCase) (*slowLoad, error) {
	size, rate := smallBytes, float64(lowRate)
	if c.load == "moderate" {
		size, rate = moderateBytes, r.options.load/100*r.options.machines.Limits.BytesPerSecond/moderateBytes/float64(len(c.roles))
	}
	r.kafka = r.kafka[:victimNode-1] // clients bootstrap from the healthy nodes
	load := &slowLoad{run: r, victim: victimNode}
	connect := map[string]func(context.Context, *slowProducer, []byte) (sendFunc, error){
		"kafka": load.connectKafka, "quorum": load.connectQuorum, "dledger": load.connectDLedger}[c.protocol]
	for _, role := range c.roles {
		p := slowProducer{role: role, leader: healthyNode}
		if role == slowLeader {
			p.leader = victimNode
		}
		send, err := connect(ctx, &p, make([]byte, size))
		if err != nil {
			return nil, err
		}
		p.flow = &flow{send: send, size: size, rate: rate, window: max(int(rate), 1), skipOverdue: true}
		if err := p.flow.fill(ctx, 1); err != nil {
			return nil, err
		}
		load.producers = append(load.producers, p)
	}
	return load, nil
}

func (l *slowLoad) connectKafka(ctx context.Context, p *slowProducer, body []byte) (_ sendFunc, err error) {
	t := &cloudTopic{name: fresh(p.role)}
	p.name = t.name
	replicas := []int32{int32(p.leader), 2, int32(healthyNode + victimNode - p.leader)}
	t.client, err = l.run.createPartition(ctx, t.name, nil, replicas, kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return nil, err
	}
	l.run.closers = append(l.run.closers, t.client.Close)
	send := t.sender(ctx)
	return func(_ int64, done func(error)) { send(0, body, done) }, nil
}

// connectQuorum declares the queue through the node that is to lead it, and publishes through the healthy node.
func (l *slowLoad) connectQuorum(_ context.Context, p *slowProducer, body []byte) (sendFunc, error) {
	conn, declaring, err := l.run.dial(p.leader - 1)
	if err != nil {
		return nil, err
	}
	queue, err := declareDurable(declaring, "quorum")
	if err := errors.Join(err, conn.Close()); err != nil {
		return nil, err
	}
	p.name = queue
	ch, err := l.run.newChannel()
	if err != nil {
		return nil, err
	}
	return func(_ int64, done func(error)) { publishPersistent(ch, queue, body, done) }, ch.Confirm(false)
}

// connectDLedger uses the broker group of the node that is to lead. RocketMQ elects the leader of its only group, so
// there the slow node is chosen to fit the role instead.
func (l *slowLoad) connectDLedger(ctx context.Context, p *slowProducer, body []byte) (sendFunc, error) {
	r := l.run
	setup, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if r.trine {
		r.home = p.leader - 1
		if err := updateBrokerConfig(setup, r.home, dledgerGroup.trine); err != nil {
			return nil, err
		}
	}
	t, err := rocketTopic(setup, r.cluster)
	if err != nil {
		return nil, err
	}
	p.name = t.name
	if !r.trine {
		if p.leader, err = l.rocketLeader(setup, t.name); err != nil {
			return nil, err
		}
		l.victim = p.leader
		if p.role == slowFollower {
			l.victim = p.leader%r.spec.nodes + 1
		}
	}
	producer := rocketclient.NewProducer(rocketclient.Config{NameServers: r.rocket[:1], Topic: t.name, Group: "bench"})
	r.closers = append(r.closers, producer.Close)
	return func(_ int64, done func(error)) {
		go func() { // ends with the response, or with the producer's last attempt
			result, err := producer.Send(ctx, body)
			if err == nil && result.Status != "" {
				err = errors.New(result.Status)
			}
			done(err)
		}()
	}, nil
}

// rocketLeader returns the node that is the master in a topic's route.
func (l *slowLoad) rocketLeader(ctx context.Context, topic string) (int, error) {
	const firstBroker = 11 // the last byte of its address; see bench/peers/rocketmq
	route, err := rocketRoute(ctx, l.run.cluster, topic)
	if err != nil {
		return 0, err
	}
	address, err := netip.ParseAddrPort(route.at)
	if err != nil || !address.Addr().Is4() {
		return 0, fmt.Errorf("invalid master address %q in the route of %s", route.at, topic)
	}
	first := firstBroker
	if l.run.trine {
		first = trineBase
	}
	return int(address.Addr().As4()[3]) - first + 1, nil
}

// checkLeaders returns an error if a leader has moved before the fault. It relies on Kafka and RabbitMQ to keep theirs.
func (l *slowLoad) checkLeaders(ctx context.Context) error {
	for _, p := range l.producers {
		leader, err := p.leader, error(nil)
		switch {
		case l.run.spec.layout == dledgerGroup:
			leader, err = l.rocketLeader(ctx, p.name)
		case l.run.trine:
			leader, err = trineLeader(ctx, p.name)
		}
		if err != nil {
			return err
		}
		if leader != p.leader {
			return fmt.Errorf("before the fault, node %d leads %s instead of node %d", leader, p.name, p.leader)
		}
	}
	return nil
}

// trineLeader returns the leader of a queue, or of a topic with one partition.
func trineLeader(ctx context.Context, name string) (int, error) {
	streams, err := epochs(ctx)
	if err != nil {
		return 0, err
	}
	for stream, s := range streams {
		if strings.Contains(stream, name) {
			return s.Leader, nil
		}
	}
	return 0, fmt.Errorf("queue or topic %s not found", name)
}
