package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// channel opens a connection of its own.
func (c *cluster) channel(user, vhost string) (*amqp.Channel, func(), error) {
	con, err := amqp.DialConfig("amqp://"+user+"@"+c.host(c.n)+":5672/", amqp.Config{Vhost: vhost, Heartbeat: 10 * time.Second})
	if err != nil {
		return nil, nil, err
	}
	ch, err := con.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		con.Close()
		return nil, nil, err
	}
	return ch, func() { con.Close() }, nil
}

// with does something on a channel.
func (c *cluster) with(do func(ch *amqp.Channel) error) error {
	ch, end, err := c.channel("guest:guest", "/")
	if err != nil {
		return err
	}
	defer end()
	return do(ch)
}

// queue declares a durable queue.
func queue(ch *amqp.Channel, name string, args amqp.Table) error {
	_, err := ch.QueueDeclare(name, true, false, false, false, args)
	return err
}

// publish returns when all is confirmed.
func publish(ch *amqp.Channel, exchange, key string, all ...amqp.Publishing) error {
	var wait []*amqp.DeferredConfirmation
	for _, m := range all {
		m.DeliveryMode = amqp.Persistent
		d, err := ch.PublishWithDeferredConfirm(exchange, key, exchange == "", false, m)
		if err != nil {
			return err
		}
		wait = append(wait, d)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for _, d := range wait {
		if ok, err := d.WaitContext(ctx); err != nil || !ok {
			return fmt.Errorf("not confirmed: %v %w", ok, err)
		}
	}
	return nil
}

func texts(all []string) (ms []amqp.Publishing) {
	for _, s := range all {
		ms = append(ms, amqp.Publishing{Body: []byte(s)})
	}
	return ms
}

// take consumes all that a queue has ready.
func take(ch *amqp.Channel, name string) (all []amqp.Delivery, err error) {
	in, err := ch.Consume(name, name, true, false, false, false, nil)
	if err != nil {
		return nil, err
	}
	for {
		select {
		case d, ok := <-in:
			if !ok {
				return all, fmt.Errorf("%s: its consumer was ended after %d", name, len(all))
			}
			all = append(all, d)
		case <-time.After(400 * time.Millisecond):
			q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
			if err == nil && q.Messages > 0 {
				continue
			}
			if err = errors.Join(err, ch.Cancel(name, false)); err != nil {
				return all, err
			}
			for d := range in { // deliveries that were in flight when the queue reported no ready messages
				all = append(all, d)
			}
			return all, nil
		}
	}
}

func bodies(ms []amqp.Delivery) (all []string) {
	for _, m := range ms {
		all = append(all, string(m.Body))
	}
	return all
}

// holds looks whether a queue has just these messages, in this order.
func holds(name string, want []string) func(*cluster) error {
	return func(c *cluster) error {
		return c.with(func(ch *amqp.Channel) error {
			got, err := take(ch, name)
			if err != nil {
				return err
			}
			return same(bodies(got), want)
		})
	}
}

// api asks RabbitMQ's HTTP API.
func (c *cluster) api(method, path string, body any) ([]byte, error) {
	return apiOf(1, method, path, body)
}

func apiOf(node int, method, path string, body any) ([]byte, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequest(method, "http://"+host(node)+":15672/api/"+path, bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer a.Body.Close()
	got, err := io.ReadAll(a.Body)
	if err == nil && a.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s %s", method, path, a.Status, got)
	}
	return got, err
}
