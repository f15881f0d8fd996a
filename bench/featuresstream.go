package main

import (
	"context"
	"fmt"
	"strconv"

	streamamqp "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/message"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// streamFilter reads a stream with a filter that selects one of the filter values. All messages count, including those
// that the broker skips.
func streamFilter(ctx context.Context, f *featureRun) (round, error) {
	const batches, messages = 1000, 1000 * streamBatch
	l := &load{close: func() {}}
	s, err := newStreamClient(f.cluster, l)
	f.cleanup(l.close)
	if err != nil {
		return nil, err
	}
	f.cleanup(func() { s.env.DeleteStream(s.name) })
	// The last batch has the value 0, so a round reads the whole stream.
	if err := s.publishFiltered(ctx, batches, func(batch int) byte { return byte((batch + 1) % f.size) }); err != nil {
		return nil, err
	}
	return func(ctx context.Context) (int, error) {
		received, matched, finished := 0, 0, make(chan int, 1)
		filter := stream.NewConsumerFilter([]string{"0"}, false, func(m *streamamqp.Message) bool {
			if received++; m.GetData()[0] == 0 {
				if matched++; matched == messages/f.size {
					finished <- received
				}
			}
			return false
		})
		consumer, err := s.env.NewConsumer(s.name, func(stream.ConsumerContext, *streamamqp.Message) {},
			stream.NewConsumerOptions().SetOffset(stream.OffsetSpecification{}.First()).SetFilter(filter))
		if err != nil {
			return 0, err
		}
		defer consumer.Close()
		select {
		case n := <-finished:
			if n > messages/2 { // a broker may send some that do not match
				return 0, fmt.Errorf("the broker sent %d of %d messages, although only %d match the filter", n, messages, messages/f.size)
			}
			return messages, nil
		case <-ctx.Done():
			return 0, fmt.Errorf("not all messages that match the filter arrived: %w", ctx.Err())
		}
	}, nil
}

// publishFiltered sends batches whose messages all have the same filter value, which is also their first byte. It
// waits for the confirms of each batch, because a broker filters only among batches that it has stored separately.
func (s *streamClient) publishFiltered(ctx context.Context, batches int, value func(batch int) byte) error {
	filter := stream.NewProducerFilter(func(m message.StreamMessage) string { return strconv.Itoa(int(m.GetData()[0][0])) })
	producer, err := s.env.NewProducer(s.name, stream.NewProducerOptions().SetFilter(filter))
	if err != nil {
		return err
	}
	defer producer.Close()
	confirms, body, batch := producer.NotifyPublishConfirmation(), make([]byte, featureBytes), make([]message.StreamMessage, streamBatch)
	for n := range batches {
		body[0] = value(n)
		for i := range batch {
			batch[i] = streamamqp.NewMessage(body)
		}
		if err := producer.BatchSend(batch); err != nil {
			return err
		}
		for pending := streamBatch; pending > 0; {
			select {
			case statuses, open := <-confirms:
				if pending -= len(statuses); !open || !statuses[0].IsConfirmed() {
					return fmt.Errorf("batch %d was not confirmed", n)
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}
