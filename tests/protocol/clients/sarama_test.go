package clients

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// saramaCopier copies messages in transactions, as doc.go says.
type saramaCopier struct {
	producer     sarama.AsyncProducer
	target, by   string
	mu           sync.Mutex // one transaction at a time
	copied, want int
	tries        int
	done         context.CancelFunc
	failed       error
}

func saramaCopy(addresses, source, target, by string, n int) error {
	cfg := sarama.NewConfig()
	cfg.Version = sarama.V3_6_0_0
	cfg.Producer.Idempotent, cfg.Producer.RequiredAcks, cfg.Net.MaxOpenRequests = true, sarama.WaitForAll, 1
	cfg.Producer.Transaction.ID, cfg.Producer.Partitioner = by, sarama.NewManualPartitioner
	cfg.Producer.Return.Errors = false
	cfg.Consumer.IsolationLevel, cfg.Consumer.Offsets.Initial = sarama.ReadCommitted, sarama.OffsetOldest
	cfg.Consumer.Offsets.AutoCommit.Enable = false
	all := strings.Split(addresses, ",")
	p, err := sarama.NewAsyncProducer(all, cfg)
	if err != nil {
		return err
	}
	defer p.Close()
	g, err := sarama.NewConsumerGroup(all, by, cfg)
	if err != nil {
		return err
	}
	defer g.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c := &saramaCopier{producer: p, target: target, by: by, want: n, done: cancel}
	for ctx.Err() == nil {
		if err := g.Consume(ctx, []string{source}, c); err != nil {
			return err
		}
	}
	if c.copied < n && c.failed == nil {
		return fmt.Errorf("only %d of %d in a minute", c.copied, n)
	}
	return c.failed
}

func (c *saramaCopier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (c *saramaCopier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *saramaCopier) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		var part []*sarama.ConsumerMessage
		pause := time.After(100 * time.Millisecond)
	gather:
		for len(part) < 100 {
			select {
			case m, more := <-claim.Messages():
				if !more {
					return nil
				}
				part = append(part, m)
			case <-pause:
				break gather
			case <-s.Context().Done():
				return nil
			}
		}
		if len(part) == 0 {
			continue
		}
		if err := c.copy(part); err != nil {
			c.failed = err
			c.done()
			return err
		}
	}
}

func (c *saramaCopier) copy(part []*sarama.ConsumerMessage) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		if err := c.producer.BeginTxn(); err != nil {
			return err
		}
		for _, m := range part {
			c.producer.Input() <- &sarama.ProducerMessage{Topic: c.target, Key: sarama.ByteEncoder(m.Key),
				Value: sarama.ByteEncoder(m.Value), Partition: m.Partition}
		}
		if c.tries++; c.tries%3 == 0 { // as if something went wrong: it is done once more
			if err := c.producer.AbortTxn(); err != nil {
				return err
			}
			continue
		}
		if err := c.producer.AddMessageToTxn(part[len(part)-1], c.by, nil); err != nil {
			return err
		}
		if err := c.producer.CommitTxn(); err != nil {
			return err
		}
		if c.copied += len(part); c.copied >= c.want {
			c.done()
		}
		return nil
	}
}
