package stream

import (
	"cmp"
	"slices"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/protocol/rabbitmq/topology"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// PartitionsMax limits the partitions of a new super stream.
const PartitionsMax = 1000

// step is an asynchronous action.
type step func(done func(error))

// runSteps runs steps in order until one fails.
func runSteps(steps []step, done func(error)) {
	if len(steps) == 0 {
		done(nil)
		return
	}
	steps[0](func(err error) {
		if err != nil {
			done(err)
		} else {
			runSteps(steps[1:], done)
		}
	})
}

// checkEach checks permissions for each name until there is an error. It waits for a backend's decisions.
func checkEach(ch *model.Channel, names []string, check func(name string) error, done func(error)) {
	for i, name := range names {
		if err := check(name); err != nil {
			ch.RetryOrFail(err, func() { checkEach(ch, names[i:], check, done) }, done)
			return
		}
	}
	done(nil)
}

// checkStep returns checkEach as a step. It passes the name that ends the step to refused.
func checkStep(ch *model.Channel, refused func(string, error), typ auth.Type, access acl.Access, names ...string) step {
	return func(done func(error)) {
		var last string
		checkEach(ch, names, func(name string) error {
			last = name
			return ch.Client().Rights().May(access, typ, name)
		}, func(err error) {
			if err != nil {
				refused(last, err)
			}
			done(err)
		})
	}
}

func (r *request) createSuperStream() {
	CreateSuperStream(r.conn.channel, r.Name, r.Streams, r.Keys, r.Properties, r.reply)
}

// CreateSuperStream declares an exchange, its partitions with the arguments of a Create command, and their bindings.
// It removes them again if a step fails. The error is a *wire.Error, or one of the model's.
func CreateSuperStream(ch *model.Channel, exchange string, streams, keys []string, properties wire.Properties, finish func(error)) {
	c := ch.Client()
	exchange, streams = declare.Name(exchange), slices.Clone(streams)
	for i, name := range streams {
		streams[i] = declare.Name(name)
	}
	arguments, err := CheckSuperStream(exchange, streams, keys, properties)
	refused := func(_ string, err error) { c.Auditor().Record("exchange.create", exchange, err) }
	if err != nil {
		refused(exchange, err)
		finish(err)
		return
	}
	var undo []step
	steps := []step{checkStep(ch, refused, auth.Exchange, acl.Configure, exchange),
		checkStep(ch, refused, auth.Exchange, acl.Read, exchange),
		checkStep(ch, refused, auth.Queue, acl.Configure, streams...), checkStep(ch, refused, auth.Queue, acl.Write, streams...)}
	steps = append(steps, ch.Sync, func(done func(error)) { done(CheckUnused(c.Broker().View(), c.VHost(), exchange, streams)) }, func(done func(error)) {
		undo = append(undo, exchangeDeletion(ch, exchange))
		ch.DeclareExchange(&amqpwire.ExchangeDeclare{Exchange: exchange, Type: "direct", Durable: true,
			Arguments: amqpwire.Table(nil).PutBool("x-super-stream", true)}, done)
	})
	for i, name := range streams {
		binding := model.Binding{Source: exchange, Destination: name, ToQueue: true, Key: keys[i],
			Arguments: amqpwire.Table(nil).PutInt(topology.PartitionOrder, int64(i))}
		steps = append(steps, func(done func(error)) { declareStream(ch, name, arguments, done) }, func(done func(error)) {
			undo = append(undo, streamDeletion(ch, name))
			ch.Bind(binding, done)
		})
	}
	runSteps(steps, func(err error) {
		// If a partition has appeared meanwhile, another client is creating the same super stream, and needs its parts.
		if err == nil || codeOf(err) == wire.StreamExists {
			undo = nil
		}
		runSteps(undo, func(error) { finish(err) })
	})
}

// CheckSuperStream validates a new super stream, and returns the arguments of its partitions.
func CheckSuperStream(exchange string, streams, keys []string, properties wire.Properties) (amqpwire.Table, error) {
	arguments, err := queueArguments(properties)
	return arguments, cmp.Or(err, checkSuperStream(exchange, streams, keys))
}

// checkSuperStream validates the names of a new super stream.
func checkSuperStream(exchange string, streams, keys []string) error {
	n := len(streams)
	switch {
	case n == 0 || n > PartitionsMax:
		return wire.Errorf(wire.PreconditionFailed, "a super stream must have 1 to %d partitions, not %d", PartitionsMax, n)
	case len(keys) != n:
		return wire.Errorf(wire.PreconditionFailed, "%d partitions, but %d binding keys", n, len(keys))
	case len(slices.Compact(slices.Sorted(slices.Values(streams)))) != n:
		return wire.Errorf(wire.PreconditionFailed, "the partitions of a super stream must have different names")
	case slices.ContainsFunc(keys, func(key string) bool { return len(key) > nameMax }):
		return wire.Errorf(wire.PreconditionFailed, "a binding key must have at most %d bytes", nameMax)
	}
	err := checkName(exchange)
	for _, name := range streams {
		err = cmp.Or(err, checkName(name))
	}
	return err
}

// CheckUnused fails if a part of a new super stream exists already.
func CheckUnused(view *topology.View, vhost, exchange string, streams []string) error {
	if view.Exchange(vhost, exchange) != nil {
		return wire.Errorf(wire.StreamExists, "exchange %q already exists", exchange)
	}
	for _, name := range streams {
		if view.Queue(vhost, name) != nil {
			return wire.Errorf(wire.StreamExists, "queue %q already exists", name)
		}
	}
	return nil
}

func exchangeDeletion(ch *model.Channel, name string) step {
	return func(done func(error)) { ch.DeleteExchange(name, false, done) }
}

func streamDeletion(ch *model.Channel, name string) step {
	return func(done func(error)) {
		ch.DeleteQueue(model.QueueDeletion{Name: name}, func(_ int64, err error) { done(err) })
	}
}

// deleteSuperStream deletes the exchange last, so that the client can repeat a request that has failed halfway.
func (r *request) deleteSuperStream() {
	c := r.conn
	if err := c.Rights().May(acl.Configure, auth.Exchange, r.Name); err != nil {
		c.channel.RetryOrFail(err, r.deleteSuperStream, r.auditRefusal("exchange.delete"))
		return
	}
	r.withSuperStream(func(*model.Exchange) {
		partitions := c.partitionsOf(r.Name)
		refused := func(name string, err error) { c.Auditor().Record("queue.delete", name, err) }
		steps := []step{checkStep(c.channel, refused, auth.Queue, acl.Configure, partitions...)}
		for _, name := range partitions {
			steps = append(steps, streamDeletion(c.channel, name))
		}
		runSteps(append(steps, exchangeDeletion(c.channel, r.Name)), r.reply)
	})
}

// withSuperStream passes the request's exchange to next, or ends the request. It always synchronizes the metadata,
// because a client that sees only some of the partitions would send its keys to the wrong ones.
func (r *request) withSuperStream(next func(*model.Exchange)) {
	c := r.conn
	c.channel.Sync(func(err error) {
		if err != nil {
			r.reply(wire.Errorf(wire.StreamNotAvailable, "look up super stream %q: %v", r.Name, err))
			return
		}
		c.mayKnowSuperStream(r.Name, func(denial error) {
			switch x := c.server.broker.View().Exchange(c.VHost(), r.Name); {
			case denial != nil:
				r.reply(denial)
			case x == nil || r.Name == "":
				r.reply(wire.Errorf(wire.StreamDoesNotExist, "no super stream %q in vhost %q", r.Name, c.VHost()))
			default:
				next(x)
			}
		})
	})
}

// mayKnowSuperStream reports an error unless the user has some permission on the exchange or on one of its partitions.
func (c *conn) mayKnowSuperStream(exchange string, done func(error)) {
	denial := c.Rights().MayKnow(auth.Exchange, exchange)
	if !acl.IsDenial(denial) {
		c.channel.RetryOrFail(denial, func() { c.mayKnowSuperStream(exchange, done) }, done)
		return
	}
	checkEach(c.channel, c.partitionsOf(exchange), func(partition string) error {
		if denial == nil {
			return nil
		}
		err := c.Rights().MayKnow(auth.Queue, partition)
		if err == nil {
			denial = nil
		} else if acl.IsDenial(err) {
			return nil
		}
		return err
	}, func(err error) { done(cmp.Or(err, denial)) })
}

// partitionsOf returns the names of a super stream's partitions, in order.
func (c *conn) partitionsOf(exchange string) []string {
	return streamNames(c.server.broker.View().Partitions(c.VHost(), exchange))
}

// streamNames returns the names of those queues that are streams.
func streamNames(queues []*model.Queue) (names []string) {
	for _, q := range queues {
		if q.Kind == topology.Stream {
			names = append(names, q.Name)
		}
	}
	return names
}

func (r *request) partitions() {
	r.withSuperStream(func(*model.Exchange) {
		r.conn.send(r.response(wire.OK).Texts(r.conn.partitionsOf(r.Name)))
	})
}

func (r *request) route() {
	c := r.conn
	r.withSuperStream(func(x *model.Exchange) {
		to := c.server.broker.View().Resolve(c.VHost(), x, &route.Message{Key: []byte(r.Text)})
		c.send(r.response(wire.OK).Texts(streamNames(to.Queues)))
	})
}
