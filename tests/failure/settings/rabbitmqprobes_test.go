package settings

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// queueExpiry must be longer than any time for which a queue has a leader but cannot be reached.
const queueExpiry = 30 * time.Second

var (
	keepsTwoMessages = quickly(func(o *object) bool {
		o.drain(o.queue())
		for range 3 {
			o.write(strings.Repeat("x", 1000))
		}
		kept := o.drain(o.queue())
		if len(kept) < 2 {
			check(errors.New("the queue kept fewer messages than any limit allows"))
		}
		return len(kept) == 2
	})

	rejectsWhenFull = quickly(func(o *object) bool {
		o.drain(o.queue())
		o.write("first")
		o.write("second")
		return failsWith(o.table.kind.write(o, "third"), errRejected)
	})

	expiresMessages = quickly(func(o *object) bool {
		body := unique()
		o.write(body)
		time.Sleep(time.Second)
		return !slices.Contains(o.drain(o.queue()), body)
	})

	// Any request of a client would count as a use, so this probe asks the HTTP API.
	expiresWhenUnused = probe{slow: true,
		keepAlive: func(o *object) { o.drain(o.queue()) },
		observe: func(o *object) bool {
			return o.happens(queueExpiry+3*time.Second, func() bool {
				err := o.api("GET", o.streamPath(), nil, nil)
				if notFound(err) {
					return true
				}
				check(err)
				return false
			})
		}}

	deadLetters = quickly(func(o *object) bool {
		sink := o.bindSink("amq.direct")
		return o.arrives(time.Second, sink, o.rejectOne(false))
	})

	keepsUnroutableDeadLetters = slowly(func(o *object) bool {
		body := o.rejectOne(false)
		time.Sleep(3 * time.Second)
		return o.arrives(8*time.Second, o.bindSink("amq.direct"), body)
	})

	redelivers = quickly(func(o *object) bool { return o.arrives(time.Second, o.queue(), o.rejectOne(true)) })

	timesOutConsumers = slowly(func(o *object) bool {
		channel := o.newChannel("/")
		closed := channel.NotifyClose(make(chan *amqp.Error, 1))
		o.consume(channel, nil)
		o.write("never acknowledged")
		if !o.happens(3*time.Second, channel.IsClosed) {
			return false
		}
		reason := <-closed
		if reason == nil || reason.Code != amqp.PreconditionFailed {
			check(amqp.ErrClosed)
		}
		return true
	})

	requeuesFromFailedNode = probe{slow: true, phase: outage,
		prepare: func(o *object) {
			check(o.cluster.Move(url.QueryEscape(o.stream()), clientNode, adminNode, 1)) // a new leader would requeue the message
			o.await("the preferred leader", func() bool { return o.describe().Leader == clientNode })
			o.drain(o.queue())
			o.write("unacknowledged")
			channel := must(must(o.dial(o.Context(), 1, "guest", "/")).Channel())
			o.next(o.consume(channel, nil))
		},
		observe: func(o *object) bool { return o.arrives(5*time.Second, o.queue(), "unacknowledged") }}

	// Three nodes cannot have more replicas than the default, so this probe asks for the stream's replication factor.
	wantsFiveReplicas = quickly(func(o *object) bool { return o.describe().Copies == 5 })

	hasReplicaOnFirstNode = slowly(func(o *object) bool {
		written := o.writeMarker()
		o.await("two replicas", func() bool { return written.flushedReplicas() >= 2 })
		return written.found[1]
	})

	usesAlternateExchange = quickly(func(o *object) bool {
		sink := o.bindSink("amq.direct")
		check(o.publish(o.channel(), o.name, "to-"+o.name, "unroutable"))
		return o.arrives(time.Second, sink, "unroutable")
	})

	federates = slowly(func(o *object) bool {
		source, body := o.newChannel(upstream), unique()
		var exchange, key, queue string
		if o.table.kind == nil {
			exchange, key, queue = o.name, "to-"+o.name, o.bindSink(o.name)
			check(source.ExchangeDeclare(exchange, "direct", true, false, false, false, nil))
		} else {
			key, queue = o.queue(), o.queue()
			_, _ = o.newChannel(upstream).QueueDeclare(queue, true, false, false, false, nil) // a link may have used other arguments
		}
		deliveries := must(o.channel().Consume(queue, "", true, false, false, false, nil))
		return o.happens(8*time.Second, func() bool {
			check(o.publish(source, exchange, key, body))
			select {
			case delivery := <-deliveries:
				return string(delivery.Body) == body
			default:
				return false
			}
		})
	})
)

// spreadsNewQueues detects that new queues do not all start on their client's node. Existing queues never move.
func spreadsNewQueues(t target) probe {
	return slowly(func(o *object) bool {
		for range 4 {
			queue := o.sibling()
			t.declare(queue)
			queue.write("waits for a leader")
			leader := queue.describe().Leader
			if leader != clientNode && leader != 0 {
				return true
			}
		}
		return false
	})
}

// failsWith reports whether err is the given refusal. Any other error ends the attempt.
func failsWith(err, refusal error) bool {
	if errors.Is(err, refusal) {
		return true
	}
	check(err)
	return false
}

// bindSink returns a temporary queue that is bound to an exchange with the key to-$name.
func (o *object) bindSink(exchange string) string {
	sink := must(o.channel().QueueDeclare("", false, false, true, false, nil)).Name
	check(o.channel().QueueBind(sink, "to-"+o.name, exchange, false, nil))
	return sink
}

// rejectOne publishes a message, receives and rejects it, and returns its body.
func (o *object) rejectOne(requeue bool) string {
	o.drain(o.queue())
	o.write(unique())
	delivery, found, err := o.channel().Get(o.queue(), false)
	check(err)
	if !found {
		check(errors.New("the queue does not have the confirmed message"))
	}
	check(delivery.Reject(requeue))
	return string(delivery.Body)
}

func (o *object) arrives(window time.Duration, queue, body string) bool {
	return o.happens(window, func() bool { return slices.Contains(o.drain(queue), body) })
}
