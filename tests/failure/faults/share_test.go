package faults

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/nodes"
)

// TestWhatIsSharedOutlivesANode has clients of three protocols use one stream while the node that led it is dead,
// and through that node once it is back.
func TestWhatIsSharedOutlivesANode(t *testing.T) {
	c := dev(t, 3)
	if _, err := channel(t, c.Hosts[0]).QueueDeclare("s", true, false, false, false,
		amqp.Table{"x-queue-type": "stream"}); err != nil {
		t.Fatal(err)
	}
	if _, err := nodes.Trine("stream", "share", "amqp/s", "--with", "kafka,rocketmq", "--http", c.Hosts[1]+":15672"); err != nil {
		t.Fatal(err)
	}
	c.Until(t, 2, c.Whole)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	kafka := func(host string, opts ...kgo.Opt) *kgo.Client {
		if !strings.Contains(host, ":") {
			host += ":9092"
		}
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(host, ",")...))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	write := func(by string, host string) {
		if err := kafka(host).ProduceSync(ctx, &kgo.Record{Topic: "s", Value: []byte("Kafka " + by)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		nodes.Publish(t, channel(t, host), "s", []string{"AMQP " + by})
	}
	read := func(host string, want ...string) {
		cl := kafka(host, kgo.ConsumeTopics("s"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		for n := 0; n < len(want); {
			f := cl.PollFetches(ctx)
			if err := f.Err(); err != nil {
				t.Fatalf("%d of %d messages came: %v", n, len(want), err)
			}
			f.EachRecord(func(r *kgo.Record) {
				if n < len(want) && string(r.Value) != want[n] {
					t.Fatalf("%q at %d, not %q", r.Value, n, want[n])
				}
				n++
			})
		}
	}
	fromTheStart(t, kafka(c.Hosts[0]), "workers")
	shares := kafka(c.Addresses("9092", 0), kgo.ShareGroup("workers"), kgo.ConsumeTopics("s"))
	write("before", c.Hosts[0])
	c.Do(t, "kill", 1)
	write("without it", c.Hosts[1])
	nodes.RocketSend(t, c.RocketProducer(t, "p"), nodes.RocketMessages("s", "RocketMQ without it")...)
	all := []string{"Kafka before", "AMQP before", "Kafka without it", "AMQP without it", "RocketMQ without it"}
	read(c.Hosts[2], all...)
	c.Do(t, "start", 1)
	c.Until(t, 1, c.Whole)
	write("after", c.Hosts[0])
	all = append(all, "Kafka after", "AMQP after")
	read(c.Hosts[0], all...)
	left := map[string]bool{}
	for _, m := range all {
		left[m] = true
	}
	for len(left) > 0 {
		f := shares.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("the share group was not given %v: %v", left, f.Err())
		}
		f.EachRecord(func(r *kgo.Record) { delete(left, string(r.Value)) })
	}
	g := &nodes.Inbox{}
	c.RocketConsumer(t, "g", "s", consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}, g, nil)
	g.Await(t, all...)
	if out, err := nodes.Trine("stream", "shared", "--http", c.Hosts[0]+":15672"); err != nil {
		t.Error(fmt.Sprint(out), err)
	}
}

// fromTheStart has a share group begin at the start of what it reads.
func fromTheStart(t *testing.T, cl *kgo.Client, group string) {
	t.Helper()
	beginAt(t, cl, group, "earliest")
}

// beginAt says where a share group begins to read.
func beginAt(t *testing.T, cl *kgo.Client, group, where string) {
	t.Helper()
	q, r := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: &where}}
	q.Resources = append(q.Resources, r)
	if a, err := q.RequestWith(t.Context(), cl); err != nil || a.Resources[0].ErrorCode != 0 {
		t.Fatal(err, a)
	}
}
