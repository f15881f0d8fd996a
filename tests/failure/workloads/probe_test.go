//go:build full

package workloads

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	probeName     = "probe"
	probeInterval = 250 * time.Millisecond
	probeRoundMax = 30 * time.Second
)

// probe is a small client beside the flows. In each round, it passes one message through a queue and one through a
// Kafka topic. Both are on node 1, like the publishers of the flows.
type probe struct {
	*group
	run       *run
	rounds    atomic.Int64
	operation atomic.Value // a string that says what it is waiting for
	lastError atomic.Value // a string
}

// startProbe returns after the probe's first round.
func (r *run) startProbe() {
	p := &probe{group: r.newGroup(), run: r}
	r.probe = p
	p.start(p.watch)
	p.start(func(ctx context.Context) {
		for again := true; again; again = sleep(ctx, probeInterval) {
			p.lastError.Store(fmt.Sprint(p.exchange(ctx)))
		}
	})
	r.awaitProbe(1)
}

// awaitProbe keeps the current load for a number of the probe's rounds.
func (r *run) awaitProbe(rounds int64) {
	target := r.probe.rounds.Load() + rounds
	r.await("probe", stepMax, func() bool { return r.probe.rounds.Load() >= target })
}

func (p *probe) watch(ctx context.Context) {
	var last int64
	for idle := time.Duration(0); sleep(ctx, tick); idle += tick {
		if rounds := p.rounds.Load(); rounds != last {
			idle, last = 0, rounds
		}
		if idle > probeRoundMax {
			p.run.abort(fmt.Errorf("the small client has waited %v for %v (last error: %v)", probeRoundMax, p.operation.Load(), p.lastError.Load()))
		}
	}
}

// exchange connects, and runs rounds until an error occurs.
func (p *probe) exchange(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.operation.Store("its queue and topic")
	ch, err := openChannel(dial(ctx, p.run.servers.Address(1, "amqp")))
	if err != nil {
		return err
	}
	_, declareErr := ch.QueueDeclare(probeName, true, false, false, false, nil)
	deliveries, err := ch.Consume(probeName, "", true, false, false, false, nil)
	if err = errors.Join(declareErr, err); err != nil {
		return err
	}
	client, err := p.run.kafkaClient(ctx, kgo.DisableIdempotentWrite())
	if err != nil {
		return err
	}
	err = createTopic(ctx, client, kmsg.CreateTopicsRequestTopic{Topic: probeName, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}}})
	if err != nil {
		return err
	}
	client.AddConsumeTopics(probeName)
	body := []byte(probeName)
	for again := true; again; again = sleep(ctx, probeInterval) {
		p.operation.Store("an AMQP delivery")
		if err := ch.Publish("", probeName, false, false, amqp.Publishing{Body: body}); err != nil {
			return err
		}
		if _, open := <-deliveries; !open {
			return errConsumerClosed
		}
		p.operation.Store("a Kafka acknowledgment")
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: probeName, Value: body}).FirstErr(); err != nil {
			return err
		}
		p.operation.Store("a Kafka fetch")
		if err := client.PollFetches(ctx).Err(); err != nil {
			return err
		}
		p.rounds.Add(1)
	}
	return ctx.Err()
}
