package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// amqpLoad is two publishers with confirms, and one consumer that settles each
// message by itself.
type amqpLoad struct {
	kind     string
	mirrored bool
	defaults bool // the client's own

	p     *plan
	queue string
	route func(producer int, seq int64) (queue string) // nil: all messages go to queue

	sessions sessions
	closers

	mu    sync.Mutex
	again context.CancelFunc // ends the consumer's session, after which it reconnects
}

const (
	amqpPublishers = 2
	amqpPrefetch   = 200
	amqpWindow     = 4000 // unconfirmed messages of one publisher
	heartbeat      = 2 * time.Second
)

var (
	errNacked   = errors.New("nack")
	errReturned = errors.New("returned")
	errCut      = errors.New("connection closed before the publisher confirm")
)

// amqpError is what a server said when it closed something, with its code.
type amqpError struct{ said *amqp.Error }

func (e amqpError) Error() string { return e.said.Error() }

func (e amqpError) code() string {
	what, _, _ := strings.Cut(e.said.Reason, " '") // names of queues and nodes follow
	return fmt.Sprintf("%d %s", e.said.Code, what)
}

// said gives an error of the client as what the server said, where it did.
func said(err error) error {
	if e, ok := errors.AsType[*amqp.Error](err); ok && e.Server {
		return amqpError{e}
	}
	return err
}

func (a *amqpLoad) dial(node int) (*amqp.Connection, *amqp.Channel, error) {
	url := "amqp://guest:guest@" + a.p.cluster.Address(node, AMQP) + "/"
	config := amqp.Config{Heartbeat: heartbeat, Dial: amqp.DefaultDial(requestMax)}
	if a.defaults {
		config = amqp.Config{Locale: "en_US", Heartbeat: 10 * time.Second} // those of amqp.Dial
	}
	c, err := amqp.DialConfig(url, config)
	if err != nil {
		return nil, nil, err
	}
	ch, err := c.Channel()
	if err != nil {
		c.Close()
		return nil, nil, err
	}
	return c, ch, nil
}

func (a *amqpLoad) prepare(ctx context.Context, p *plan) error {
	if err := a.declare(ctx, p); err != nil {
		return err
	}
	a.onClose(background(a.consume))
	return nil
}

// declare creates the queue, and waits until it has the planned leader.
func (a *amqpLoad) declare(ctx context.Context, p *plan) error {
	a.p, a.queue = p, "drill-"+p.id
	if a.mirrored {
		definition := map[string]any{"ha-mode": "all"}
		if p.replicas < p.topology.dataNodes() && p.topology.size() > nodes {
			definition = map[string]any{"ha-mode": "exactly", "ha-params": p.replicas}
		}
		if err := p.cluster.Policy(ctx, a.queue, "^"+a.queue+"$", definition); err != nil {
			return err
		}
	}
	if err := declareQueues(p, cmp.Or(p.leader, p.at[0]), amqp.Table{"x-queue-type": a.kind}, a.queue); err != nil {
		return err
	}
	if err := p.cluster.Lead(ctx, a.queue, p.leader); err != nil {
		return err
	}
	return p.cluster.Healthy(ctx, a.wants())
}

// declareQueues declares durable queues on a node.
func declareQueues(p *plan, node int, arguments amqp.Table, queues ...string) error {
	declarer := amqpLoad{p: p, defaults: true} // the first login can take longer than requestMax
	c, ch, err := declarer.dial(node)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, queue := range queues {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
			return fmt.Errorf("declare queue %q: %w", queue, err)
		}
	}
	return nil
}

func (a *amqpLoad) wants() []Want {
	copies := a.p.replicas
	if a.kind == "classic" && !a.mirrored {
		copies = 1
	}
	return []Want{{Part: a.queue, Copies: copies, Leader: a.p.leader}}
}

// each connects to the first node that takes it and runs fn on the connection, until
// ctx ends. fn returns when the connection is of no more use or its context ends.
func (a *amqpLoad) each(ctx context.Context, fn func(context.Context, *amqp.Channel) error) {
	a.sessions.repeat(ctx, a.p, func(node int) (*session, error) {
		c, ch, err := a.dial(node)
		if err != nil {
			return nil, err
		}
		return &session{address: a.p.cluster.Address(node, AMQP),
			run:   func(ctx context.Context) error { return fn(ctx, ch) },
			close: func() { c.CloseDeadline(time.Now().Add(requestMax)) }}, nil
	})
}

func (a *amqpLoad) home(ctx context.Context) error {
	return a.sessions.moveTo(ctx, a.p.cluster.Address(a.p.at[0], AMQP))
}

// restartable returns the context for a session of the consumer, which drain can end.
func (a *amqpLoad) restartable(ctx context.Context) (context.Context, context.CancelFunc) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx, a.again = context.WithCancel(ctx)
	return ctx, a.again
}

func (a *amqpLoad) consume(ctx context.Context) {
	a.each(ctx, func(ctx context.Context, ch *amqp.Channel) error {
		ctx, end := a.restartable(ctx)
		defer end()
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		if err := ch.Qos(amqpPrefetch, 0, false); err != nil {
			return fmt.Errorf("set prefetch count: %w", err)
		}
		ds, err := ch.Consume(a.queue, "drill", false, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("consume: %w", err)
		}
		for {
			select {
			case <-ctx.Done():
				return nil
			case d, ok := <-ds:
				if !ok {
					select {
					case err := <-closed:
						if err != nil {
							return fmt.Errorf("consumer: %w", err)
						}
					case <-time.After(10 * time.Millisecond):
					}
					return errors.New("consumer was canceled")
				}
				at, ours := a.p.ledger.Read(d.Body, a.queue, -1, d.Redelivered)
				a.p.ledger.Came(liveConsumer, d.Body)
				if err := d.Ack(false); err != nil {
					return fmt.Errorf("ack: %w", err)
				}
				if ours {
					a.p.ledger.Settled(at)
				}
			}
		}
	})
}

func (a *amqpLoad) load(ctx, within context.Context) {
	runPublishers(func(producer int) { a.publish(ctx, within, producer) })
}

// runPublishers calls publish concurrently for each publisher of a RabbitMQ mode, and waits for all of them.
func runPublishers(publish func(producer int)) {
	var running sync.WaitGroup
	for producer := range amqpPublishers {
		running.Go(func() { publish(producer) })
	}
	running.Wait()
}

func (a *amqpLoad) publish(ctx, within context.Context, producer int) {
	a.each(ctx, func(ctx context.Context, ch *amqp.Channel) error {
		o := &confirms{ledger: a.p.ledger, producer: producer, room: make(chan struct{}, amqpWindow)}
		if err := ch.Confirm(false); err != nil {
			return fmt.Errorf("enable publisher confirms: %w", err)
		}
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		returns := ch.NotifyReturn(make(chan amqp.Return, amqpWindow))
		answers := ch.NotifyPublish(make(chan amqp.Confirmation, amqpWindow))
		done := make(chan struct{})
		go func() { o.take(answers, returns); close(done) }() // ends with the channel; waited for below
		var failed error
		sending, cancel := context.WithCancel(ctx)
		defer cancel()
		paced(sending, a.p.rate/amqpPublishers, func() {
			select {
			case <-done:
				cancel()
				return
			case <-sending.Done():
				return
			case o.room <- struct{}{}:
			}
			seq, body := o.next()
			queue := a.queue
			if a.route != nil {
				queue = a.route(producer, seq)
			}
			err := ch.PublishWithContext(sending, "", queue, true, false, amqp.Publishing{
				DeliveryMode: amqp.Persistent, Body: body, MessageId: fmt.Sprint(seq)})
			if err != nil {
				failed = err
				cancel()
			}
		})
		if failed == nil {
			o.await(within, done)
		}
		ch.Close()
		<-done
		select {
		case err := <-closed:
			if err != nil {
				return fmt.Errorf("publisher: %w", err)
			}
		default:
		}
		return failed
	})
}

// confirms pairs what one channel published with what it was told.
type confirms struct {
	ledger   *Ledger
	producer int
	room     chan struct{} // has one element for each message without an outcome

	mu   sync.Mutex
	seqs []int64 // by delivery tag, from 1
}

func (o *confirms) next() (int64, []byte) {
	seq, body := o.ledger.Next(o.producer)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.seqs = append(o.seqs, seq)
	return seq, body
}

// take notes every outcome until the channel ends; what is open then is unknown.
func (o *confirms) take(answers chan amqp.Confirmation, returns chan amqp.Return) {
	told, returned := map[uint64]bool{}, map[string]bool{}
	for c := range answers {
		for len(returns) > 0 { // a return arrives before its confirm, and the channel has room for the whole window
			returned[(<-returns).MessageId] = true
		}
		o.mu.Lock()
		seq := o.seqs[c.DeliveryTag-1]
		o.mu.Unlock()
		told[c.DeliveryTag] = true
		<-o.room
		switch {
		case returned[fmt.Sprint(seq)]:
			o.ledger.Told(o.producer, seq, errReturned, true)
		case !c.Ack:
			o.ledger.Told(o.producer, seq, errNacked, false)
		default:
			o.ledger.Told(o.producer, seq, nil, false)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, seq := range o.seqs {
		if !told[uint64(i)+1] {
			o.ledger.Told(o.producer, seq, errCut, false)
		}
	}
}

// await waits until all is confirmed.
func (o *confirms) await(ctx context.Context, done chan struct{}) {
	for len(o.room) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-done:
			return
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// drain lets the consumer empty the queue. What only another consumer is given was
// not lost, but the first one stood still.
func (a *amqpLoad) drain(ctx context.Context) error {
	quiet(ctx, a.p.ledger, time.Second)
	still := a.p.ledger.Missing()
	if still == 0 {
		return nil
	}
	a.mu.Lock()
	if a.again != nil {
		a.again()
	}
	a.mu.Unlock()
	quiet(ctx, a.p.ledger, time.Second)
	a.p.ledger.Stalled(still - a.p.ledger.Missing())
	return nil
}
