//go:build full

package faults

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/nodes"
)

// replicaNodes returns the nodes of each stream's replicas.
func replicaNodes(s *nodes.Status) map[string][]int {
	all := map[string][]int{}
	for _, st := range s.Streams {
		for _, m := range st.Members {
			all[st.Name] = append(all[st.Name], m.Node)
		}
	}
	return all
}

// awaitStatusText waits until the output of trine status contains all texts.
func awaitStatusText(t *testing.T, host string, texts ...string) {
	t.Helper()
	await(t, fmt.Sprintf("the status %q", texts), func() error {
		out, err := nodes.Trine("status", "--http", host+":15672")
		if err == nil && slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
			err = fmt.Errorf("it is:\n%s", out)
		}
		return err
	})
}

// createRepairSubjects creates queues and topics of every protocol with a replica on node 5, and returns writers for
// those of RabbitMQ and Kafka. The topic "assigned" and the queue of broker-4 are placed there on purpose.
func createRepairSubjects(t *testing.T, c *nodes.Cluster) map[string]func(context.Context, *confirmed) {
	mustDeclare(t, channel(t, c.Hosts[4]), "orders", amqp.Table{"x-queue-type": "quorum"})
	c.SetBroker(t, 5, "enableDLegerCommitLog=true")
	c.SetBroker(t, 4, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, "trades", 1, 5)
	c.RocketTopic(t, "paired", 1, 4)
	writers := map[string]func(context.Context, *confirmed){"amqp/q/%2F/orders": amqpWriter(c, "orders")}
	cl := kafka(t, c.Hosts[0]+":9092")
	for i := range 5 {
		name := fmt.Sprint("clicks", i)
		if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, map[string]*string{"min.insync.replicas": new("2")}, name); err != nil {
			t.Fatal(err)
		}
		writers["kafka/"+name+"/0"] = kafkaWriter(c, name, kgo.AllISRAcks())
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "assigned", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 5}}}}}
	if r, err := create.RequestWith(t.Context(), cl); err != nil || r.Topics[0].ErrorCode != 0 {
		t.Fatalf("create a topic with an assignment: %+v, %v", r, err)
	}
	return writers
}

func TestRepairedClusterSurvivesASecondFailure(t *testing.T) {
	c := dev(t, 5)
	if _, err := nodes.Trine("cluster", "repair-after", "10s", "--http", c.Hosts[0]+":15672"); err != nil {
		t.Fatal(err)
	}
	writers := createRepairSubjects(t, c)
	before := replicaNodes(c.Until(t, 1, c.Whole))

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	acknowledged := map[string]*confirmed{}
	for name, write := range writers {
		to := &confirmed{}
		acknowledged[name] = to
		running.Go(func() { write(ctx, to) })
	}
	const trades = "rocket/trades/broker-5/0"
	acknowledged[trades] = &confirmed{}
	attempts := 0
	allWritable := func(when string) {
		await(t, "a write to "+trades+" "+when, func() error {
			attempts++ // each has a new producer, because one refreshes its routes only every 30 s
			text := fmt.Sprint("attempt-", attempts)
			err := stores(c.RocketProducer(t, text), "trades", 5, text, primitive.SendOK)
			if err == nil {
				acknowledged[trades].add(text, -1)
			}
			return err
		})
		for name := range writers {
			to := acknowledged[name]
			want := to.count() + 5
			await(t, "writes to "+name+" "+when, func() error {
				if n := to.count(); n < want {
					return fmt.Errorf("%d of %d are acknowledged", n, want)
				}
				return nil
			})
		}
	}
	allWritable("at the start")

	c.Do(t, "kill", 5)
	awaitStatusText(t, c.Hosts[0], "on node 5 begins in ")
	awaitStatusText(t, c.Hosts[1], "REPAIR: automatic repair of 2 replicas on node 5 is blocked.", "the placement is manual or fixed")
	awaitPage(t, c.Hosts[2], "/metrics", `trine_repair_replicas{state="blocked"} 2`, "trine_repair_after_seconds 10")
	// Rebalancing follows the repair, and a stream has an additional replica while it moves.
	c.Until(t, 1, func(s *nodes.Status) error {
		for name, at := range replicaNodes(s) {
			fixed := name == "kafka/assigned/0" || name == "rocket/paired/broker-4/0"
			if slices.Contains(at, 5) != fixed || len(at) != len(before[name]) {
				return fmt.Errorf("the replicas of %s were on nodes %v, and are on %v", name, before[name], at)
			}
		}
		return nil
	})

	// Without the repair, the DLedger group would now lose its majority.
	second := slices.DeleteFunc(before[trades], func(n int) bool { return n == 5 || n == 1 })[0]
	c.Do(t, "kill", second)
	awaitStatusText(t, c.Hosts[0], "several nodes are down")
	allWritable("after the second failure")
	stop()
	running.Wait()
	read := readers(t, c)
	for name, to := range acknowledged {
		stored := map[string]bool{}
		for _, text := range read(name) {
			stored[text] = true
		}
		if lost := slices.DeleteFunc(to.texts, func(text string) bool { return stored[text] }); len(lost) > 0 {
			t.Errorf("%s has lost %d acknowledged messages, such as %q", name, len(lost), lost[0])
		}
	}
	var logs string
	for n := range c.Hosts {
		b, _ := os.ReadFile(c.Node(n+1) + ".log")
		logs += string(b)
	}
	for _, event := range []string{"scheduled", "started", "is blocked"} {
		if !strings.Contains(logs, `msg="automatic repair `+event+`"`) {
			t.Errorf("no node has logged %q", "automatic repair "+event)
		}
	}
}
