package drill

import (
	"context"
	"errors"
	"sync"
	"time"
)

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// retry calls try until it succeeds. If ctx ends first, it returns the last error and that of ctx.
func retry(ctx context.Context, pause time.Duration, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		if sleep(ctx, pause); ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

// background runs f in a goroutine. The function that it returns cancels f's context and waits for f to return.
func background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// concurrently calls f for all items at the same time, and returns their errors in the order of the items.
func concurrently[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() { errs[i] = f(item) })
	}
	running.Wait()
	return errors.Join(errs...)
}
