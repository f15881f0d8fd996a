package management

import (
	"context"
	"encoding/json"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/service/bulk"
	"trine/internal/util/uptime"
)

// getStepTime is the time after which a step gets no more messages. Each one costs a round trip to the queue's leader.
const getStepTime = time.Second

// getSubscription takes messages with basic.get, and removes them only when the client acknowledges them.
type getSubscription struct {
	conn              *amqp091.LocalConn
	queue             string
	max, taken, acked int
}

func (s *getSubscription) Close() {
	if s.acked < s.taken {
		ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
		defer cancel()
		s.conn.Release(ctx, s.queue)
	}
	s.conn.Close()
}

func (s *getSubscription) Client() socket.Client {
	client := s.conn.Client()
	client.Software = "trine queue get"
	return client
}

func (s *getSubscription) Step(ctx context.Context, step bulk.Step, b *bulk.Batch) (bulk.Delivered, error) {
	if step.Ack < 0 || step.Ack > s.taken-s.acked {
		return bulk.Delivered{}, core.Fail("acknowledge", core.Invalid, "cannot acknowledge %d of %d unacknowledged messages", step.Ack, s.taken-s.acked)
	}
	var err error
	if step.Ack > 0 {
		s.acked += step.Ack
		err = s.conn.AckThrough(ctx, s.queue, uint64(s.acked))
	}
	if err == nil && step.Receive {
		err = s.receive(ctx, b)
	}
	return bulk.Delivered{Max: s.max}, consumerError(err)
}

// receive adds the next messages to b. It lowers max when the queue has no more.
func (s *getSubscription) receive(ctx context.Context, b *bulk.Batch) error {
	for began := uptime.Now(); s.taken < s.max && !b.Full() && uptime.Since(began) < getStepTime; {
		m, err := s.conn.Get(ctx, s.queue, false)
		if err != nil {
			return err
		}
		if m == nil {
			s.max = s.taken
			break
		}
		s.taken++
		fields, err := json.Marshal(got(m, "auto", 0))
		if err != nil {
			return err
		}
		b.Add(&bulk.Message{Partition: -1, Offset: -1, Time: -1, Body: m.Body, Attributes: fields})
	}
	return nil
}
