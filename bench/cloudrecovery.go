package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	recoveryPartitions = 12
	downtime           = 5 * time.Second
	// inSyncPeriod is how long all replicas must stay in sync. It covers stale metadata, and replicas that drop out again.
	inSyncPeriod = 3 * time.Second
	copyLimit    = 10 * time.Minute
)

func (r *cloudRun) killNode(ctx context.Context, node int) error {
	if r.trine {
		r.nodes[node-1 : node].Kill()
		return nil
	}
	_, err := r.script(ctx, "kill", strconv.Itoa(node))
	return err
}

// startNode starts a node again. For Kafka, it waits until the node serves, so that the JVM's start is not measured.
func (r *cloudRun) startNode(ctx context.Context, node int) error {
	if r.trine {
		if err := r.nodes[node-1].Start(); err != nil || r.o.profile == "" {
			return err
		}
		return waitFor(ctx, time.Minute, 5*time.Millisecond, func(context.Context) (bool, error) {
			return reach(trineHost(node-1)+":6060") == nil, nil // the profiler's listener
		})
	}
	_, err := r.script(ctx, "start", strconv.Itoa(node))
	return err
}

// laggingPartitions returns how many of a topic's partitions have fewer than three in-sync replicas.
func (t *cloudTopic) laggingPartitions(ctx context.Context, admin *kadm.Client) int {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	lagging := t.partitions
	topics, _ := admin.ListTopics(ctx, t.name) // without a response, no partition is known to be in sync
	for _, p := range topics[t.name].Partitions {
		if len(p.ISR) == 3 {
			lagging--
		}
	}
	return lagging
}

// waitInSync returns how long it took until all replicas were in sync, and then stayed so for a period. If they
// are not in sync within the limit, it returns the limit and the number of partitions that lag.
func (r *cloudRun) waitInSync(ctx context.Context, t *cloudTopic, limit, period time.Duration) (took time.Duration, lagging int, err error) {
	client, err := r.newKafkaClient()
	if err != nil {
		return 0, 0, err
	}
	began, inSync := time.Now(), false
	for admin := kadm.NewClient(client); ; {
		lagging = t.laggingPartitions(ctx, admin)
		if lagging == 0 && !inSync {
			took = time.Since(began)
		}
		inSync = lagging == 0
		if inSync && time.Since(began) >= took+period {
			return took, 0, nil
		}
		if !inSync && time.Since(began) >= limit {
			return limit, lagging, nil
		}
		if err := pause(ctx, 200*time.Millisecond); err != nil {
			return 0, 0, err
		}
	}
}

// rejoinUnderLoad measures how long a node that was killed takes to catch up while the load continues.
func rejoinUnderLoad(ctx context.Context, r *cloudRun) error {
	t, err := r.newTopic(ctx, recoveryPartitions, 3)
	if err != nil {
		return err
	}
	return r.measureDuring(ctx, loadPlan{main: t.flow(ctx, bulkBytes, r.bulkRate(80))}, func() error {
		end := time.Now().Add(r.o.span)
		if err := errors.Join(r.killNode(ctx, 3), pause(ctx, downtime), r.startNode(ctx, 3)); err != nil {
			return err
		}
		profiled := r.profiles(time.Until(end))
		defer profiled()
		took, lagging, err := r.waitInSync(ctx, t, r.options.catchUpLimit(), inSyncPeriod)
		r.figures[figureSeconds], r.figures[figureLagging] = took.Seconds(), float64(lagging)
		r.figures.setFinished(lagging == 0)
		return errors.Join(err, pause(ctx, time.Until(end)))
	})
}

// catchUpIdle measures how fast a node copies the records that it has missed.
func catchUpIdle(ctx context.Context, r *cloudRun) error {
	t, err := r.newTopic(ctx, recoveryPartitions, 3)
	if err != nil {
		return err
	}
	small, err := r.newSmallClient(ctx)
	if err != nil {
		return err
	}
	if err := r.killNode(ctx, 3); err != nil {
		return err
	}
	return r.measureCopy(ctx, t, small, func() error { return r.startNode(ctx, 3) })
}

// raiseReplicas measures how fast a partition with the default number of replicas gets two more.
func raiseReplicas(ctx context.Context, r *cloudRun) error {
	const defaultReplicas = -1
	t, err := r.newTopic(ctx, 1, defaultReplicas)
	if err != nil {
		return err
	}
	small, err := r.newSmallClient(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := make(chan error, 1)
	var command sync.WaitGroup
	err = r.measureCopy(ctx, t, small, func() error {
		command.Go(func() { // the command waits for the copies
			err := r.trineCommand(ctx, 1, "cluster", "replicas", "3", "--yes")
			if err != nil && ctx.Err() == nil {
				result <- err
				cancel()
			}
		})
		return nil
	})
	cancel()
	command.Wait()
	if len(result) > 0 {
		return <-result
	}
	return err
}

func (r *cloudRun) trineCommand(ctx context.Context, node int, args ...string) error {
	out, err := exec.CommandContext(ctx, r.o.trine, append(args, "--http", trineHost(node-1))...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("trine %v: %w: %s", args, err, bytes.TrimSpace(out))
	}
	return nil
}

// measureCopy writes as much as a volume can write in the span, and removes it from the page cache. It then measures
// the time from the return of trigger until the topic has three in-sync replicas, and all of them are on their volumes.
func (r *cloudRun) measureCopy(ctx context.Context, t *cloudTopic, small *flow, trigger func() error) error {
	records := max(int(r.options.machines.Limits.BytesPerSecond*r.o.span.Seconds()/bulkBytes), 1)
	if err := t.flow(ctx, bulkBytes, 0).fill(ctx, records); err != nil {
		return err
	}
	if err := errors.Join(small.fill(ctx, smallRate), r.finishWrites(ctx, true), r.rig.Evict(), r.applyLimits()); err != nil {
		return err
	}
	before := r.rig.Usage()
	if err := trigger(); err != nil {
		return err
	}
	began := time.Now()
	recordCPU := r.watchCPU()
	small.start(ctx)
	profiled := r.profiles(r.o.span)
	defer profiled()
	_, lagging, err := r.waitInSync(ctx, t, copyLimit, 0)
	if err != nil {
		return err
	}
	if lagging > 0 {
		return fmt.Errorf("%d of %d partitions were not copied within %v", lagging, t.partitions, copyLimit)
	}
	small.cancel() // no broker makes its clients wait for the following sync
	if err := r.rig.Sync(); err != nil {
		return err
	}
	took, usage := time.Since(began), r.rig.Usage().Since(before)
	recordCPU(r.figures)
	r.figures[figureSeconds] = took.Seconds()
	r.figures.setRates(float64(records), bulkBytes, usage, took)
	r.figures.setCosts(float64(records), bulkBytes, usage)
	err = drainFlows(ctx, small)
	r.recordSmallClient(small)
	return err
}

// rollingRestart restarts one node after the other as the manual describes, and then reads all acknowledged records.
func rollingRestart(ctx context.Context, r *cloudRun) error {
	t, err := r.newTopic(ctx, recoveryPartitions, 3)
	if err != nil {
		return err
	}
	acked := &ledger{numbers: map[recordPosition]int64{}}
	f, body := t.flow(ctx, bulkBytes, r.bulkRate(70)), make([]byte, bulkBytes)
	f.send = func(n int64, done func(error)) {
		record := &kgo.Record{Partition: int32(n % recoveryPartitions), Key: binary.BigEndian.AppendUint64(nil, uint64(n)), Value: body}
		t.client.Produce(ctx, record, func(record *kgo.Record, err error) {
			if err == nil {
				acked.add(record)
			}
			done(err)
		})
	}
	err = r.measureDuring(ctx, loadPlan{main: f}, func() (err error) {
		began, finished := time.Now(), true
		for node := 1; node <= 3 && finished && err == nil; node++ {
			finished, err = r.restartGracefully(ctx, t, node)
		}
		r.figures[figureSeconds] = time.Since(began).Seconds()
		r.figures.setFinished(finished)
		return errors.Join(err, pause(ctx, r.o.span-time.Since(began)))
	})
	if err != nil {
		return err
	}
	if err := r.readBack(ctx, t, acked); err != nil {
		return err
	}
	r.figures[figureLost] = float64(acked.missing())
	if acked.missing() > 0 {
		return fmt.Errorf("%d of %d acknowledged records are missing", acked.missing(), f.acked.Load())
	}
	return nil
}

// restartGracefully restarts a node, and reports whether the cluster has become healthy again within the limit.
func (r *cloudRun) restartGracefully(ctx context.Context, t *cloudTopic, node int) (healthy bool, err error) {
	process, limit := r.nodes[node-1:node], r.options.catchUpLimit()
	if err := process.Stop(syscall.SIGTERM, 2*time.Minute); err != nil {
		return false, err
	}
	if err := errors.Join(process.Start(), process.WaitReady(ctx, 2*time.Minute)); err != nil {
		return false, err
	}
	deadline := time.Now().Add(limit)
	_, lagging, err := r.waitInSync(ctx, t, limit, 0)
	if r.figures[figureLagging] = float64(lagging); err != nil || lagging > 0 {
		return false, err
	}
	err = r.trineCommand(ctx, node, "status", "--wait", max(time.Until(deadline), time.Second).Round(time.Second).String())
	if err != nil && time.Until(deadline) < time.Second {
		return false, ctx.Err()
	}
	return err == nil, err
}

// readBack consumes a topic until it has found all records of the ledger, or no more arrive.
func (r *cloudRun) readBack(ctx context.Context, t *cloudTopic, acked *ledger) error {
	consumer, err := r.newKafkaClient(kgo.ConsumeTopics(t.name))
	if err != nil {
		return err
	}
	for progress := time.Now(); acked.missing() > 0 && time.Since(progress) < 30*time.Second && ctx.Err() == nil; {
		poll, cancel := context.WithTimeout(ctx, time.Second)
		consumer.PollFetches(poll).EachRecord(func(record *kgo.Record) {
			acked.found(record)
			progress = time.Now()
		})
		cancel()
	}
	return ctx.Err()
}

type recordPosition struct {
	partition int32
	offset    int64
}

// ledger tracks the acknowledged records that have not been read yet. Each record's key is its number.
type ledger struct {
	mu          sync.Mutex
	numbers     map[recordPosition]int64
	overwritten int // records whose offset was acknowledged again for another record
}

func (l *ledger) add(record *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	position := recordPosition{record.Partition, record.Offset}
	if _, taken := l.numbers[position]; taken {
		l.overwritten++
	}
	l.numbers[position] = int64(binary.BigEndian.Uint64(record.Key))
}

func (l *ledger) found(record *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	position := recordPosition{record.Partition, record.Offset}
	if len(record.Key) == 8 && len(record.Value) == bulkBytes && l.numbers[position] == int64(binary.BigEndian.Uint64(record.Key)) {
		delete(l.numbers, position)
	}
}

func (l *ledger) missing() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.numbers) + l.overwritten
}
