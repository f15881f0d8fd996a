package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	changesExchange = "changes"
	changeInterval  = 500 * time.Millisecond
	changeTimeout   = toleratedPause + 2*time.Second // of one request
	// changeReadMax is how long a confirmed message may be missing from a queue that answers basic.get.
	changeReadMax = 30 * time.Second
	// changeQueueExpiry removes the queues that are abandoned.
	changeQueueExpiry = 2 * time.Minute
)

// staleUse is a response that contradicts a confirmed change.
type staleUse struct {
	text string
	// unreplicated is set if the node may have used a deleted classic queue of its own.
	unreplicated bool
	node         int
	// declarer is the node that may have answered the declaration with its own deleted classic queue, or 0.
	declarer int
	from, to time.Time
}

func (s *staleUse) Error() string { return s.text }

// changeChecker changes one queue and its binding through other nodes, and at once uses the queue through its own node.
// After any error it continues with a new name, because a request without a response can take effect much later.
type changeChecker struct {
	p      *plan
	node   int
	random *rand.Rand

	channels map[int]*changeChannel
	names    int
	queue    string
	kind     string // the queue's type; "" until it is declared
	declarer int    // the node that confirmed its declaration
	bound    bool
	change   string // the latest, for reports
	sent     int
	// The bodies of confirmed messages. Bodies that are in neither map belong to a deleted queue.
	routed   map[string]bool // true until it has been read
	unrouted map[string]bool

	checked int // changes
	found   []*staleUse
}

type changeChannel struct {
	*amqp.Channel
	conn    *amqp.Connection
	returns chan amqp.Return
}

func (c *changeChannel) close() { c.conn.CloseDeadline(time.Now().Add(requestMax)) }

// declareChangesExchange declares an exchange that routes everything to a replicated queue. A node cannot notice a
// missing binding from an unroutable message then, and cannot confirm a message without a majority.
func declareChangesExchange(p *plan) error {
	if err := declareQueues(p, 1, amqp.Table{"x-queue-type": "quorum", "x-max-length": 10}, changesExchange); err != nil {
		return err
	}
	conn, ch, err := (&amqpLoad{p: p, defaults: true}).dial(1)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := ch.ExchangeDeclare(changesExchange, "topic", true, false, false, false, nil); err != nil {
		return err
	}
	return ch.QueueBind(changesExchange, "#", changesExchange, false, nil)
}

// run checks changes until running ends. Only ctx interrupts a round.
func (c *changeChecker) run(running, ctx context.Context) {
	c.channels = map[int]*changeChannel{}
	for ; running.Err() == nil; sleep(running, changeInterval) {
		from := time.Now()
		err := c.round(ctx)
		if stale, ok := errors.AsType[*staleUse](err); ok {
			stale.from, stale.to = from, time.Now()
			stale.text = fmt.Sprintf("after queue %q %s, %s", c.queue, c.change, stale.text)
			c.found = append(c.found, stale)
		}
		if err != nil {
			c.p.ledger.Fail(fmt.Errorf("changes of node %d: %w", c.node, err))
			c.kind = ""
		} else {
			c.checked++
		}
	}
	for _, ch := range c.channels {
		ch.close()
	}
}

// round makes one change, and checks its effect.
func (c *changeChecker) round(ctx context.Context) error {
	was := c.kind
	redeclared, err := c.makeChange(ctx)
	if err != nil {
		return err
	}
	steps := []func() error{
		func() error { return c.publish(ctx, "") },
		func() error { return c.publish(ctx, changesExchange) },
		func() error { _, err := c.get(ctx, c.node); return err },
	}
	c.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] }) // the first may update the node
	steps = append(steps,
		func() error { return c.publish(ctx, "") }, // follows any message that should not be in the queue
		func() error { return c.readAll(ctx, 1+c.random.IntN(c.p.topology.size())) },
		func() error { return c.publish(ctx, "") }) // is in the queue when that is deleted
	for _, step := range steps {
		if err := step(); err != nil {
			if stale, ok := errors.AsType[*staleUse](err); ok {
				stale.unreplicated = redeclared && was == "classic"
				if stale.unreplicated && c.kind == "classic" {
					stale.declarer = c.declarer
				}
			}
			return err
		}
	}
	return nil
}

func (c *changeChecker) makeChange(ctx context.Context) (redeclared bool, err error) {
	size := c.p.topology.size()
	other := func() int { return (c.node+c.random.IntN(size-1))%size + 1 }
	node := other()
	if c.kind != "" && c.random.IntN(3) > 0 {
		c.bound = !c.bound
		c.change = fmt.Sprintf("was %s through node %d", map[bool]string{true: "bound", false: "unbound"}[c.bound], node)
		return false, c.request(ctx, node, func(ch *changeChannel) error {
			if c.bound {
				return ch.QueueBind(c.queue, c.queue, changesExchange, false, nil)
			}
			return ch.QueueUnbind(c.queue, c.queue, changesExchange, nil)
		})
	}
	if redeclared = c.kind != ""; redeclared {
		c.change = fmt.Sprintf("(%s) was deleted through node %d and ", c.kind, node)
		err = c.request(ctx, node, func(ch *changeChannel) error {
			_, err := ch.QueueDelete(c.queue, false, false, false)
			return err
		})
		if err != nil {
			return true, err
		}
	} else {
		c.names++
		c.queue, c.change = fmt.Sprintf("%s-%d-%d", changesExchange, c.node, c.names), "was "
	}
	node, c.kind = other(), []string{"quorum", "quorum", "classic"}[c.random.IntN(3)]
	c.change += fmt.Sprintf("declared (%s) through node %d", c.kind, node)
	c.declarer = node
	c.bound, c.routed, c.unrouted = false, map[string]bool{}, map[string]bool{}
	return redeclared, c.request(ctx, node, func(ch *changeChannel) error {
		_, err := ch.QueueDeclare(c.queue, true, false, false, false,
			amqp.Table{"x-queue-type": c.kind, "x-expires": changeQueueExpiry.Milliseconds()})
		return err
	})
}

// request calls do with a channel to a node. It closes the connection after an error, or if do takes too long.
func (c *changeChecker) request(ctx context.Context, node int, do func(*changeChannel) error) error {
	ch := c.channels[node]
	if ch == nil {
		conn, channel, err := (&amqpLoad{p: c.p, defaults: true}).dial(node)
		if err != nil {
			return err
		}
		ch = &changeChannel{channel, conn, channel.NotifyReturn(make(chan amqp.Return, 1))}
		c.channels[node], do = ch, withConfirms(do)
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, ch.close)()
	err := do(ch)
	if err != nil {
		ch.close()
		delete(c.channels, node)
	}
	return err
}

func withConfirms(do func(*changeChannel) error) func(*changeChannel) error {
	return func(ch *changeChannel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		return do(ch)
	}
}

// publish sends a message through the checker's own node, and records where it must be.
func (c *changeChecker) publish(ctx context.Context, exchange string) error {
	c.sent++
	body := fmt.Sprintf("message %d to exchange %q", c.sent, exchange)
	return c.request(ctx, c.node, func(ch *changeChannel) error {
		confirm, err := ch.PublishWithDeferredConfirm(exchange, c.queue, true, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
		switch {
		case err != nil:
			return err
		case !confirm.Wait():
			return errNacked
		case len(ch.returns) > 0:
			return &staleUse{node: c.node, text: fmt.Sprintf("node %d returned %s as unroutable", c.node, body)}
		case exchange == "" || c.bound:
			c.routed[body] = true
		default:
			c.unrouted[body] = true
		}
		return nil
	})
}

// get reads one message, and reports whether there was one.
func (c *changeChecker) get(ctx context.Context, node int) (got bool, err error) {
	err = c.request(ctx, node, func(ch *changeChannel) error {
		d, ok, err := ch.Get(c.queue, false)
		if e, is := errors.AsType[*amqp.Error](err); is && strings.HasPrefix(e.Reason, "NOT_FOUND - no queue") {
			return &staleUse{node: node, text: fmt.Sprintf("node %d answered basic.get with %q", node, e.Reason)}
		}
		if got = ok; !ok {
			return err
		}
		if stale := c.judgeDelivery(string(d.Body), node); stale != nil {
			return stale
		}
		return d.Ack(false)
	})
	return got, err
}

func (c *changeChecker) judgeDelivery(body string, node int) *staleUse {
	if c.unrouted[body] {
		return &staleUse{node: c.node, text: fmt.Sprintf("node %d routed %s by a binding that did not exist", c.node, body)}
	}
	if _, ok := c.routed[body]; !ok {
		return &staleUse{node: node, text: fmt.Sprintf("basic.get on node %d returned %s of the deleted queue", node, body)}
	}
	c.routed[body] = false
	return nil
}

// readAll reads until every confirmed message has arrived.
func (c *changeChecker) readAll(ctx context.Context, node int) error {
	for deadline := time.Now().Add(changeReadMax); ; {
		var missing []string
		for body, unread := range c.routed {
			if unread {
				missing = append(missing, body)
			}
		}
		if len(missing) == 0 {
			return nil
		}
		switch got, err := c.get(ctx, node); {
		case err != nil:
			return err
		case got:
		case time.Now().After(deadline):
			return &staleUse{node: c.node, text: fmt.Sprintf("node %d confirmed %s, which is not in the queue", c.node, slices.Min(missing))}
		default:
			sleep(ctx, 100*time.Millisecond)
		}
	}
}
