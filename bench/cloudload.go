package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"trine/internal/launch/cloud"
)

func pacedKafka(ctx context.Context, r *cloudRun) error {
	return r.measureKafka(ctx, 1, r.bulkRate(100.0/3))
}

func saturatedKafka(ctx context.Context, r *cloudRun) error { return r.measureKafka(ctx, 30, 0) }

// measureKafka measures a producer of large records beside a small client, and counts Trine's elections.
func (r *cloudRun) measureKafka(ctx context.Context, partitions int, rate float64) error {
	t, err := r.newTopic(ctx, partitions, r.row.nodes)
	if err != nil {
		return err
	}
	small, err := r.newSmallClient(ctx)
	if err != nil {
		return err
	}
	watch, err := r.watchNodes(ctx)
	if err != nil {
		return err
	}
	if err := r.measureLoad(ctx, loadPlan{main: t.flow(ctx, bulkBytes, rate), small: small}); err != nil || !r.trine {
		return err
	}
	var m measured
	err = watch.finish(ctx, &m)
	r.figures[figureElections] = float64(m.Elections)
	return err
}

func pacedRocket(ctx context.Context, r *cloudRun) error {
	f, err := r.newRocketFlow(ctx, r.bulkRate(100.0/3))
	if err != nil {
		return err
	}
	return r.measureLoad(ctx, loadPlan{main: f})
}

func dledgerBacklog(ctx context.Context, r *cloudRun) error {
	f, err := r.newRocketFlow(ctx, 0)
	if err != nil {
		return err
	}
	return r.measureLoad(ctx, loadPlan{main: f, settle: true})
}

func queueBacklog(kind string) func(context.Context, *cloudRun) error {
	return func(ctx context.Context, r *cloudRun) error {
		_, f, err := r.newQueueFlow(kind, bulkBytes)
		if err != nil {
			return err
		}
		return r.measureLoad(ctx, loadPlan{main: f, settle: true})
	}
}

func confirmEach(ctx context.Context, r *cloudRun) error {
	_, f, err := r.newQueueFlow("classic", smallBytes)
	if err != nil {
		return err
	}
	f.window = 1
	return r.measureLoad(ctx, loadPlan{main: f})
}

func manyPartitions(ctx context.Context, r *cloudRun) error {
	t, err := r.newTopic(ctx, 2000, 1)
	if err != nil {
		return err
	}
	return r.measureLoad(ctx, loadPlan{main: t.flow(ctx, smallBytes, 500), deferredWrites: true})
}

// loadPlan describes the flows of a row, and which of the volumes' work counts toward them.
type loadPlan struct {
	main, small *flow // small is optional
	// settle includes the copies that the broker makes after the load in the figures per message.
	settle bool
	// deferredWrites starts the span with a clean page cache, and charges it with the pages that are dirty at its end.
	// A light load would otherwise cause almost no I/O until the kernel's next periodic writeback.
	deferredWrites bool
}

func (p loadPlan) flows() []*flow {
	if p.small == nil {
		return []*flow{p.main}
	}
	return []*flow{p.main, p.small}
}

// measureLoad runs a load for the warm-up time and the span.
func (r *cloudRun) measureLoad(ctx context.Context, plan loadPlan) error {
	return r.measureDuring(ctx, plan, func() error {
		defer r.profiles(r.o.span)()
		return pause(ctx, r.o.span)
	})
}

// measureDuring warms up a load, and measures it until work returns. The rates and latencies are those of that period.
// The figures per message cover the whole load, because the page cache moves writes from one period to the next.
func (r *cloudRun) measureDuring(ctx context.Context, plan loadPlan, work func() error) error {
	if err := r.applyLimits(); err != nil {
		return err
	}
	initial := r.rig.Usage()
	for _, f := range plan.flows() {
		f.start(ctx)
	}
	if err := r.warmUp(ctx); err != nil {
		return err
	}
	if plan.deferredWrites {
		r.rig.SetLimited(false)
		if err := r.applyLimits(); err != nil {
			return err
		}
	}
	for _, f := range plan.flows() {
		f.latencies.forget()
	}
	recordCPU := r.watchCPU()
	began, before, acked := time.Now(), r.rig.Usage(), plan.main.acked.Load()
	if err := work(); err != nil {
		return err
	}
	took, during, acked := time.Since(began), r.rig.Usage().Since(before), plan.main.acked.Load()-acked
	recordCPU(r.figures)
	if err := drainFlows(ctx, plan.flows()...); err != nil {
		return err
	}
	if err := r.finishWrites(ctx, plan.settle); err != nil {
		return err
	}
	if plan.deferredWrites {
		during = r.rig.Usage().Since(before)
	}
	if acked == 0 {
		return fmt.Errorf("no message was acknowledged in %v", took.Round(time.Second))
	}
	r.figures.setRates(float64(acked), plan.main.size, during, took)
	r.figures.setCosts(float64(plan.main.acked.Load()), plan.main.size, r.rig.Usage().Since(initial))
	r.figures.setLatency(figureP50, figureP99, &plan.main.latencies)
	r.figures[figureErrors] = float64(plan.main.rejected.Load())
	if plan.small != nil {
		r.recordSmallClient(plan.small)
	}
	return nil
}

func (r *cloudRun) recordSmallClient(small *flow) {
	r.figures.setLatency(figureSmallP50, figureSmallP99, &small.latencies)
	r.figures[figureErrors] += float64(small.rejected.Load())
}

// finishWrites lifts the limits and writes the dirty pages. With settle, it also waits until the volumes are idle.
func (r *cloudRun) finishWrites(ctx context.Context, settle bool) error {
	r.rig.SetLimited(false)
	if err := r.rig.Sync(); err != nil || !settle {
		return err
	}
	err := waitFor(ctx, 2*time.Minute, 0, func(ctx context.Context) (bool, error) {
		before := r.rig.Usage()
		err := errors.Join(pause(ctx, 3*time.Second), r.rig.Sync())
		return r.rig.Usage().Since(before).BytesWritten < mebibyte, err
	})
	if err != nil {
		return fmt.Errorf("wait for the volumes to become idle: %w", err)
	}
	return nil
}

// setRates records the rates of messages and of a volume's work in a period.
func (f figures) setRates(messages float64, size int, usage cloud.Usage, period time.Duration) {
	f[figureMessageRate] = messages / period.Seconds()
	f[figureThroughput] = messages * float64(size) / mebibyte / period.Seconds()
	f[figureIOPS] = usage.Operations() / period.Seconds()
	f[figureFlushRate] = usage.Flushes / period.Seconds()
}

// setCosts records a volume's work for each message.
func (f figures) setCosts(messages float64, size int, usage cloud.Usage) {
	f[figureBytesPerMessage] = usage.BytesWritten / messages
	f[figureWrittenPerByte] = usage.BytesWritten / messages / float64(size)
	f[figureReadPerByte] = usage.BytesRead / messages / float64(size)
	f[figureOperationsPerMessage] = usage.Operations() / messages
}

func (f figures) setLatency(p50, p99 string, latencies *delays) {
	q := latencies.at(0.5, 0.99)
	f[p50], f[p99] = ms(q[0]), ms(q[1])
}
