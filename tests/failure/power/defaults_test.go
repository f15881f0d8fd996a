//go:build full

package power

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

func TestAcknowledgedMessagesSurviveAPowerFailureByDefault(t *testing.T) {
	for name, send := range map[string]func(*node){
		"acks=all": func(n *node) { n.produceKafka(messages) },
		"acks=all after acks=1": func(n *node) {
			n.produceKafka(messages-1, leaderAck...)
			n.produceKafka(1)
		},
		"SEND_OK": func(n *node) {
			n.rocketTarget = "target"
			n.sendRocket("target", "")
		},
		"half messages": func(n *node) {
			n.rocketTarget = "target"
			halves := n.sendRocket("target", "TRAN_MSG\x01true\x02PGROUP\x01producers\x02")
			n.cutPower()
			n.commitHalves(halves)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t)
			send(n)
			n.cutPower()
			n.awaitTarget()
		})
	}
}

func TestCommittedKafkaTransactionSurvivesAPowerFailureByDefault(t *testing.T) {
	n := startNode(t)
	producer := n.produceKafka(0, kgo.TransactionalID("billing"))
	nodes.Check(t, producer.BeginTransaction())
	n.sendKafka(producer, messages)
	nodes.Check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	n.cutPower()

	consumer := n.kafkaClient(kgo.ConsumeTopics("target"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for read := 0; read < messages; read += consumer.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			t.Fatalf("%d of %d committed records were read", read, messages)
		}
	}
}

func TestRecordsWithAcksOneSurviveAKill(t *testing.T) {
	n := startNode(t)
	n.produceKafka(messages, leaderAck...)
	n.Kill()
	n.Restart(t)
	n.awaitTarget()
}

var leaderAck = []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}

func (n *node) cutPower() {
	n.Kill()
	nodes.Check(n.t, errors.Join(n.machine.Detach(), n.machine.Reboot(), n.machine.Mount()))
	n.Restart(n.t)
}

func (n *node) kafkaClient(options ...kgo.Opt) *kgo.Client {
	client := nodes.Must(kgo.NewClient(append(options, kgo.SeedBrokers(n.Address(1, "kafka")))...))(n.t)
	n.t.Cleanup(client.Close)
	return client
}

// produceKafka sends records to the topic "target", which is created with the default settings.
func (n *node) produceKafka(count int, options ...kgo.Opt) *kgo.Client {
	client := n.kafkaClient(append([]kgo.Opt{kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0)}, options...)...)
	n.sendKafka(client, count)
	return client
}

func (n *node) sendKafka(client *kgo.Client, count int) {
	for range count {
		nodes.Check(n.t, client.ProduceSync(n.t.Context(), &kgo.Record{Topic: "target", Value: []byte("message")}).FirstErr())
	}
}
