//go:build full

// Package console tests the web console of a real cluster in a real browser. See runStories.
package console

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

func TestTheConsolesModulesAgreeWithTheirTests(t *testing.T) {
	if out, err := exec.Command("node", "--test", "modules.mjs").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestPeopleUseTheConsole has its own cluster, because it creates 10,000 queues and kills a node.
func TestPeopleUseTheConsole(t *testing.T) {
	c, err := nodes.DevAt("127.0.1.1", t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Stop)
	at := "http://" + c.Hosts[0] + ":15672/"
	many := make(chan error, 1)
	go func() { many <- define(at, crowd()) }() // waited for below
	confirmed, stop := scene(t, c)
	runStories(t, c, "stories.mjs")
	stop()
	if err := <-many; err != nil {
		t.Error(err)
	}
	ch := channel(t, c)
	q, err := ch.QueueDeclarePassive("live", true, false, false, false, nil)
	if err != nil || int64(q.Messages) < confirmed.Load() || confirmed.Load() == 0 {
		t.Errorf("%d messages of %d that were confirmed while the queue became another kind: %v", q.Messages, confirmed.Load(), err)
	}
}

// crowd are the definitions of 10,000 queues.
func crowd() string {
	var all strings.Builder
	all.WriteString(`{"vhosts":[{"name":"many"}],"queues":[`)
	for i := range 10_000 {
		if i > 0 {
			all.WriteByte(',')
		}
		fmt.Fprintf(&all, `{"vhost":"many","name":"region-%03d.orders-%02d","durable":true,"auto_delete":false,"arguments":{}}`, i/100, i%100)
	}
	all.WriteString("]}")
	return all.String()
}

func define(at, definitions string) error {
	r, err := http.NewRequest("POST", at+"api/definitions", strings.NewReader(definitions))
	if err != nil {
		return err
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		return fmt.Errorf("definitions: %s", resp.Status)
	}
	return nil
}

func channel(t *testing.T, c *nodes.Cluster) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial("amqp://" + c.Hosts[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

// scene makes what the stories are about: a queue whose consumer is slow, one that is always
// published to, a topic with a group. It gives how many messages the busy one has confirmed.
func scene(t *testing.T, c *nodes.Cluster) (confirmed *atomic.Int64, stop func()) {
	t.Helper()
	err := define("http://"+c.Hosts[0]+":15672/", `{"queues":[
		{"vhost":"/","name":"grows","durable":true,"arguments":{"x-queue-type":"quorum"}},
		{"vhost":"/","name":"letters","durable":true,"arguments":{"x-queue-type":"quorum"}},
		{"vhost":"/","name":"live","durable":true,"arguments":{"x-queue-type":"classic"}}],
		"policies":[{"vhost":"/","name":"short","pattern":"^short","apply-to":"queues","definition":{"max-length":10},"priority":0}]}`)
	if err != nil {
		t.Fatal(err)
	}
	read(t, c)
	c.RocketTopic(t, "payments", 2, 1, 2)
	nodes.RocketSend(t, c.RocketProducer(t, "shop"), nodes.RocketMessages("payments", "one", "two")...)
	c.RocketConsumer(t, "ledger", "payments", consumer.MessageSelector{}, &nodes.Inbox{}, nil)
	if conn, err := amqp.Dial("amqp://shop:guess@" + c.Hosts[1]); err == nil {
		conn.Close()
		t.Error("a user without an account is let in")
	}
	slow := channel(t, c)
	if err := slow.Qos(5, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := slow.Consume("grows", "slow", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	confirmed = &atomic.Int64{}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	ch := channel(t, c)
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	go func() { // ends with stop
		defer close(ended)
		for ctx.Err() == nil {
			for _, queue := range []string{"live", "grows"} {
				d, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, true, false,
					amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("hello")})
				if err != nil {
					return
				}
				if ok, err := d.WaitContext(ctx); queue == "live" && ok && err == nil {
					confirmed.Add(1)
				}
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return confirmed, func() { cancel(); <-ended }
}

// late is how many messages the group has not read.
const late = 7

// read makes a topic and has a group read some of it.
func read(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	k, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.Addresses("9092", 0), ",")...), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("clicks"), kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("clicks"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := k.ProduceSync(ctx, kgo.StringRecord(`{"page":"/"}`)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for k.PollFetches(ctx).NumRecords() == 0 {
		if err := ctx.Err(); err != nil {
			t.Fatal(err)
		}
	}
	if err := k.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	for range late {
		if err := k.ProduceSync(ctx, kgo.StringRecord(`{"page":"/cart"}`)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}
