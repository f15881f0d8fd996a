package nodes

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"trine/internal/rocketclient"
)

var quiet = sync.OnceFunc(func() { rlog.SetLogLevel("fatal") })

// NameServers are the nodes', those from the nth on first.
func (c *Cluster) NameServers(first int) primitive.NamesrvAddr {
	return strings.Split(c.Addresses("9876", first), ",")
}

// RocketProducer starts a producer of rocketmq-client-go, by whose name it is known too.
func (c *Cluster) RocketProducer(t *testing.T, name string, opts ...producer.Option) rocketmq.Producer {
	t.Helper()
	quiet()
	p, err := rocketmq.NewProducer(append([]producer.Option{producer.WithNameServer(c.NameServers(0)),
		producer.WithGroupName(name), producer.WithInstanceName(name)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Shutdown() })
	return p
}

// RocketSend sends messages, more than one as a batch, and fails unless they are stored.
func RocketSend(t *testing.T, p rocketmq.Producer, ms ...*primitive.Message) *primitive.SendResult {
	t.Helper()
	r, err := p.SendSync(t.Context(), ms...)
	if err != nil || r.Status != primitive.SendOK {
		t.Fatalf("send: %v, %v", r, err)
	}
	return r
}

// RocketMessages makes one of each text.
func RocketMessages(topic string, texts ...string) (ms []*primitive.Message) {
	for _, s := range texts {
		ms = append(ms, primitive.NewMessage(topic, []byte(s)))
	}
	return ms
}

// Inbox is what RocketMQ's consumers were given.
type Inbox struct {
	mu sync.Mutex
	ms []*primitive.MessageExt
}

// Add puts messages in.
func (b *Inbox) Add(ms ...*primitive.MessageExt) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ms = append(b.ms, ms...)
}

// Messages gives what came so far.
func (b *Inbox) Messages() []*primitive.MessageExt {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.ms)
}

// Texts gives the texts of what came so far.
func (b *Inbox) Texts() (all []string) {
	for _, m := range b.Messages() {
		all = append(all, string(m.Body))
	}
	return all
}

// Await waits for these texts, each once, in any order, and fails where others came.
func (b *Inbox) Await(t *testing.T, want ...string) {
	t.Helper()
	for end := time.Now().Add(45 * time.Second); len(b.Texts()) < len(want) && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	have := slices.Sorted(slices.Values(b.Texts()))
	if !slices.Equal(have, slices.Sorted(slices.Values(want))) {
		t.Fatalf("%d messages came, not %d: %.2000q", len(have), len(want), have)
	}
}

// RocketJudge says what becomes of a message; what it lets pass goes into the Inbox.
type RocketJudge func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult

// RocketConsumer consumes a topic, from its beginning where the group is new. judge may be nil.
func (c *Cluster) RocketConsumer(t *testing.T, group, topic string, want consumer.MessageSelector, to *Inbox, judge RocketJudge,
	opts ...consumer.Option) rocketmq.PushConsumer {
	t.Helper()
	quiet()
	pc, err := rocketmq.NewPushConsumer(append([]consumer.Option{consumer.WithNameServer(c.NameServers(2)),
		consumer.WithGroupName(group), consumer.WithInstance(fmt.Sprint(group, "-", time.Now().UnixNano())),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	err = pc.Subscribe(topic, want,
		func(ctx context.Context, ms ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, m := range ms {
				if judge != nil {
					if r := judge(ctx, m); r != consumer.ConsumeSuccess {
						return r, nil
					}
				}
				to.Add(m)
			}
			return consumer.ConsumeSuccess, nil
		})
	if err != nil {
		t.Fatal(err)
	}
	if err := pc.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = pc.Shutdown() })
	return pc
}

// AwaitRocketCommit waits until a group has committed the offset after a message. A consumer that shuts down does not wait
// for the response to its commit, so a backup that follows at once may lack it.
func (c *Cluster) AwaitRocketCommit(t *testing.T, group string, sent *primitive.SendResult) {
	t.Helper()
	queue := sent.MessageQueue
	node := Must(strconv.Atoi(strings.TrimPrefix(queue.BrokerName, "broker-")))(t)
	fields := rocketclient.Fields{"consumerGroup": group, "topic": queue.Topic, "queueId": strconv.Itoa(queue.QueueId)}
	Poller{Timeout: 10 * time.Second, Interval: 10 * time.Millisecond}.Await(t, "the commit of "+group, func() error {
		response, err := rocketclient.Call(t.Context(), c.Hosts[node-1]+":10911", rocketclient.QueryConsumerOffset, fields, "")
		if err == nil && response.Int("offset") != sent.QueueOffset+1 {
			err = fmt.Errorf("got offset %d, want %d", response.Int("offset"), sent.QueueOffset+1)
		}
		return err
	})
}

// RocketEnd ends a consumer once it has noted that it consumed all it was given of a topic.
func RocketEnd(t *testing.T, c rocketmq.PushConsumer, topic string) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); c.GetOffsetDiffMap()[topic] != 0 && time.Now().Before(end); {
		time.Sleep(10 * time.Millisecond)
	}
	if err := c.Shutdown(); err != nil {
		t.Fatal(err)
	}
}
