//go:build full

package clients

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestKafkaClientsCopyExactlyOnce has each client copy, in transactions, what the one before it committed. Each aborts
// every third transaction, so that whoever reads what does not count has too much.
func TestKafkaClientsCopyExactlyOnce(t *testing.T) {
	const n = 1000
	program := func(command []string) func(addresses, source, target, by string) error {
		return func(addresses, source, target, by string) error {
			_, err := outside("", append(command[:len(command):len(command)], "copy", addresses, source, target, by,
				strconv.Itoa(n))...)
			return err
		}
	}
	createTopic(t, "copies-0", "in-sync")
	if err := franzWrite(addresses("9092", 0), "copies-0", "franz-go", n); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		name string
		copy func(addresses, source, target, by string) error
	}{
		{"franz-go", func(addresses, source, target, by string) error { return franzCopy(addresses, source, target, by, n) }},
		{"java", program(javaCommand("KafkaClient.java"))},
		{"confluent", program(pythonCommand("confluent.py"))},
		{"kafka-python", program(pythonCommand("kafka_python.py"))},
		{"kafkajs", program([]string{"env", "CLIENT_MODULES=" + installed("node"), "node", filepath.Join("node", "kafkajs.mjs")})},
		{"sarama", func(addresses, source, target, by string) error { return saramaCopy(addresses, source, target, by, n) }},
	} {
		source, target := fmt.Sprint("copies-", i), fmt.Sprint("copies-", i+1)
		createTopic(t, target, [...]string{"majority", "in-sync"}[i%2])
		if !t.Run(c.name, func(t *testing.T) {
			if err := c.copy(addresses("9092", i), source, target, "copier-"+c.name); err != nil {
				t.Fatal(err)
			}
			all, err := franzReadCommitted(t, addresses("9092", i+1), target)
			for j := range all {
				all[j].offset = -1 // markers have some
			}
			if err == nil {
				err = check(all, n, map[string]string{target: "franz-go"})
			}
			if err != nil {
				t.Error(err)
			}
		}) {
			return
		}
	}
}

// franzReadCommitted reads all that counts in a topic.
func franzReadCommitted(t *testing.T, addresses, topic string) (all []message, err error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses, ",")...), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ends, err := kadm.NewClient(cl).ListCommittedOffsets(ctx, topic)
	if err != nil {
		return nil, err
	}
	left := map[int32]bool{}
	ends.Each(func(o kadm.ListedOffset) { left[o.Partition] = o.Offset > 0 })
	for left[0] || left[1] || left[2] {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			return nil, fmt.Errorf("after %d: %w", len(all), err)
		}
		f.EachRecord(func(r *kgo.Record) {
			if end, _ := ends.Lookup(topic, r.Partition); r.Offset+1 >= end.Offset {
				left[r.Partition] = false // the last marker
			}
			if !r.Attrs.IsControl() {
				all = append(all, message{r.Topic, fmt.Sprint(r.Partition), r.Offset, string(r.Key), string(r.Value)})
			}
		})
	}
	return all, nil
}

func franzCopy(addresses, source, target, by string, n int) error {
	s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(strings.Split(addresses, ",")...), kgo.ConsumerGroup(by),
		kgo.ConsumeTopics(source), kgo.TransactionalID(by), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for copied, tries := 0, 1; copied < n; tries++ {
		f := s.PollRecords(ctx, 100)
		if err := f.Err(); err != nil {
			return fmt.Errorf("after %d of %d: %w", copied, n, err)
		}
		if err := s.Begin(); err != nil {
			return err
		}
		f.EachRecord(func(r *kgo.Record) {
			s.Produce(ctx, &kgo.Record{Topic: target, Partition: r.Partition, Key: r.Key, Value: r.Value}, nil)
		})
		if err := s.Client().Flush(ctx); err != nil {
			return err
		}
		committed, err := s.End(ctx, kgo.TransactionEndTry(tries%3 != 0)) // the third: as if something went wrong
		if err != nil {
			return err
		}
		if committed {
			copied += f.NumRecords()
		}
	}
	return nil
}
