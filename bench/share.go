package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	shareMembers = 10
	shareWaiting = 20_000 // records that were written and not settled, at most
)

// kafkaShare is a producer and a share group of ten. A record is done when its member has accepted it, and asks for more.
func kafkaShare(setup context.Context, c *cluster) (*load, error) {
	cl, topic, err := kafkaTopic(setup, c, fullBatch())
	if err != nil {
		return nil, err
	}
	q, r := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, topic
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}}
	q.Resources = append(q.Resources, r)
	if a, err := q.RequestWith(setup, cl); err != nil || a.Resources[0].ErrorCode != 0 {
		return nil, fmt.Errorf("set the share group to start at the earliest offset: %w, %v", err, a)
	}
	l, ctx := newLoad(context.WithoutCancel(setup))
	var members []*kgo.Client
	l.close = func() {
		cl.Close()
		for _, m := range members {
			m.Close()
		}
	}
	var written atomic.Int64
	l.wait.Go(func() { // ends with l.end
		body := make([]byte, kafkaBytes)
		for ctx.Err() == nil {
			if written.Load()-l.done.Load() > shareWaiting {
				time.Sleep(time.Millisecond)
				continue
			}
			written.Add(1)
			cl.Produce(ctx, &kgo.Record{Value: body}, func(_ *kgo.Record, err error) {
				if err != nil && ctx.Err() == nil {
					l.fail(err)
				}
			})
		}
	})
	for range shareMembers {
		m, err := kgo.NewClient(kgo.SeedBrokers(c.kafka...), kgo.ShareGroup(topic), kgo.ConsumeTopics(topic))
		if err != nil {
			return nil, err
		}
		members = append(members, m)
		l.wait.Go(func() { // ends with l.end
			last := 0
			for ctx.Err() == nil {
				fs := m.PollFetches(ctx) // accepts what it gave before
				if err := fs.Err(); err != nil && ctx.Err() == nil {
					l.fail(err)
					return
				}
				l.done.Add(int64(last))
				last = fs.NumRecords()
			}
		})
	}
	return l, nil
}
