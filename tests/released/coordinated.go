package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transact writes records in a transaction, and ends it; end is nil: it is left open.
func (c *cluster) transact(id string, all []*kgo.Record, end *kgo.TransactionEndTry) error {
	cl, err := c.kafka(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, all...).FirstErr()); err != nil || end == nil {
		return err
	}
	return cl.EndTransaction(ctx, *end)
}

// settled returns what a reader of committed records gets of a partition; n is how many there are.
func (c *cluster) settled(topic string, n int) (all []string, err error) {
	cl, err := c.kafka(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	defer cancel()
	for len(all) < n {
		fs := cl.PollFetches(ctx)
		if err := fs.Err0(); err != nil {
			return all, fmt.Errorf("after %d records: %w", len(all), err)
		}
		fs.EachRecord(func(r *kgo.Record) { all = append(all, shown(r)) })
	}
	return all, nil
}

// reading is how a member of a group reads, and how it says that it has.
type reading struct {
	options []kgo.Opt
	done    func(*kgo.Client, context.Context) error
}

// member reads n records of a topic as one of a group, and returns the offset of the first.
func (c *cluster) member(topic string, n int, how reading) (first int64, err error) {
	cl, err := c.kafka(append(how.options, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	first = -1
	for got := 0; got < n; {
		fs := cl.PollRecords(ctx, n-got)
		if err := fs.Err0(); err != nil {
			return first, fmt.Errorf("after %d records: %w", got, err)
		}
		for _, r := range fs.Records() {
			if first < 0 {
				first = r.Offset
			}
			got++
			r.Ack(kgo.AckAccept)
		}
	}
	return first, how.done(cl, ctx)
}

// sharing reads in a share group, exactly n records at a time.
func sharing(group string, n int32) reading {
	return reading{[]kgo.Opt{kgo.ShareGroup(group), kgo.ShareMaxRecords(n), kgo.ShareMaxRecordsStrict()},
		(*kgo.Client).FlushAcks}
}

// consuming reads in a group of the consumer protocol.
func consuming(group string) reading {
	return reading{[]kgo.Opt{kgo.ConsumerGroup(group), kgo.DisableAutoCommit(), kgo.ServerSideBalancer()},
		(*kgo.Client).CommitUncommittedOffsets}
}

// fromTheStart has a share group begin with the first record.
func (c *cluster) fromTheStart(group string) error {
	cl, err := c.kafka()
	if err != nil {
		return err
	}
	defer cl.Close()
	q, r := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: word("earliest")}}
	q.Resources = append(q.Resources, r)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	a, err := q.RequestWith(ctx, cl)
	if err == nil && a.Resources[0].ErrorCode != 0 {
		err = fmt.Errorf("code %d", a.Resources[0].ErrorCode)
	}
	return err
}

// coordinatedFeatures are what Kafka's coordinators store: transactions, and groups of the newer protocols.
var coordinatedFeatures = []feature{
	{"kafka-transactions", func(c *cluster) error {
		commit, abort := kgo.TryCommit, kgo.TryAbort
		return errors.Join(c.topic("settled", 1, nil),
			c.transact("writer", records("settled", 0, 0, 10), &commit),
			c.transact("writer", records("settled", 0, 10, 10), &abort),
			c.transact("writer", records("settled", 0, 20, 10), &commit),
			c.transact("left open", records("settled", 0, 30, 10), nil))
	}, func(c *cluster) error {
		// What was left open has had its time, and is rolled back. Its id, and the other, go on.
		commit := kgo.TryCommit
		if err := errors.Join(c.transact("left open", records("settled", 0, 40, 10), &commit),
			c.transact("writer", records("settled", 0, 50, 10), &commit)); err != nil {
			return err
		}
		got, err := c.settled("settled", 40)
		if err != nil {
			return err
		}
		var want []string
		for _, from := range []int{0, 20, 40, 50} {
			for _, r := range records("settled", 0, from, 10) {
				want = append(want, shown(r))
			}
		}
		return same(got, want)
	}},
	{"kafka-consumer-protocol", func(c *cluster) error {
		if err := errors.Join(c.topic("balanced", 1, nil), c.produce(kgo.NoCompression(), records("balanced", 0, 0, 50))); err != nil {
			return err
		}
		_, err := c.member("balanced", 20, consuming("balancers"))
		return err
	}, func(c *cluster) error {
		first, err := c.member("balanced", 10, consuming("balancers"))
		if err != nil || first != 20 {
			return fmt.Errorf("it goes on at %d: %w", first, err)
		}
		return within(30*time.Second, func() error { // no broker lists a group while its coordinator moves
			return c.admin(func(ctx context.Context, a *kadm.Client) error {
				all, err := a.ListGroupsByType(ctx, []string{"consumer"})
				if _, has := all["balancers"]; err == nil && !has {
					return errors.New("it is not listed as a group of the consumer protocol")
				}
				return err
			})
		})
	}},
	{"kafka-share-group", func(c *cluster) error {
		if err := errors.Join(c.topic("settled-by-many", 1, nil), c.fromTheStart("workers"),
			c.produce(kgo.NoCompression(), records("settled-by-many", 0, 0, 50))); err != nil {
			return err
		}
		_, err := c.member("settled-by-many", 20, sharing("workers", 20))
		return err
	}, func(c *cluster) error {
		first, err := c.member("settled-by-many", 10, sharing("workers", 10))
		if err != nil || first != 20 {
			return fmt.Errorf("it goes on at %d: %w", first, err)
		}
		return nil
	}},
}
