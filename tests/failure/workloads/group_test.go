//go:build full

package workloads

import (
	"cmp"
	"context"
	"sync"
	"time"
)

// group is a set of goroutines that stop together.
type group struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newGroup returns a group that stops with the test at the latest.
func (r *run) newGroup() *group {
	g := &group{}
	g.ctx, g.cancel = context.WithCancel(r.ctx)
	r.t.Cleanup(g.stop)
	return g
}

func (g *group) start(f func(context.Context)) { g.running.Go(func() { f(g.ctx) }) }

func (g *group) stop() {
	g.cancel()
	g.running.Wait()
}

// sleep reports whether the duration has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

const concurrentSendsMax = 32

// sendConcurrently makes a blocking request for each ID, from up to concurrentSendsMax threads, and returns one of the errors.
func sendConcurrently(ids []int, send func(thread, id int) error) error {
	errs := make([]error, min(len(ids), concurrentSendsMax))
	var threads sync.WaitGroup
	for thread := range errs {
		threads.Go(func() {
			for i := thread; i < len(ids) && errs[thread] == nil; i += len(errs) {
				errs[thread] = send(thread, ids[i])
			}
		})
	}
	threads.Wait()
	return cmp.Or(errs...)
}

// sequence returns the numbers from 0 to count-1.
func sequence(count int) []int {
	numbers := make([]int, count)
	for i := range numbers {
		numbers[i] = i
	}
	return numbers
}
