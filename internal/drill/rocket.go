package drill

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"trine/internal/rocketclient"
)

// rocketLoad is a producer used by many senders, each waiting for its answer, and a
// push consumer that reads back.
type rocketLoad struct {
	mode     string
	defaults bool // the client's own

	p        *plan
	topic    string
	consumer rocketmq.PushConsumer // nil unless one reads during the load

	mu       sync.RWMutex
	producer rocketmq.Producer
	made     int   // producers
	at       []int // the nodes whose NameServers new clients use; nil: those of the plan
}

// senders of one mode: each waits for its answer, so that as many as fail to get one
// within requestMax must not be all.
const (
	sendersMin = 32
	sendersMax = 512
)

// onward gives each try of a message another broker than the last. The client's own
// selectors do not: it forgets which broker failed, so that among many senders all tries
// of a message may meet the one that is away.
type onward struct{ turn atomic.Uint32 }

func (o *onward) Select(m *primitive.Message, queues []*primitive.MessageQueue, _ string) *primitive.MessageQueue {
	last, turn := m.Queue, int(o.turn.Add(1))
	for i := range queues {
		m.Queue = queues[(turn+i)%len(queues)]
		if last == nil || m.Queue.BrokerName != last.BrokerName {
			break
		}
	}
	return m.Queue
}

var quietLog = sync.OnceFunc(func() { rlog.SetLogLevel("fatal") })

func (r *rocketLoad) prepare(ctx context.Context, p *plan) error {
	quietLog()
	if err := r.arrange(ctx, p); err != nil {
		return err
	}
	if err := r.connect(ctx); err != nil || !p.consumers {
		return err
	}
	return r.startConsumer(ctx)
}

// arrange makes the topic in the mode's broker groups.
func (r *rocketLoad) arrange(ctx context.Context, p *plan) error {
	r.p, r.topic = p, "drill-"+p.id
	if err := p.cluster.Topic(ctx, r.topic, r.mode, p.groups); err != nil {
		return err
	}
	if r.mode == "dledger" {
		if err := p.cluster.Lead(ctx, r.topic, p.leader); err != nil {
			return err
		}
	}
	return p.cluster.Healthy(ctx, r.wants())
}

// layout is how the broker groups are kept.
func (r *rocketLoad) layout() string { return r.mode }

// Topic puts the nodes' broker groups into the mode, and makes a topic in each.
func (c *local) Topic(ctx context.Context, name, mode string, groups []int) error {
	for _, g := range groups {
		at := c.Address(g, Broker)
		if _, err := rocketclient.Call(ctx, at, rocketclient.UpdateBrokerConfig, nil, "trineMode="+mode+"\n"); err != nil {
			return fmt.Errorf("configure broker group %d: %w", g, err)
		}
		if err := createTopic(ctx, at, name); err != nil {
			return fmt.Errorf("create topic in broker group %d: %w", g, err)
		}
	}
	return nil
}

// createTopic makes a topic with one queue at a broker.
func createTopic(ctx context.Context, at, name string) error {
	_, err := rocketclient.Call(ctx, at, rocketclient.CreateTopic, rocketclient.TopicFields(name, 1), "")
	return err
}

// connect makes a producer that has sent something.
func (r *rocketLoad) connect(ctx context.Context) error {
	r.made++
	name := fmt.Sprintf("p%s-%d", r.p.id, r.made)
	opts := []producer.Option{producer.WithNameServer(r.servers()), producer.WithGroupName(name),
		producer.WithInstanceName(name)}
	if !r.defaults {
		opts = append(opts, producer.WithSendMsgTimeout(requestMax), producer.WithQueueSelector(&onward{}))
	}
	p, err := rocketmq.NewProducer(opts...)
	if err != nil {
		return err
	}
	r.producer = p
	if err := r.producer.Start(); err != nil {
		return err
	}
	for {
		res, err := r.producer.SendSync(ctx, primitive.NewMessage(r.topic, []byte("warm up")))
		if err == nil && res.Status == primitive.SendOK {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("send the first message (result %v): %w", res, errors.Join(err, ctx.Err()))
		}
		sleep(ctx, 100*time.Millisecond)
	}
}

func (r *rocketLoad) wants() []Want {
	switch r.mode {
	case "dledger":
		return []Want{{Part: r.topic, Copies: r.p.replicas, Leader: r.p.leader}}
	case "single":
		return []Want{{Part: r.topic, Copies: 1}}
	}
	return []Want{{Part: r.topic, Copies: 2}}
}

// home makes a producer anew that is connected to the broken node: it would find
// that node again with its next poll of routes only, up to 30 s later.
func (r *rocketLoad) home(ctx context.Context) error {
	if r.p.at[0] != r.p.target {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.producer.Shutdown() // it is not used again
	return r.connect(ctx)
}

func (r *rocketLoad) servers() (at primitive.NamesrvAddr) {
	nodes := r.at
	if nodes == nil {
		nodes = r.p.at
	}
	for _, n := range nodes {
		at = append(at, r.p.cluster.Address(n, NameServer))
	}
	return at
}

func (r *rocketLoad) load(ctx, within context.Context) {
	todo := make(chan struct{})
	var wait sync.WaitGroup
	for s := range min(max(r.p.rate, sendersMin), sendersMax) {
		wait.Go(func() { // ends when todo is closed
			for range todo {
				r.send(within, s)
			}
		})
	}
	paced(ctx, r.p.rate, func() {
		select {
		case todo <- struct{}{}:
		case <-ctx.Done():
		}
	})
	close(todo)
	wait.Wait()
}

func (r *rocketLoad) send(ctx context.Context, sender int) {
	seq, body := r.p.ledger.Next(sender)
	if !r.defaults { // the client itself has no setting for it: it waits 3 s
		short, cancel := context.WithTimeout(ctx, requestMax)
		defer cancel()
		ctx = short
	}
	r.mu.RLock()
	res, err := r.producer.SendSync(ctx, primitive.NewMessage(r.topic, body))
	r.mu.RUnlock()
	if err == nil && res.Status != primitive.SendOK {
		if soft := statuses[res.Status]; soft != "" {
			r.p.ledger.Soft(sender, seq, soft)
			return
		}
		err = fmt.Errorf("send failed with status %d", res.Status)
	}
	if err == nil {
		q := res.MessageQueue
		r.p.ledger.Place(sender, seq, fmt.Sprint(r.topic, "/", q.BrokerName, "/", q.QueueId), res.QueueOffset)
	}
	r.p.ledger.Told(sender, seq, err, false)
	if err != nil {
		sleep(ctx, backOffMax)
	}
}

// statuses are RocketMQ's soft answers: the master has the message.
var statuses = map[primitive.SendStatus]string{primitive.SendFlushDiskTimeout: "FLUSH_DISK_TIMEOUT",
	primitive.SendFlushSlaveTimeout: "FLUSH_SLAVE_TIMEOUT", primitive.SendSlaveNotAvailable: "SLAVE_NOT_AVAILABLE"}

func (r *rocketLoad) drain(ctx context.Context) error {
	c, err := r.subscribe("c"+r.p.id, func(m *primitive.MessageExt) {
		r.p.ledger.Read(m.Body, fmt.Sprint(m.Queue.BrokerName, "/", m.Queue.QueueId), m.QueueOffset, false)
	})
	if err != nil {
		return err
	}
	quiet(ctx, r.p.ledger, 1500*time.Millisecond)
	return c.Shutdown()
}

func (r *rocketLoad) close() {
	if r.consumer != nil {
		_ = r.consumer.Shutdown() // it is not used again
	}
	if r.producer != nil {
		_ = r.producer.Shutdown() // it is not used again
	}
}
