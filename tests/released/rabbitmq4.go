package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// rabbitMQ4Features are the formats of cluster version 8, and the upgrade to it.
var rabbitMQ4Features = []feature{
	{"amqp10-message", forVersions(8, 0, fillAMQP10), checkAMQP10},
	{"stream-deduplication", forVersions(8, 0, fillDeduplicated), checkDeduplicated},
	{"quorum-priorities", forVersions(8, 0, fillPriorities("quorum-priorities")),
		holds("quorum-priorities", []string{"200 3", "9 1", "9 5", "0 2", "1 0", "1 4"})},
	{"quorum-returns", forVersions(8, 0, fillReturns), checkReturns},
	{"quorum-backlog", forVersions(1, 7, fillPriorities("quorum-backlog")), checkBacklogAfterRaise},
}

// errOtherVersion is returned by the fill of a feature that the cluster's version does not have.
var errOtherVersion = errors.New("the feature belongs to another cluster version")

// forVersions restricts a fill to the cluster versions from first to last. A last of 0 means no limit.
func forVersions(first, last int, fill func(*cluster) error) func(*cluster) error {
	return func(c *cluster) error {
		var info struct{ Version int }
		if err := c.getJSON("trine/v1/cluster", &info); err != nil {
			return err
		}
		if info.Version < first || last != 0 && info.Version > last {
			return errOtherVersion
		}
		return fill(c)
	}
}

func (c *cluster) getJSON(path string, to any) error {
	b, err := c.api("GET", path, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, to)
}

func (c *cluster) declareQuorum(name string) error {
	return c.with(func(ch *amqp.Channel) error { return queue(ch, name, amqp.Table{"x-queue-type": "quorum"}) })
}

// withPriorities returns messages whose bodies consist of their priority and their index. The client omits a
// priority of 0, so the queue's default applies.
func withPriorities(priorities ...uint8) (all []amqp.Publishing) {
	for i, p := range priorities {
		all = append(all, amqp.Publishing{Priority: p, Body: fmt.Append(nil, p, i)})
	}
	return all
}

func fillPriorities(name string) func(*cluster) error {
	return func(c *cluster) error {
		return errors.Join(c.declareQuorum(name), c.with(func(ch *amqp.Channel) error {
			return publish(ch, "", name, withPriorities(1, 9, 0, 200, 1, 9)...)
		}))
	}
}

// checkBacklogAfterRaise expects the stored messages in their order of arrival, between new ones of a higher and a
// lower priority than the default.
func checkBacklogAfterRaise(c *cluster) error {
	if err := within(time.Minute, func() error {
		return c.shows("trine/v1/object?protocol=amqp&vhost=%2F&name=quorum-backlog", `"strict_priorities":true`)
	}); err != nil {
		return err
	}
	// A declaration makes a node catch up with the metadata. Any of them may be the queue's leader.
	for n := 1; n <= c.n; n++ {
		declare := func(ch *amqp.Channel) error { return queue(ch, fmt.Sprint("quorum-backlog.sync-", n), nil) }
		if err := (&cluster{n: n}).with(declare); err != nil { // with connects to the last node
			return err
		}
	}
	return errors.Join(
		c.with(func(ch *amqp.Channel) error { return publish(ch, "", "quorum-backlog", withPriorities(3, 5)...) }),
		holds("quorum-backlog", []string{"5 1", "1 0", "9 1", "0 2", "200 3", "1 4", "9 5", "3 0"})(c))
}

// withLinks opens an AMQP 1.0 sender and a receiver without credit for a queue.
func (c *cluster) withLinks(name string, do func(context.Context, *amqp10.Sender, *amqp10.Receiver) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second)
	defer cancel()
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+c.host(c.n), nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	sender, err := session.NewSender(ctx, "/queues/"+name, nil)
	if err != nil {
		return err
	}
	receiver, err := session.NewReceiver(ctx, "/queues/"+name, &amqp10.ReceiverOptions{Credit: -1})
	if err != nil {
		return err
	}
	return errors.Join(do(ctx, sender, receiver), receiver.Close(ctx))
}

func receiveOne(ctx context.Context, r *amqp10.Receiver) (*amqp10.Message, error) {
	if err := r.IssueCredit(1); err != nil {
		return nil, err
	}
	return r.Receive(ctx, nil)
}

// amqp10Messages have a data section and a value as their bodies, which are stored differently.
func amqp10Messages() []*amqp10.Message {
	header := &amqp10.MessageHeader{Durable: true, Priority: 4}
	return []*amqp10.Message{
		{Header: header, Data: [][]byte{[]byte("data")}, Annotations: amqp10.Annotations{"x-note": "kept"},
			Properties:            &amqp10.MessageProperties{MessageID: uint64(7), Subject: new("subject")},
			ApplicationProperties: object{"small": int8(-1), "text": "häder"}, Footer: amqp10.Annotations{"x-sum": int64(3)}},
		{Header: header, Value: []any{"a", int32(1)}, Annotations: amqp10.Annotations{"x-note": "kept"}},
	}
}

func fillAMQP10(c *cluster) error {
	return errors.Join(c.declareQuorum("amqp10"),
		c.withLinks("amqp10", func(ctx context.Context, s *amqp10.Sender, _ *amqp10.Receiver) (err error) {
			for _, m := range amqp10Messages() {
				err = errors.Join(err, s.Send(ctx, m, nil))
			}
			return err
		}))
}

func checkAMQP10(c *cluster) error {
	content := func(m *amqp10.Message) []any {
		return []any{m.Header.Durable, m.Annotations["x-note"], m.Properties, m.ApplicationProperties, m.Data, m.Value, m.Footer}
	}
	return c.withLinks("amqp10", func(ctx context.Context, _ *amqp10.Sender, r *amqp10.Receiver) error {
		for _, want := range amqp10Messages() {
			got, err := receiveOne(ctx, r)
			if err != nil {
				return err
			}
			if !reflect.DeepEqual(content(got), content(want)) {
				return fmt.Errorf("got %v, want %v", content(got), content(want))
			}
		}
		return nil
	})
}

// fillReturns fails the deliveries of two messages with annotations. One is delayed for a century, and the other
// until shortly after the archive was created.
func fillReturns(c *cluster) error {
	return errors.Join(c.declareQuorum("returns"),
		c.withLinks("returns", func(ctx context.Context, s *amqp10.Sender, r *amqp10.Receiver) error {
			for _, due := range []time.Time{time.Now().AddDate(100, 0, 0), time.Now().Add(40 * time.Second)} {
				if err := s.Send(ctx, amqp10.NewMessage([]byte("returned")), nil); err != nil {
					return err
				}
				m, err := receiveOne(ctx, r)
				if err != nil {
					return err
				}
				err = r.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true,
					Annotations: amqp10.Annotations{"x-opt-reason": "busy", "x-opt-delivery-time": due}})
				if err != nil {
					return err
				}
			}
			return nil
		}))
}

func checkReturns(c *cluster) error {
	err := c.withLinks("returns", func(ctx context.Context, _ *amqp10.Sender, r *amqp10.Receiver) error {
		m, err := receiveOne(ctx, r)
		if err != nil {
			return err
		}
		if m.Header.DeliveryCount != 1 || m.Annotations["x-opt-reason"] != "busy" || m.Annotations["x-acquired-count"] != int64(1) {
			return fmt.Errorf("got %+v with the annotations %v", m.Header, m.Annotations)
		}
		return r.AcceptMessage(ctx, m)
	})
	return errors.Join(err, c.shows("queues/%2F/returns", `"messages_delayed":1,`))
}

func (c *cluster) withStreams(do func(*stream.Environment) error) error {
	var env *stream.Environment
	if err := within(30*time.Second, func() (err error) {
		env, err = stream.NewEnvironment(stream.NewEnvironmentOptions().SetHost(c.host(c.n)).SetRPCTimeout(30 * time.Second))
		return err
	}); err != nil {
		return err
	}
	defer env.Close()
	return do(env)
}

// publishDeduplicated publishes the lines with the publishing IDs from 0 to n-1, and waits for their confirmations.
func publishDeduplicated(env *stream.Environment, n int) error {
	producer, err := env.NewProducer("deduplicated", stream.NewProducerOptions().SetProducerName("writer"))
	if err != nil {
		return err
	}
	defer producer.Close()
	confirmations := producer.NotifyPublishConfirmation()
	for id, line := range lines("deduplicated", n) {
		m := streamamqp.NewMessage([]byte(line))
		if m.SetPublishingId(int64(id)); producer.Send(m) != nil {
			return fmt.Errorf("failed to send message %d", id)
		}
	}
	for n > 0 {
		statuses, open := <-confirmations // the client reports a timeout as a failure
		if !open {
			return fmt.Errorf("the producer was closed with %d unconfirmed messages", n)
		}
		for _, status := range statuses {
			if n--; !status.IsConfirmed() {
				return fmt.Errorf("message %d: %w", status.GetPublishingId(), status.GetError())
			}
		}
	}
	return nil
}

func wantStoredOffset(env *stream.Environment) error {
	return within(20*time.Second, func() error {
		if offset, err := env.QueryOffset("reader", "deduplicated"); err != nil || offset != 12 {
			return fmt.Errorf("stored offset %d, want 12: %v", offset, err)
		}
		return nil
	})
}

func fillDeduplicated(c *cluster) error {
	return c.withStreams(func(env *stream.Environment) error {
		return steps(
			func() error { return env.DeclareStream("deduplicated", nil) },
			func() error { return publishDeduplicated(env, 20) },
			func() error { return env.StoreOffset("reader", "deduplicated", 12) },
			func() error { return wantStoredOffset(env) })
	})
}

func checkDeduplicated(c *cluster) error {
	return c.withStreams(func(env *stream.Environment) error {
		return steps(
			func() error { return wantStoredOffset(env) },
			func() error { return within(20*time.Second, func() error { return publishDeduplicated(env, 25) }) },
			func() error { return c.streamed("deduplicated", lines("deduplicated", 25)) })
	})
}
