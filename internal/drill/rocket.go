package drill

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"trine/internal/rocketclient"
)

// rocketLoad is a producer that many senders share, each waiting for its response, and a consumer that reads back.
type rocketLoad struct {
	mode     string
	defaults bool // sends have the client's default timeout instead of requestMax

	p            *plan
	topic        string
	stopConsumer func() // nil unless one reads during the load

	mu       sync.RWMutex
	producer rocketProducer
	made     int   // producers
	at       []int // the nodes whose NameServers new clients use; nil: those of the plan
}

// senders of one mode: each waits for its answer, so that as many as fail to get one
// within requestMax must not be all.
const (
	sendersMin = 32
	sendersMax = 512
)

func (r *rocketLoad) prepare(ctx context.Context, p *plan) error {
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
	p, err := r.library().newProducer(r.config(fmt.Sprintf("p%s-%d", r.p.id, r.made)), r.defaults)
	if err != nil {
		return err
	}
	r.producer = p
	for {
		res, err := r.producer.Send(ctx, []byte("warm up"))
		if err == nil && res.Status == "" {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("send the first message (status %q): %w", res.Status, errors.Join(err, ctx.Err()))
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
	r.producer.Close()
	return r.connect(ctx)
}

func (r *rocketLoad) servers() []string {
	if r.at != nil {
		return addresses(r.p.cluster, NameServer, r.at)
	}
	return addresses(r.p.cluster, NameServer, r.p.at)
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
	if !r.defaults { // by default, each attempt can take 3 s
		short, cancel := context.WithTimeout(ctx, requestMax)
		defer cancel()
		ctx = short
	}
	r.mu.RLock()
	res, err := r.producer.Send(ctx, body)
	r.mu.RUnlock()
	if err == nil && res.Status != "" {
		r.p.ledger.Soft(sender, seq, res.Status)
		return
	}
	if err == nil {
		r.p.ledger.Place(sender, seq, r.topic+"/"+res.Queue.String(), res.Offset)
	}
	r.p.ledger.Told(sender, seq, err, false)
	if err != nil {
		sleep(ctx, backOffMax)
	}
}

func (r *rocketLoad) drain(ctx context.Context) error {
	stop, err := r.library().subscribe(r.readBackConfig("c"+r.p.id), func(m rocketclient.Message) {
		r.p.ledger.Read(m.Body, m.Queue.String(), m.Offset, false)
	})
	if err != nil {
		return err
	}
	defer stop()
	quiet(ctx, r.p.ledger, 1500*time.Millisecond)
	return nil
}

func (r *rocketLoad) close() {
	if r.stopConsumer != nil {
		r.stopConsumer()
	}
	if r.producer != nil {
		r.producer.Close()
	}
}
