package background

import (
	"sync"
	"time"
)

const (
	windowMin  = 16   // requests
	windowStep = 0.25 // by which each request changes the limit

	// A request has waited in a queue if it takes this much more than one and a half times the fastest one.
	queueDelay = time.Millisecond

	// The intervals at which a Window reads its Activity, while clients are idle and while they are active.
	idleCheck   = 50 * time.Millisecond
	activeCheck = time.Second
)

// Window limits the concurrent requests of a job while clients are active. Concurrency hides the latency of disks and
// networks, but once the processors are busy, further requests only wait in the same queues as those of clients. The limit
// therefore grows while requests are fast, and shrinks while they wait. The requests should be of one kind.
type Window struct {
	activity func() uint64

	mu      sync.Mutex
	free    sync.Cond
	running int
	extra   float64 // the limit is windowMin plus this
	fastest time.Duration
	limited bool
	seen    uint64 // the last result of activity
	checkAt time.Time
}

// NewWindow returns a Window. activity returns a count that changes while clients are active. If it is nil, requests never wait.
func NewWindow(activity func() uint64) *Window {
	w := &Window{activity: activity, limited: activity != nil, checkAt: time.Now().Add(idleCheck)}
	if w.free.L = &w.mu; w.limited {
		w.seen = activity()
	}
	return w
}

// Do waits until the limit allows it, calls request, and returns its result.
func (w *Window) Do(request func() error) error {
	w.enter()
	began := time.Now()
	defer func() { w.leave(time.Since(began)) }()
	return request()
}

func (w *Window) limit() int { return int(windowMin + w.extra) }

func (w *Window) enter() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.limited && w.running >= w.limit() {
		w.free.Wait()
	}
	w.running++
}

func (w *Window) leave(took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fastest == 0 || took < w.fastest {
		w.fastest = took
	}
	if took > w.fastest*3/2+queueDelay {
		w.extra = max(0, w.extra-windowStep)
	} else if 2*w.running >= w.limit() { // a limit that is not used has not been tested
		w.extra += windowStep
	}
	w.running--
	for range min(w.limit()-w.running, 2) { // for this request's place, and for one that was added
		w.free.Signal()
	}
	if w.activity != nil && !time.Now().Before(w.checkAt) {
		w.checkActivity()
	}
}

func (w *Window) checkActivity() {
	count := w.activity()
	if w.limited, w.seen = count != w.seen, count; w.limited {
		w.checkAt = time.Now().Add(activeCheck)
		return
	}
	w.checkAt = time.Now().Add(idleCheck)
	w.free.Broadcast()
}
