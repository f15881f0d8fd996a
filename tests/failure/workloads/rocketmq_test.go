//go:build full

package workloads

import (
	"context"
	"strconv"
	"time"

	"trine/internal/rocketclient"
)

// rocketDriver uses a topic with one queue on node 1. Each consumer has its own group.
type rocketDriver struct{ *flow }

func (d rocketDriver) broker() string { return d.run.servers.Address(1, "broker") }

func (d rocketDriver) create(ctx context.Context) error {
	_, err := rocketclient.Call(ctx, d.broker(), rocketclient.CreateTopic, rocketclient.TopicFields(d.name, 1), "")
	return err
}

func (d rocketDriver) connect(ctx context.Context, _ int) (sender, error) {
	conn, err := rocketclient.Dial(ctx, d.broker(), min(d.batch, concurrentSendsMax))
	return func(ids []int) error {
		return sendConcurrently(ids, func(thread, id int) error {
			if _, stored := d.stored.Load(id); stored { // a real producer repeats only the messages that have failed
				return nil
			}
			fields := rocketclient.SendFields(d.name, d.name, 0)
			if d.feature == delayed {
				fields["properties"] += "DELAY\x011\x02"
			}
			_, err := conn.Callers[thread].Call(rocketclient.SendMessage, fields, d.body(id))
			if err == nil {
				d.stored.Store(id, true)
			}
			return err
		})
	}, err
}

func (d rocketDriver) consume(ctx context.Context, consumer int) error {
	conn, err := rocketclient.Dial(ctx, d.broker(), 1)
	for offset := int64(0); err == nil && !d.hasAll(consumer); {
		fields := rocketclient.PullFields(d.consumerName(consumer), d.name, 0, offset, 20*time.Second)
		fields["maxMsgNums"] = strconv.Itoa(d.prefetch)
		response, pullErr := conn.Callers[0].Call(rocketclient.PullMessage, fields, nil)
		if pullErr != nil && response.Code != rocketclient.PullNotFound && response.Code != rocketclient.PullRetryImmediately {
			return pullErr
		}
		offset = response.Int("nextBeginOffset")
		err = rocketclient.EachMessage(response.Body, func(body []byte, _ int64) { d.receive(consumer, body) })
		d.throttle(ctx, consumer, len(response.Body))
	}
	return err
}

func (d rocketDriver) release(ctx context.Context) error {
	const deleteTopic = 215
	_, err := rocketclient.Call(ctx, d.broker(), deleteTopic, rocketclient.Fields{"topic": d.name}, "")
	return err
}
