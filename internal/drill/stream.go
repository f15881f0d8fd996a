package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"trine/internal/drill/streamclient"
)

// streamLoad uses RabbitMQ's stream protocol. It has two deduplicating producers and a consumer that stores its offset.
type streamLoad struct {
	followsLeader bool // clients ask a node for the stream's leader, and connect to that

	p         *plan
	name      string
	sessions  sessions
	producers [amqpPublishers]streamProducer
	consumer  *streamConsumer
	closers
}

var streamOptions = streamclient.Options{Request: requestMax, Heartbeat: heartbeat}

func (l *streamLoad) prepare(ctx context.Context, p *plan) error {
	l.p, l.name = p, "drill-"+p.id
	if err := l.createAt(ctx, p.cluster.Address(cmp.Or(p.leader, p.at[0]), RabbitStream)); err != nil {
		return err
	}
	if err := p.cluster.Lead(ctx, l.name, p.leader); err != nil {
		return err
	}
	if err := p.cluster.Healthy(ctx, l.wants()); err != nil {
		return err
	}
	l.consumer = newStreamConsumer(l.name, p.ledger)
	l.onClose(background(func(ctx context.Context) { l.each(ctx, l.consumer.run) }))
	return nil
}

func (l *streamLoad) createAt(ctx context.Context, address string) error {
	c, err := streamclient.Dial(address, streamclient.Options{Request: readyMax, Heartbeat: readyMax}) // not retried
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	if err := c.Create(l.name); err != nil {
		return fmt.Errorf("create stream %q: %w", l.name, err)
	}
	return nil
}

func (l *streamLoad) wants() []Want {
	return []Want{{Part: l.name, Copies: l.p.replicas, Leader: l.p.leader}}
}

// each runs fn with a new connection whenever it returns, until ctx ends. The connection is closed when fn's context ends.
func (l *streamLoad) each(ctx context.Context, fn func(context.Context, *streamclient.Conn) error) {
	l.sessions.repeat(ctx, l.p, func(node int) (*session, error) {
		address, err := l.locate(node)
		if err != nil {
			return nil, err
		}
		c, err := streamclient.Dial(address, streamOptions)
		if err != nil {
			return nil, err
		}
		run := func(ctx context.Context) error {
			defer context.AfterFunc(ctx, c.Close)()
			if err := fn(ctx, c); ctx.Err() == nil {
				return err
			}
			return nil
		}
		return &session{address, run, c.Close}, nil
	})
}

// locate returns the address to which a client connects if it starts at node.
func (l *streamLoad) locate(node int) (string, error) {
	address := l.p.cluster.Address(node, RabbitStream)
	if !l.followsLeader {
		return address, nil
	}
	c, err := streamclient.Dial(address, streamOptions)
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.Leader(l.name)
}

func (l *streamLoad) home(ctx context.Context) error {
	node := l.p.at[0]
	if l.followsLeader {
		s, err := l.p.cluster.Find(ctx, l.name)
		if err != nil {
			return err
		}
		node = cmp.Or(s.Leader, l.p.leader)
	}
	return l.sessions.moveTo(ctx, l.p.cluster.Address(node, RabbitStream))
}

func (l *streamLoad) load(ctx, within context.Context) {
	runPublishers(func(id int) {
		producer := &l.producers[id]
		producer.id, producer.stream, producer.plan = id, l.name, l.p
		running, finish := context.WithCancel(within)
		defer finish()
		l.each(running, func(session context.Context, c *streamclient.Conn) error {
			err := producer.run(ctx, session, c)
			if ctx.Err() != nil && producer.unconfirmed() == 0 {
				finish()
			}
			return err
		})
	})
}

// startReader passes each message of the stream to handle once, from the first one on.
func (l *streamLoad) startReader(handle func(body []byte, offset int64)) (stop func()) {
	next := int64(0)
	return background(func(ctx context.Context) {
		l.each(ctx, func(_ context.Context, c *streamclient.Conn) error {
			err := c.Subscribe(l.name, next)
			for err == nil {
				var e streamclient.Event
				e, err = c.Receive()
				for i, body := range e.Messages {
					next = e.Offset + int64(i) + 1
					handle(body, next-1)
				}
			}
			return err
		})
	})
}

// drain reads the whole stream, and counts the messages that the live consumer has not received.
func (l *streamLoad) drain(ctx context.Context) error {
	ledger := l.p.ledger
	stop := l.startReader(func(body []byte, offset int64) { ledger.Read(body, l.name, offset, false) })
	quiet(ctx, ledger, time.Second)
	stop()
	var stored []message
	for _, g := range ledger.Evidence().Gots {
		stored = append(stored, message{g.Producer, g.Seq})
	}
	received, _ := l.consumer.receipts.await(ctx, slices.Clone(stored))
	ledger.Stalled(len(slices.DeleteFunc(stored, func(m message) bool { return received[m] })))
	return nil
}

// check adds the messages that a consumer would receive again because its committed offset was lost.
func (l *streamLoad) check(v *Verdict) {
	if l.consumer != nil {
		v.Returned += int(l.consumer.rewound.Load())
	}
}
