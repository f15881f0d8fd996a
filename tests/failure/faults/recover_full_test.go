//go:build full

package faults

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// TestTheLastNodeServesAgainWhenTwoDisksAreDeleted and its report matches what clients were told: node 1 is stopped first, and
// the others confirm more before they die.
func TestTheLastNodeServesAgainWhenTwoDisksAreDeleted(t *testing.T) {
	c := dev(t, 3)
	cl := kafka(t, c.Addresses("9092", 0))
	one, three := "1", "3"
	for name, conf := range map[string]map[string]*string{
		"two": {"min.insync.replicas": &one}, "all": {"min.insync.replicas": &three}, "leader": {"min.insync.replicas": &one}} {
		if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, conf, name); err != nil {
			t.Fatal(err)
		}
	}
	for host, queue := range []string{"home", "away"} {
		if _, err := channel(t, c.Hosts[host]).QueueDeclare(queue, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := channel(t, c.Hosts[0]).QueueDeclare("quorum", true, false, false, false,
		amqp.Table{"x-queue-type": "quorum"}); err != nil {
		t.Fatal(err)
	}
	c.SetBroker(t, 2, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, "rocket", 1, 1, 2, 3)
	c.Until(t, 1, c.Whole)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wait sync.WaitGroup
	logs := map[string]*confirmed{}
	begin := func(stream string, write func(ctx context.Context, to *confirmed)) {
		log := &confirmed{}
		logs[stream] = log
		wait.Go(func() { write(ctx, log) }) // ends with ctx; waited for below
	}
	for topic, acks := range map[string]kgo.Acks{"two": kgo.AllISRAcks(), "all": kgo.AllISRAcks(), "leader": kgo.LeaderAck()} {
		begin("kafka/"+topic+"/0", kafkaWriter(c, topic, acks))
	}
	for _, queue := range []string{"home", "away", "quorum"} {
		begin("amqp/q/%2F/"+queue, amqpWriter(c, queue))
	}
	for node := 1; node <= 3; node++ {
		begin(fmt.Sprintf("rocket/rocket/broker-%d/0", node), rocketWriter(t, c, "rocket", node))
	}
	await(t, "clients of all to be at work", func() error {
		for name, l := range logs {
			if l.count() < 50 {
				return fmt.Errorf("%s: %d messages", name, l.count())
			}
		}
		return nil
	})
	c.Do(t, "stop", 1)
	before := map[string]int{"kafka/two/0": 0, "kafka/leader/0": 0, "amqp/q/%2F/quorum": 0}
	for name := range before {
		before[name] = logs[name].count()
	}
	await(t, "the others to confirm more", func() error {
		for name, n := range before {
			if logs[name].count() < n+50 {
				return fmt.Errorf("%s: %d messages, %d before", name, logs[name].count(), n)
			}
		}
		return nil
	})
	for node := 2; node <= 3; node++ {
		c.Do(t, "kill", node)
		if err := os.RemoveAll(c.Node(node)); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	wait.Wait()

	refusesOtherRecoveries(t, c)
	began := time.Now()
	r := recoverNode(t, c, 1, "2,3")
	c.Do(t, "start", 1)
	read := readers(t, c)
	for name, l := range logs {
		compare(t, r, name, l, read(name))
	}
	produce(t, cl, "two", []string{"written by the last node"})
	publish(t, c.Hosts[0], "quorum", []string{"written by the last node"})
	publish(t, c.Hosts[0], "away", []string{"written by the last node"})
	p := c.RocketProducer(t, "after", producer.WithQueueSelector(producer.NewManualQueueSelector()))
	mustStore(t, p, "rocket", 1, "written by the last node", primitive.SendOK)
	if took := time.Since(began); took > time.Minute {
		t.Errorf("it serves after %v", took)
	}
	for node := 2; node <= 3; node++ {
		c.Do(t, "start", node)
	}
	c.Until(t, 2, func(s *nodes.Status) error {
		for _, st := range s.Streams {
			if want := map[string]int{"kafka/two/0": 3, "kafka/all/0": 3, "amqp/q/%2F/quorum": 3}[st.Name]; len(st.Members) < want {
				return fmt.Errorf("%s has %d replicas, want %d", st.Name, len(st.Members), want)
			}
		}
		return c.Whole(s)
	})
	p = c.RocketProducer(t, "with all", producer.WithQueueSelector(producer.NewManualQueueSelector()))
	for node := 1; node <= 3; node++ {
		await(t, fmt.Sprintf("broker-%d to take messages", node), func() error {
			return stores(p, "rocket", node, "written to all", primitive.SendOK)
		})
	}
}
