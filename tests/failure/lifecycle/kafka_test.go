//go:build full

package lifecycle

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	partitions = 2
	topicPath  = "trine/v1/topics?name=%s"
)

var (
	kafkaGroup = row{name: "kafka", create: createKafkaTopic, produce: produceKafka, consume: consumeKafka,
		objects: []string{topicPath}, log: true}
	kafkaTransactions = row{name: "kafka-transactions", create: createKafkaTopic, produce: produceKafkaTransactions, consume: consumeKafka,
		objects: []string{topicPath}, log: true}
)

func createKafkaTopic(s *session) error {
	return s.post("topics", object{"name": s.name, "partitions": partitions})
}

func (s *session) withKafka(use func(*kgo.Client) error, options ...kgo.Opt) error {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.address("kafka")), kgo.WithContext(s), kgo.DisableClientMetrics(),
		kgo.DefaultProduceTopic(s.name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(fastPace), kgo.RetryBackoffFn(func(int) time.Duration { return fastPace }))...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = use(client)
	s.end(err) // or Close would wait for the broker
	return err
}

// write sends a record. ProduceSync could wait forever, because an idempotent producer does not give up a batch.
func (s *session) write(client *kgo.Client, partition int32, body []byte) error {
	result := make(chan error, 1)
	client.Produce(s, &kgo.Record{Partition: partition, Value: body}, func(_ *kgo.Record, err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-s.Done():
		return context.Cause(s)
	}
}

func produceKafka(s *session) error {
	return s.withKafka(func(client *kgo.Client) error {
		return s.produce(func() (err error) {
			for partition := int32(0); partition < partitions && err == nil; partition++ {
				err = s.send(func(body []byte) error { return s.write(client, partition, body) })
			}
			return err
		})
	})
}

func produceKafkaTransactions(s *session) error {
	return s.withKafka(func(client *kgo.Client) error {
		transaction := func(partition int32, end kgo.TransactionEndTry) func([]byte) error {
			return func(body []byte) error {
				if err := cmp.Or(client.BeginTransaction(), s.write(client, partition, body)); err != nil {
					return err
				}
				return client.EndTransaction(s, end)
			}
		}
		return s.produce(func() error {
			err := s.sendAborted(transaction(0, kgo.TryAbort))
			for partition := int32(0); partition < partitions && err == nil; partition++ {
				err = s.send(transaction(partition, kgo.TryCommit))
			}
			return err
		})
	}, kgo.TransactionalID(s.name))
}

// consumeKafka is a static member, so that its group does not wait for the previous session.
func consumeKafka(s *session) error {
	return s.withKafka(func(client *kgo.Client) error {
		for {
			fetches := client.PollFetches(s)
			fetches.EachRecord(func(r *kgo.Record) { s.receive(r.Value) })
			if err := cmp.Or(fetches.Err(), client.CommitUncommittedOffsets(s)); err != nil {
				return err
			}
		}
	}, kgo.ConsumerGroup(s.group()), kgo.InstanceID(s.name), kgo.ConsumeTopics(s.name), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}
