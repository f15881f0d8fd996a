//go:build !race

// The Go client races with itself.

package rocketmq_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	gc "github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func startProducer(t *testing.T, s *Server, group string) rocketmq.Producer {
	t.Helper()
	p, err := rocketmq.NewProducer(producer.WithNameServer([]string{s.Addr}),
		producer.WithGroupName(group),
		producer.WithInstanceName(group+t.Name()))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Shutdown() })
	return p
}

type got struct {
	sync.Mutex
	bodies map[string]int
	queues map[int]int
	order  []string
}

func (g *got) add(m *primitive.MessageExt) {
	g.Lock()
	defer g.Unlock()
	if g.bodies == nil {
		g.bodies, g.queues = map[string]int{}, map[int]int{}
	}
	g.bodies[string(m.Body)]++
	g.queues[m.Queue.QueueId]++
	g.order = append(g.order, string(m.Body))
}

func (g *got) count() int {
	g.Lock()
	defer g.Unlock()
	return len(g.bodies)
}

func startConsumer(t *testing.T, s *Server, group, instance, topic, tags string, g *got,
	o ...gc.Option) rocketmq.PushConsumer {
	t.Helper()
	o = append([]gc.Option{gc.WithNameServer([]string{s.Addr}), gc.WithGroupName(group),
		gc.WithInstance(instance + t.Name()), gc.WithConsumeFromWhere(gc.ConsumeFromFirstOffset)}, o...)
	c, err := rocketmq.NewPushConsumer(o...)
	if err != nil {
		t.Fatal(err)
	}
	err = c.Subscribe(topic, gc.MessageSelector{Type: gc.TAG, Expression: tags},
		func(_ context.Context, ms ...*primitive.MessageExt) (gc.ConsumeResult, error) {
			for _, m := range ms {
				g.add(m)
			}
			return gc.ConsumeSuccess, nil
		})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Shutdown() })
	return c
}

func TestGoClientSignsWhatItSendsAndConsumes(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	r := s.Dial(t)
	r.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	r.AsAdmin(wire.CreateACL, Fields{"subject": "User:ann"}, `{"policies":[{"entries":[
		{"resource":"Topic:topic","actions":["Pub","Sub"],"decision":"Allow"},
		{"resource":"Group:cg","actions":["Sub"],"decision":"Allow"}]}]}`)
	send := func(secret, topic string) error {
		p, err := rocketmq.NewProducer(producer.WithNameServer([]string{s.Addr}), producer.WithGroupName("pg"),
			producer.WithInstanceName(secret+topic), producer.WithRetry(0),
			producer.WithCredentials(primitive.Credentials{AccessKey: "ann", SecretKey: secret, SecurityToken: "t"}))
		if err == nil {
			err = p.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = p.Shutdown() }()
		_, err = p.SendSync(context.Background(), primitive.NewMessage(topic, []byte("signed")))
		return err
	}
	if err := send("ann's own", "topic"); err != nil {
		t.Fatal(err)
	}
	if err := send("ann's own", "secret"); err == nil || !strings.Contains(err.Error(), "no permission") {
		t.Errorf("without a right: %v", err)
	}
	if err := send("a guess", "topic"); err == nil {
		t.Error("a wrong secret is good enough")
	}
	var g got
	startConsumer(t, s, "cg", "c", "topic", "*", &g, gc.WithCredentials(primitive.Credentials{AccessKey: "ann",
		SecretKey: "ann's own"}))
	Await(t, "the message", func() bool { return g.count() == 1 })
}

func TestTwoConsumersDivideTheQueues(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 8)
	p := startProducer(t, s, "pg")
	var a, b got
	ca := startConsumer(t, s, "cg", "a", "topic", "*", &a)
	startConsumer(t, s, "cg", "b", "topic", "*", &b)
	Await(t, "both members", func() bool { return len(s.Members.ClientIDs("cg")) == 2 })
	sent := 0
	both := func() bool {
		for range 16 {
			if _, err := p.SendSync(context.Background(), primitive.NewMessage("topic",
				[]byte(fmt.Sprint(sent)))); err != nil {
				t.Fatal(err)
			}
			sent++
		}
		time.Sleep(50 * time.Millisecond)
		return a.count() > 0 && b.count() > 0
	}
	Await(t, "messages at both", both)
	Await(t, "all messages", func() bool { return a.count()+b.count() >= sent })
	if err := ca.Shutdown(); err != nil {
		t.Fatal(err)
	}
	Await(t, "one member", func() bool { return len(s.Members.ClientIDs("cg")) == 1 })
	before := b.count()
	for range 16 {
		if _, err := p.SendSync(context.Background(), primitive.NewMessage("topic",
			[]byte(fmt.Sprint(sent)))); err != nil {
			t.Fatal(err)
		}
		sent++
	}
	Await(t, "all queues at the one who stayed", func() bool { return b.count() >= before+16 })
}
