package impact

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/service/operation"
)

const (
	// batchPuts bounds a transaction of several items, because applying it pauses the event loops of all nodes.
	batchPuts = 512
	// concurrentBatches hides the latency of the metadata's replication.
	concurrentBatches = 4
)

// Audit adds the records of items to the request's audit effects. The caller must pass the result of the change to end.
func Audit(ctx context.Context, items []*Item) (end func(error)) {
	records := make([]audit.Record, len(items))
	for i, item := range items {
		records[i] = item.Record
	}
	return audit.EffectsOf(ctx).Begin(records...)
}

// Commit commits the items in one transaction, and records them in the audit log.
func Commit(ctx context.Context, c front.Cluster, items ...*Item) error {
	end := Audit(ctx, items)
	err := front.AwaitUpdate(ctx, c, func(tx *front.Tx) error {
		for _, item := range items {
			if err := item.Plan(tx); err != nil {
				return err
			}
		}
		return nil
	})
	end(err)
	return err
}

// Steps assesses items that do not depend on each other, and returns the step that commits them. It omits those that
// change nothing.
func Steps(ctx context.Context, c front.Core, items ...*Item) operation.Steps {
	items = slices.DeleteFunc(items, func(item *Item) bool { return len(item.Puts) == 0 })
	return Batches(ctx, c, items, func(ctx context.Context, first, end int) error { return Commit(ctx, c.Cluster(), items[first:end]...) })
}

// Batches is like Steps, but lets commit apply items[first:end]. It calls commit concurrently, and at least once.
func Batches(ctx context.Context, c front.Core, items []*Item, commit func(ctx context.Context, first, end int) error) (steps operation.Steps) {
	Assess(ctx, c, items...)
	changes, starts, puts := make([]operation.Change, len(items)), []int{0}, 0
	for i, item := range items {
		if puts += len(item.Puts); puts > batchPuts && i > 0 {
			starts, puts = append(starts, i), len(item.Puts)
		}
		changes[i], item.Puts = item.Change, nil
	}
	steps.Add(func(ctx context.Context) error {
		var mu sync.Mutex
		var done []operation.Change
		batches, failed := errgroup.WithContext(ctx)
		batches.SetLimit(concurrentBatches)
		for i, end := range append(starts[1:len(starts):len(starts)], len(items)) {
			batches.Go(func() error {
				if err := failed.Err(); err != nil {
					return err
				}
				if err := commit(ctx, starts[i], end); err != nil { // with ctx, because a running batch must report its result
					return err
				}
				mu.Lock()
				defer mu.Unlock()
				done = append(done, changes[starts[i]:end]...)
				return nil
			})
		}
		err := batches.Wait()
		return operation.Partial(done, err)
	}, changes...)
	return steps
}
