package topology

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"trine/internal/core"
)

func TestSnapshotListsEachQueueOnceWhileOthersAreRedeclared(t *testing.T) {
	const stable, changing = 8 * scanBatch, scanBatch
	v := NewView()
	h := v.host(FirstHost)
	queues := make([]*Queue, stable+changing)
	for i := range queues {
		queues[i] = &Queue{Name: fmt.Sprint(i), Stream: &core.Stream{ID: core.StreamID(i + 2)}}
		h.putQueue(queues[i])
	}
	var writer sync.WaitGroup
	var done atomic.Bool
	defer writer.Wait()
	writer.Go(func() {
		defer done.Store(true)
		for range 300 {
			v.mu.Lock()
			for _, q := range queues[stable:] {
				h.dropQueue(q.Name)
			}
			for _, q := range slices.Backward(queues[stable:]) {
				h.putQueue(new(*q))
			}
			v.mu.Unlock()
			slices.Reverse(queues[stable:])
		}
	})
	for last := false; !last; {
		last = done.Load()
		listed := map[string]bool{}
		for _, q := range v.Snapshot() {
			if listed[q.Name] {
				t.Fatalf("queue %s is listed twice", q.Name)
			}
			listed[q.Name] = true
		}
		for _, q := range queues[:stable] {
			if !listed[q.Name] {
				t.Fatalf("queue %s is missing", q.Name)
			}
		}
	}
}
