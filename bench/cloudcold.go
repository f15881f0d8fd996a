package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	coldPartitions = 1000
	coldBytes      = 4 << 10
	startLimit     = 10 * time.Minute
)

// fillWideTopic writes -data to a new topic on the unlimited volume, and returns the number of its records.
func (r *cloudRun) fillWideTopic(ctx context.Context) (t *cloudTopic, records int, err error) {
	if t, err = r.newTopic(ctx, coldPartitions, 1); err != nil {
		return nil, 0, err
	}
	f, count := t.flow(ctx, coldBytes, 0), max(int(r.options.data*1e9/coldBytes), 1)
	f.window = wideWindowBytes / coldBytes
	return t, coldPartitions + count, f.fill(ctx, count)
}

// startAfterCrash kills a node that has stored much data, and starts it without its page cache. It measures the time until
// the node is ready, and until all partitions are available.
func startAfterCrash(ctx context.Context, r *cloudRun) error {
	t, records, err := r.fillWideTopic(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(pause(ctx, r.options.crashAfter), r.killNode(ctx, 1), r.rig.Evict(), r.applyLimits()); err != nil {
		return err
	}
	recordCPU := r.watchCPU()
	began, before := time.Now(), r.rig.Usage()
	err = r.startNode(ctx, 1)
	if err == nil && r.trine {
		err = r.nodes.WaitReady(ctx, startLimit)
	}
	if err != nil {
		return err
	}
	r.figures[figureReady] = time.Since(began).Seconds()
	stored, err := r.countRecords(ctx, t)
	if err != nil {
		return err
	}
	r.figures[figureAvailable] = time.Since(began).Seconds()
	r.figures[figureStartRead] = r.rig.Usage().Since(before).BytesRead / mebibyte
	recordCPU(r.figures)
	if r.figures[figureLost] = float64(max(records-stored, 0)); stored < records {
		return fmt.Errorf("%d of %d acknowledged records are missing", records-stored, records)
	}
	return nil
}

// countRecords waits until all partitions of a topic report their end offsets, and returns the sum.
func (r *cloudRun) countRecords(ctx context.Context, t *cloudTopic) (records int, err error) {
	client, err := r.newKafkaClient(kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		return 0, err
	}
	var failure error
	err = waitFor(ctx, startLimit, 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, t.name)
		records, failure = 0, errors.Join(err, ends.Error())
		ends.Each(func(end kadm.ListedOffset) { records += int(end.Offset) })
		return failure == nil && len(ends[t.name]) == t.partitions, nil
	})
	if err != nil {
		return 0, fmt.Errorf("list end offsets: %w", errors.Join(err, failure))
	}
	return records, nil
}

// replayCold consumes a topic that is not in the page cache, for the span or to its end.
func replayCold(ctx context.Context, r *cloudRun) error {
	t, records, err := r.fillWideTopic(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(r.finishWrites(ctx, true), r.rig.Evict(), r.applyLimits()); err != nil {
		return err
	}
	profiled := r.profiles(r.o.span)
	defer profiled()
	recordCPU := r.watchCPU()
	began, before := time.Now(), r.rig.Usage()
	consumer, err := r.newKafkaClient(kgo.ConsumeTopics(t.name))
	if err != nil {
		return err
	}
	// A response has up to 50 MiB, so the period ends with one instead of at a fixed time.
	poll, cancel := context.WithTimeout(ctx, r.o.span+drainTimeout)
	defer cancel()
	var consumed, bytes int
	for consumed < records && time.Since(began) < r.o.span {
		fetches := consumer.PollFetches(poll)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("consume record %d of %d: %w", consumed+1, records, err)
		}
		fetches.EachRecord(func(record *kgo.Record) { consumed, bytes = consumed+1, bytes+len(record.Value) })
	}
	took, usage := time.Since(began), r.rig.Usage().Since(before)
	recordCPU(r.figures)
	r.figures.setRates(float64(bytes)/coldBytes, coldBytes, usage, took)
	r.figures.setCosts(float64(bytes)/coldBytes, coldBytes, usage)
	return nil
}
