package statemachine

import (
	"cmp"
	"container/heap"

	"trine/internal/core"
)

// timers are the times at which keys want to be looked at, one for each.
type timers struct {
	heap  timerHeap
	byKey map[string]*timer
}

type timer struct {
	key   string
	at    core.Time
	place int // in the heap
}

func (t *timers) set(key string, at core.Time) {
	x := t.byKey[key]
	switch {
	case x == nil && at == 0:
	case x == nil:
		x = &timer{key: key, at: at}
		t.byKey[key] = x
		heap.Push(&t.heap, x)
	case at == 0:
		heap.Remove(&t.heap, x.place)
		delete(t.byKey, key)
	default:
		x.at = at
		heap.Fix(&t.heap, x.place)
	}
}

// due takes out a timer whose time has come.
func (t *timers) due(now core.Time) (key string, ok bool) {
	if len(t.heap) == 0 || t.heap[0].at > now {
		return "", false
	}
	x := heap.Pop(&t.heap).(*timer)
	delete(t.byKey, x.key)
	return x.key, true
}

// next returns when the first is due; 0: there is none.
func (t *timers) next() core.Time {
	if len(t.heap) == 0 {
		return 0
	}
	return t.heap[0].at
}

// timerHeap has the timer that is due first at its top; of equals, the order of the keys decides.
type timerHeap []*timer

func (h timerHeap) Len() int { return len(h) }
func (h timerHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].at, h[j].at), cmp.Compare(h[i].key, h[j].key)) < 0
}
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

// Push is for container/heap.
func (h *timerHeap) Push(x any) {
	t := x.(*timer)
	t.place = len(*h)
	*h = append(*h, t)
}

// Pop is for container/heap.
func (h *timerHeap) Pop() any {
	old := *h
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	return t
}
