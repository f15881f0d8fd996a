package clients

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/tests/support/nodes"
)

// TestRocketmqClientGo uses the brokers in every way that rocketmq-client-go offers.
func TestRocketmqClientGo(t *testing.T) {
	for _, step := range []struct {
		name string
		run  func(t *testing.T, topic string)
	}{
		{"normal", goNormal}, {"batch", goBatch}, {"ordered", goOrderedAnew}, {"delayed", goDelayed},
		{"transaction", goTransaction}, {"tags", goTags}, {"sql", goSQL}, {"broadcast", goBroadcast},
		{"request-reply", goRequest}, {"retry-to-dead-letter", goRetry}, {"trace", goTrace},
		{"namespace", goNamespace}, {"unit", goUnit}, {"goes-on", goGoesOn},
	} {
		t.Run(step.name, func(t *testing.T) {
			t.Parallel() // they wait more than they work
			step.run(t, "go-"+step.name)
		})
	}
}

func rocket() *nodes.Cluster { return &nodes.Cluster{Hosts: hosts} }

// goProducer and goConsumer name themselves after their topic.
func goProducer(t *testing.T, topic string, opts ...producer.Option) rocketmq.Producer {
	t.Helper()
	return rocket().RocketProducer(t, "p-"+topic, opts...)
}

func goConsumer(t *testing.T, topic, tags string, to *nodes.Inbox, judge nodes.RocketJudge,
	opts ...consumer.Option) rocketmq.PushConsumer {
	t.Helper()
	return rocket().RocketConsumer(t, "c-"+strings.Trim(topic, "%"), topic,
		consumer.MessageSelector{Type: consumer.TAG, Expression: tags}, to, judge, opts...)
}

func goNormal(t *testing.T, topic string) {
	p := goProducer(t, topic)
	var want []string
	sent := map[string]*primitive.SendResult{}
	for i := range 10 {
		m := nodes.RocketMessages(topic, fmt.Sprint("sync ", i))[0].WithTag("a").WithKeys([]string{fmt.Sprint("k", i)})
		m.WithProperty("colour", "grün")
		sent[string(m.Body)] = nodes.RocketSend(t, p, m)
		want = append(want, string(m.Body))
	}
	want = append(want, "long "+strings.Repeat("x", 20_000)) // the client compresses it
	nodes.RocketSend(t, p, nodes.RocketMessages(topic, want[10])[0])
	var wait sync.WaitGroup
	for i := range 5 {
		want = append(want, fmt.Sprint("async ", i), fmt.Sprint("oneway ", i))
		wait.Add(1)
		err := p.SendAsync(t.Context(), func(_ context.Context, r *primitive.SendResult, err error) {
			defer wait.Done()
			if err != nil || r.Status != primitive.SendOK {
				t.Errorf("send: %v, %v", r, err)
			}
		}, nodes.RocketMessages(topic, fmt.Sprint("async ", i))...)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.SendOneWay(t.Context(), nodes.RocketMessages(topic, fmt.Sprint("oneway ", i))...); err != nil {
			t.Fatal(err)
		}
	}
	wait.Wait()
	g := &nodes.Inbox{}
	goConsumer(t, topic, "*", g, nil)
	g.Await(t, want...)
	for _, m := range g.Messages() {
		r := sent[string(m.Body)]
		if r == nil {
			continue
		}
		if m.GetTags() != "a" || m.GetProperty("colour") != "grün" || m.GetKeys() != "k"+string(m.Body[5:]) ||
			m.QueueOffset != r.QueueOffset || m.Queue.QueueId != r.MessageQueue.QueueId || m.OffsetMsgId != r.OffsetMsgID {
			t.Errorf("%v came as %v", r, m)
		}
	}
}

func goBatch(t *testing.T, topic string) {
	nodes.RocketSend(t, goProducer(t, topic), nodes.RocketMessages(topic, "b1", "b2", "b3")...)
	g := &nodes.Inbox{}
	goConsumer(t, topic, "*", g, nil)
	g.Await(t, "b1", "b2", "b3")
}

// goOrderedAnew has the topic there first. Where the first message makes it, its route changes while others are sent,
// and the client's list of queues, by which it places them, is turned round for a moment: it sorts the list twice.
func goOrderedAnew(t *testing.T, topic string) {
	rocket().RocketTopic(t, topic, 4, 1, 2, 3)
	goOrdered(t, topic)
}

func goOrdered(t *testing.T, topic string) {
	p := goProducer(t, topic, producer.WithQueueSelector(producer.NewHashQueueSelector()))
	var want []string
	for i := range 30 {
		m := nodes.RocketMessages(topic, fmt.Sprintf("%d %02d", i%3, i/3))[0].WithShardingKey(fmt.Sprint("order ", i%3))
		nodes.RocketSend(t, p, m)
		want = append(want, string(m.Body))
	}
	g := &nodes.Inbox{}
	goConsumer(t, topic, "*", g, nil, consumer.WithConsumerOrder(true))
	g.Await(t, want...)
	last := map[byte]string{}
	for _, s := range g.Texts() {
		if s < last[s[0]] {
			t.Errorf("%s after %s", s, last[s[0]])
		}
		last[s[0]] = s
	}
}

func goDelayed(t *testing.T, topic string) {
	p := goProducer(t, topic)
	nodes.RocketSend(t, p, nodes.RocketMessages(topic, "now")...)
	g := &nodes.Inbox{}
	goConsumer(t, topic, "*", g, nil)
	g.Await(t, "now")
	began := time.Now()
	nodes.RocketSend(t, p, nodes.RocketMessages(topic, "later")[0].WithDelayTimeLevel(1))
	g.Await(t, "now", "later")
	if took := time.Since(began); took < 950*time.Millisecond {
		t.Errorf("one second's delay took %v", took)
	}
}

// goListener commits or rolls back as the text says: at once, or when it is asked.
type goListener struct{ asked nodes.Inbox }

func verdict(text string) primitive.LocalTransactionState {
	if strings.HasSuffix(text, "commit") {
		return primitive.CommitMessageState
	}
	return primitive.RollbackMessageState
}

func (l *goListener) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	if strings.HasPrefix(string(m.Body), "later") {
		return primitive.UnknowState
	}
	return verdict(string(m.Body))
}

func (l *goListener) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	l.asked.Add(m)
	return verdict(string(m.Body))
}

func goTransaction(t *testing.T, topic string) {
	l := &goListener{}
	p, err := rocketmq.NewTransactionProducer(l, producer.WithNameServer(rocket().NameServers(0)),
		producer.WithGroupName("p-"+topic), producer.WithInstanceName("p-"+topic))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = p.Shutdown() }()
	for _, s := range []string{"commit", "rollback", "later commit", "later rollback"} {
		r, err := p.SendMessageInTransaction(t.Context(), nodes.RocketMessages(topic, s)[0])
		if err != nil || r.Status != primitive.SendOK {
			t.Fatalf("send: %v, %v", r, err)
		}
	}
	g := &nodes.Inbox{}
	goConsumer(t, topic, "*", g, nil)
	g.Await(t, "commit", "later commit")
	l.asked.Await(t, "later commit", "later rollback")
}

func goTags(t *testing.T, topic string) {
	p := goProducer(t, topic)
	for _, tag := range []string{"a", "b", "c"} {
		nodes.RocketSend(t, p, nodes.RocketMessages(topic, tag)[0].WithTag(tag))
	}
	g := &nodes.Inbox{}
	goConsumer(t, topic, "b || c", g, nil)
	g.Await(t, "b", "c")
}

func goSQL(t *testing.T, topic string) {
	p := goProducer(t, topic)
	for i := range 6 {
		m := nodes.RocketMessages(topic, fmt.Sprint("size ", i))[0]
		m.WithProperty("size", fmt.Sprint(i))
		nodes.RocketSend(t, p, m)
	}
	g := &nodes.Inbox{}
	rocket().RocketConsumer(t, "c-"+topic, topic, consumer.MessageSelector{Type: consumer.SQL92,
		Expression: "size > 3 OR size IS NULL OR size = 1"}, g, nil)
	g.Await(t, "size 1", "size 4", "size 5")
}

func goBroadcast(t *testing.T, topic string) {
	p := goProducer(t, topic)
	nodes.RocketSend(t, p, nodes.RocketMessages(topic, "first")...)
	a, b := &nodes.Inbox{}, &nodes.Inbox{}
	for _, g := range []*nodes.Inbox{a, b} {
		goConsumer(t, topic, "*", g, nil, consumer.WithConsumerModel(consumer.BroadCasting))
	}
	nodes.RocketSend(t, p, nodes.RocketMessages(topic, "second")...)
	a.Await(t, "first", "second")
	b.Await(t, "first", "second")
}

func goRequest(t *testing.T, topic string) {
	replies, asks := goProducer(t, topic+"-replies"), goProducer(t, topic)
	nodes.RocketSend(t, asks, nodes.RocketMessages(topic, "first")...)
	handled := &nodes.Inbox{}
	goConsumer(t, topic, "*", handled, func(_ context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
		if consumer.GetReplyToClient(m) == "" {
			return consumer.ConsumeSuccess
		}
		reply, err := consumer.CreateReplyMessage(m, nil)
		if err == nil {
			reply.Body = []byte("re: " + string(m.Body))
			_, err = replies.SendSync(t.Context(), reply)
		}
		if err != nil {
			t.Errorf("reply: %v", err)
		}
		return consumer.ConsumeSuccess
	})
	m, err := asks.Request(t.Context(), 20*time.Second, nodes.RocketMessages(topic, "question")[0])
	if err != nil || string(m.Body) != "re: question" {
		t.Fatalf("the answer is %v, %v", m, err)
	}
	// The reply arrives before the broker acknowledges it to its sender. Returning now would cancel that send.
	handled.Await(t, "first", "question")
}

func goRetry(t *testing.T, topic string) {
	nodes.RocketSend(t, goProducer(t, topic), nodes.RocketMessages(topic, "again", "hopeless")...)
	g, dead := &nodes.Inbox{}, &nodes.Inbox{}
	goConsumer(t, topic, "*", g, func(ctx context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
		c, _ := primitive.GetConcurrentlyCtx(ctx)
		c.DelayLevelWhenNextConsume = 1
		if string(m.Body) == "hopeless" || m.ReconsumeTimes == 0 {
			return consumer.ConsumeRetryLater
		}
		return consumer.ConsumeSuccess
	}, consumer.WithMaxReconsumeTimes(1))
	g.Await(t, "again")
	letters := "%DLQ%c-" + topic
	rocket().Until(t, 1, func(s *nodes.Status) error { // who subscribes before fails
		for _, st := range s.Streams {
			if strings.HasPrefix(st.Name, "rocket/"+letters+"/") {
				return nil
			}
		}
		return fmt.Errorf("no topic %s", letters)
	})
	goConsumer(t, letters, "*", dead, nil)
	dead.Await(t, "hopeless")
}

func goTrace(t *testing.T, topic string) {
	// This client reports nothing before there is a topic for it.
	nodes.RocketSend(t, goProducer(t, topic+"-first"), nodes.RocketMessages("RMQ_SYS_TRACE_TOPIC", "first")...)
	to := &primitive.TraceConfig{GroupName: "trace-" + topic, Access: primitive.Local, NamesrvAddrs: rocket().NameServers(0),
		Resolver: primitive.NewPassthroughResolver(rocket().NameServers(0))}
	p := goProducer(t, topic, producer.WithTrace(to))
	r := nodes.RocketSend(t, p, nodes.RocketMessages(topic, "traced")...)
	g := &nodes.Inbox{}
	goConsumer(t, topic, "*", g, nil, consumer.WithTrace(to))
	g.Await(t, "traced")
	kinds := map[string]bool{}
	traces := &nodes.Inbox{}
	goConsumer(t, "RMQ_SYS_TRACE_TOPIC", "*", traces, nil, consumer.WithGroupName("c-"+topic+"-traces"))
	for end := time.Now().Add(30 * time.Second); !kinds["Pub"] || !kinds["SubBefore"]; time.Sleep(20 * time.Millisecond) {
		for _, s := range traces.Texts() {
			for one := range strings.SplitSeq(s, "\x02") {
				if kind, rest, _ := strings.Cut(one, "\x01"); strings.Contains(rest, r.MsgID) {
					kinds[kind] = true
				}
			}
		}
		if time.Now().After(end) {
			t.Fatalf("of %s was reported %v", r.MsgID, slices.Sorted(maps.Keys(kinds)))
		}
	}
}

func goNamespace(t *testing.T, topic string) {
	nodes.RocketSend(t, goProducer(t, topic), nodes.RocketMessages(topic, "nobody's")...)
	for _, space := range []string{"ns1", "ns2"} {
		nodes.RocketSend(t, goProducer(t, topic+space, producer.WithNamespace(space)), nodes.RocketMessages(topic, "of "+space)...)
	}
	for _, space := range []string{"ns1", "ns2"} {
		g := &nodes.Inbox{}
		goConsumer(t, topic, "*", g, nil, consumer.WithNamespace(space))
		g.Await(t, "of "+space)
	}
}

func goUnit(t *testing.T, topic string) {
	nodes.RocketSend(t, goProducer(t, topic, producer.WithUnitName("u1")), nodes.RocketMessages(topic, "of a unit")...)
	g := &nodes.Inbox{}
	goConsumer(t, topic, "*", g, nil, consumer.WithUnitName("u1"))
	g.Await(t, "of a unit")
}

func goGoesOn(t *testing.T, topic string) {
	p := goProducer(t, topic)
	nodes.RocketSend(t, p, nodes.RocketMessages(topic, "a", "b", "c")...)
	first, second := &nodes.Inbox{}, &nodes.Inbox{}
	c := goConsumer(t, topic, "*", first, nil)
	first.Await(t, "a", "b", "c")
	nodes.RocketEnd(t, c, topic)
	nodes.RocketSend(t, p, nodes.RocketMessages(topic, "d", "e")...)
	goConsumer(t, topic, "*", second, nil)
	second.Await(t, "d", "e")
}
