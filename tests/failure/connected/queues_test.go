//go:build full

package connected

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

// temporaryQueue has a consumer that declares and binds a queue on its own node whenever it connects. The publisher
// uses the leader's node.
func temporaryQueue(durable, autoDelete, exclusive bool) func(*cell) {
	return func(c *cell) {
		c.declareExchange()
		f := c.newFlow()
		f.owner = f.add(c.amqpApplication("the consumer", c.client, guest, func(ch channel) error {
			if _, err := ch.QueueDeclare(c.name, durable, autoDelete, exclusive, false, classic); err != nil {
				return err
			}
			return errors.Join(ch.QueueBind(c.name, "", c.name, false, nil), f.subscribe(ch, "the consumer", subscription{queue: c.name}))
		}))
		f.publishAMQP(c.leader, c.name, "")
		f.verify()
	}
}

// withLimits runs a row with a policy for its queue, whose name is a format for the row's name. The disturbance must not
// make any message reach one of the limits.
func withLimits(queue, overflow string, test func(*cell)) func(*cell) {
	return func(c *cell) {
		dead := c.name + "-dead"
		c.declare(dead, quorum)
		c.put("policies/%2F/"+c.name, object{"pattern": "^" + fmt.Sprintf(queue, c.name) + "$", "apply-to": "queues", "definition": object{
			"delivery-limit": 2, "max-length": 1000, "overflow": overflow, "message-ttl": time.Hour.Milliseconds(),
			"dead-letter-exchange": "", "dead-letter-routing-key": dead}})
		test(c)
		var count int
		c.eventually(func() error {
			return c.withChannel(c.run.healthy, func(ch channel) error {
				q, err := ch.QueueDeclarePassive(dead, true, false, false, false, nil)
				count = q.Messages
				return err
			})
		})
		c.Expect("dead letters", count, "0")
	}
}

func classicQueue(c *cell) {
	c.declare(c.name, classic)
	f := c.newFlow()
	f.consumeAMQP("the consumer", c.client, subscription{queue: c.name})
	f.publishAMQP(c.client, "", c.name)
	f.verify()
}

// localClassicQueue has its consumer on the queue's node.
func localClassicQueue(c *cell) {
	c.declare(c.name, classic)
	f := c.newFlow()
	f.consumeAMQP("the consumer", c.leader, subscription{queue: c.name})
	f.publishAMQP(c.client, "", c.name)
	f.verify()
}

func replicatedQueue(queueArguments, consumerArguments amqp.Table) func(*cell) {
	return func(c *cell) {
		c.declare(c.name, queueArguments)
		f := c.newFlow().failsOver()
		f.consumeAMQP("the consumer", c.client, subscription{queue: c.name, arguments: consumerArguments})
		f.publishAMQP(c.client, "", c.name)
		f.verify()
	}
}

// exclusiveConsumer has a standby that keeps trying to subscribe. It may succeed only if the holder loses its connection.
func exclusiveConsumer(c *cell) {
	c.declare(c.name, classic) // mirrored by its name
	f, exclusive := c.newFlow(), subscription{queue: c.name, exclusive: true}
	holder := f.consumeAMQP("the holder", c.client, exclusive)
	var admitted atomic.Bool
	f.add(c.amqpApplication("the standby", c.run.third, guest, func(first channel) error {
		go func() {
			for c.sleep(250 * time.Millisecond) {
				ch, err := first.conn.Channel()
				if err != nil {
					return
				}
				if f.subscribe(channel{ch, first.conn}, "the standby", exclusive) == nil {
					c.note("the standby was admitted")
					admitted.Store(c.run.begun.Load()) // before that, only a stall of the machine can have let it in
					return
				}
			}
		}()
		return nil
	}))
	f.publishAMQP(c.run.third, "", c.name)
	f.disturb()
	f.awaitOneReceiver()
	if c.run.column.gentle && c.run.paused(c.client) {
		f.apps = f.apps[1:] // a claim wins over a silent holder
		if admitted.Load() && c.run.paused(c.run.third) {
			f.apps = f.apps[1:] // the holder can claim the queue back from the silent standby; the publisher must stay connected
		}
	} else if c.run.column.gentle {
		c.Expect("the standby was admitted", admitted.Load(), "false")
	}
	c.Await("the holder was replaced on an open connection", func() any { return admitted.Load() && holder.closed.Load() == 0 }, "false")
	f.finish()
}

func singleActiveConsumer(c *cell) {
	c.declare(c.name, amqp.Table{"x-queue-type": "quorum", "x-single-active-consumer": true})
	f := c.newFlow().failsOver()
	f.consumeAMQP("the first", c.client, subscription{queue: c.name})
	f.consumeAMQP("the second", c.run.third, subscription{queue: c.name})
	f.publishAMQP(c.run.third, "", c.name)
	f.disturb()
	f.awaitOneReceiver()
	if c.run.column.gentle && !c.run.paused(c.client) {
		c.Expect("consumers that were active", len(f.receiversSinceDisturbance()), "1")
	}
	f.finish()
}

func consumerPriority(c *cell) {
	c.declare(c.name, quorum)
	f := c.newFlow().failsOver()
	f.consumeAMQP("low", c.run.third, subscription{queue: c.name})
	f.consumeAMQP("high", c.client, subscription{queue: c.name, arguments: amqp.Table{"x-priority": 10}})
	f.publishAMQP(c.run.third, "", c.name)
	f.disturb()
	receivers := f.recentReceivers()
	c.Await("active consumers", func() any { return receivers() }, "high")
	f.finish()
}

// unacknowledgedMessages acknowledges its deliveries only after the disturbance, which must empty the queue.
func unacknowledgedMessages(c *cell) {
	c.declare(c.name, quorum)
	c.fill("first", "second")
	var mu sync.Mutex
	var pending []amqp.Delivery
	var bodies []string
	app := c.amqpApplication("the consumer", c.client, guest, func(ch channel) error {
		deliveries, err := ch.Consume(c.name, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		go func() {
			for d := range deliveries {
				mu.Lock()
				if pending = append(pending, d); !d.Redelivered || !slices.Contains(bodies, string(d.Body)) {
					bodies = append(bodies, string(d.Body))
				}
				mu.Unlock()
			}
		}()
		return nil
	})
	firstDeliveries := func() any {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(bodies)
	}
	c.Await("deliveries", firstDeliveries, "first, second")
	c.Enter(after)
	c.fill("third")
	c.Await("deliveries", firstDeliveries, "first, second, third")
	c.Await("messages in the queue", func() any {
		mu.Lock()
		for _, d := range pending {
			_ = d.Ack(false) // if the connection has closed, the message is delivered again
		}
		pending = nil
		mu.Unlock()
		return c.countMessages()
	}, "0")
	c.expectFirstConnections(app)
}

// directReplyTo counts a message as received when its reply arrives. The server uses the leader's node.
func directReplyTo(c *cell) {
	const replyTo = "amq.rabbitmq.reply-to"
	c.declare(c.name, quorum)
	f := c.newFlow()
	f.add(c.amqpApplication("the server", c.leader, guest, func(ch channel) error {
		requests, err := ch.Consume(c.name, "", true, false, false, false, nil)
		if err != nil {
			return err
		}
		go func() {
			for d := range requests {
				_ = ch.Publish("", d.ReplyTo, false, false, amqp.Publishing{Body: d.Body}) // fails only if the channel is closed
			}
		}()
		return nil
	}))
	var current atomic.Pointer[channel]
	f.add(c.amqpApplication("the client", c.client, guest, func(ch channel) error {
		replies, err := ch.Consume(replyTo, "", true, false, false, false, nil)
		if err != nil {
			return err
		}
		current.Store(&ch)
		go func() {
			for d := range replies {
				f.receive(string(d.Body))
				f.confirm(string(d.Body)) // replies are delivered at most once, so nothing else promises one
			}
		}()
		return nil
	}))
	f.publishAsync(func(body string) error {
		return current.Load().Publish("", c.name, false, false, amqp.Publishing{Body: []byte(body), ReplyTo: replyTo})
	})
	f.verify()
}

// amqpTransaction begins a transaction on each connection, and commits the latest one after the disturbance.
func amqpTransaction(c *cell) {
	c.declare(c.name, quorum)
	var current atomic.Pointer[channel]
	var begun atomic.Int32
	app := c.amqpApplication("the publisher", c.client, guest, func(ch channel) error {
		defer current.Store(&ch)
		return errors.Join(ch.Tx(), ch.Publish("", c.name, false, false, amqp.Publishing{Body: fmt.Append(nil, begun.Add(1))}))
	})
	c.Enter(after)
	c.Await("commit", func() any { return c.bounded(current.Load().TxCommit) }, "ok")
	in := c.newInbox(c.name)
	c.Expect("committed message", in.expect(fmt.Sprint(begun.Load())), "ok")
	c.Expect("messages", len(in.bodies), "1")
	c.expectFirstConnections(app)
}

// newLogin creates a virtual host and a user with the row's name.
func (c *cell) newLogin() login {
	c.Helper()
	c.put("vhosts/"+c.name, object{})
	return c.newUser(c.name)
}

func (c *cell) newUser(vhost string) login {
	c.Helper()
	c.put("users/"+c.name, object{"password": c.name, "tags": "management"})
	c.put("permissions/"+url.PathEscape(vhost)+"/"+c.name, object{"configure": ".*", "write": ".*", "read": ".*"})
	return login{c.name, vhost}
}

// limit has an application that uses up a limit of one connection or channel. No node may admit another one.
func limit(path string) func(*cell) {
	return func(c *cell) {
		as := c.newLogin()
		c.put(fmt.Sprintf(path, c.name), object{"value": 1})
		app := c.amqpApplication("the client", c.client, as, func(channel) error { return nil })
		admitting := func() any {
			if app.closed.Load() == app.connections.Load() {
				return "the client is not connected"
			}
			for _, node := range allNodes {
				ch, err := c.open(node, as)
				if err == nil {
					ch.disconnect()
					time.Sleep(time.Second) // until the other nodes no longer count this connection
					return fmt.Sprint("node ", node)
				}
				if !hasCode(err, amqp.NotAllowed) && !errors.Is(err, amqp.ErrVhost) {
					return err
				}
			}
			return "none"
		}
		c.Enter(before)
		c.Await("admitting nodes", admitting, "none")
		c.Enter(after)
		c.Await("admitting nodes", admitting, "none")
		c.expectFirstConnections(app)
	}
}

// uris returns the addresses of all nodes for a shovel or an upstream, the client's node first.
func (c *cell) uris(as login) []string { return matrix.Describe(c.run.cluster(c.client).Hosts, as.uri) }

func shovel(c *cell) {
	c.declare(c.name, quorum)
	c.declare(c.name+"-target", quorum)
	c.put("parameters/shovel/%2F/"+c.name, object{"value": object{"src-uri": c.uris(guest)[:2], "src-queue": c.name,
		"dest-uri": "amqp://", "dest-queue": c.name + "-target"}})
	f := c.newFlow()
	f.consumeAMQP("the consumer", c.run.third, subscription{queue: c.name + "-target"})
	f.publishAMQP(c.run.third, "", c.name)
	f.verify()
}

// federation links an exchange in the row's virtual host to one in the default virtual host.
func federation(c *cell) {
	c.declareExchange()
	as, f := c.newLogin(), c.newFlow()
	c.put("parameters/federation-upstream/"+c.name+"/up", object{"value": object{"uri": c.uris(guest), "queue-type": "quorum"}})
	c.put("policies/"+c.name+"/up", object{"pattern": c.name, "apply-to": "exchanges", "definition": object{"federation-upstream": "up"}})
	f.add(c.amqpApplication("the consumer", c.run.third, as, func(ch channel) error {
		return errors.Join(ch.ExchangeDeclare(c.name, "fanout", true, false, false, false, nil), ch.declare(c.name, quorum),
			ch.QueueBind(c.name, "", c.name, false, nil), f.subscribe(ch, "the consumer", subscription{queue: c.name}))
	}))
	nodes.Poller{Timeout: c.Patience, Interval: 200 * time.Millisecond}.Until(c, "the link has bound its queue", func() bool {
		var bindings []any
		return c.run.api(c.leader, "GET", "exchanges/%2F/"+c.name+"/bindings/source", nil, &bindings) == nil && len(bindings) > 0
	})
	f.publishAMQP(c.run.third, c.name, "")
	f.verify()
}
