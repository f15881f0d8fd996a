package socket

import (
	"container/heap"
	"container/list"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"trine/internal/util/uptime"
)

// Go runs goroutines in the order in which they become runnable, and polls the network only when none is left. If
// thousands of clients connect or disconnect at once, each step of an established client waits for all of them.
//
// The work of opening and closing connections therefore waits for a turn. A node grants a batch of turns after each
// poll, which is whenever a processor has nothing else to run. A turn is not held, and is requested only after the
// client's bytes have arrived, so a slow or silent client delays no other.
const (
	// batchCost is the work that is admitted between two polls, a few milliseconds. Several turns are granted at once,
	// so that their requests share steps of the event loops, messages to other nodes and flushes.
	batchCost     = 8
	handshakeCost = 4 // of a turn in a TLS handshake; any other costs 1
)

// A queue is paused while pendingMax of its operations wait for the cluster, which bounds the backlog on the event
// loops of all nodes. An operation counts for at most pendingAgeMax, because it may be waiting for a failover.
const (
	pendingMax    = 128
	pendingAgeMax = 250 * time.Millisecond
)

// A slow poll shows that the processors are saturated, possibly by other processes. While established clients are busy,
// a full batch is therefore followed by a rest of restFactor times the poll's duration.
const (
	restFactor = 3
	restMin    = time.Millisecond // the runtime rounds shorter sleeps up
	restMax    = 20 * time.Millisecond
	// restWaitMax is the wait for a turn at which the rests end, because clients would time out and start again.
	// RabbitMQ's Java client waits five seconds for the first response.
	restWaitMax = 3 * time.Second
	// overdueTime is how long the rests then stay off. The later turns of a login go first, so they hide the backlog.
	overdueTime = time.Second
)

// admission grants the turns of all listeners of a node. Its mutex is taken after that of a socket.
type admission struct {
	mu      sync.Mutex
	waiting []*turnQueue  // the queues that are not empty, which are served in rotation
	wake    chan struct{} // for dispatch; nil if that is not running

	busyUntil atomic.Pointer[time.Time] // see noteBusyClient
}

// turnQueue holds one kind of work of one listener. The admission's mutex guards it.
type turnQueue struct {
	turns     turnHeap
	pending   list.List // of the time.Time at which each operation began, oldest first
	unlimited bool      // pendingMax does not apply, because the listener is shutting down
}

// turn is a request to run. The oldest connection goes first, so that it completes its login before others begin.
type turn struct {
	conn    uint64
	cost    int
	granted chan struct{}
	since   time.Time
}

type turnHeap []turn

func (h turnHeap) Len() int           { return len(h) }
func (h turnHeap) Less(i, j int) bool { return h[i].conn < h[j].conn }
func (h turnHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *turnHeap) Push(t any)        { *h = append(*h, t.(turn)) }

func (h *turnHeap) Pop() any {
	t := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return t
}

// await returns when it is the turn of the connection with the given ID. The caller must hold no lock.
func (a *admission) await(q *turnQueue, conn uint64, cost int) {
	t := turn{conn, cost, make(chan struct{}), uptime.Now()}
	a.mu.Lock()
	if a.push(q, t); a.wake == nil {
		a.wake = make(chan struct{}, 1)
		go a.dispatch(a.wake, awaitNetworkPoll) // ends when no turn is requested
	}
	a.mu.Unlock()
	<-t.granted
}

// push adds a turn. The caller holds a.mu.
func (a *admission) push(q *turnQueue, t turn) {
	if len(q.turns) == 0 {
		a.waiting = append(a.waiting, q)
		a.signal()
	}
	heap.Push(&q.turns, t)
}

// signal tells dispatch that a queue may have become ready. The caller holds a.mu.
func (a *admission) signal() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

func (a *admission) dispatch(wake <-chan struct{}, awaitPoll func()) {
	var overdueUntil time.Time
	for {
		began := uptime.Now()
		full, waited := a.grant(began)
		if waited >= restWaitMax {
			overdueUntil = began.Add(overdueTime)
		}
		awaitPoll()
		rest := min(restFactor*uptime.Since(began), restMax)
		if full && began.After(overdueUntil) && rest >= restMin && a.hasBusyClients() {
			time.Sleep(rest)
		}
		a.mu.Lock()
		finished, paused := len(a.waiting) == 0, a.nextQueue(uptime.Now()) < 0
		if finished {
			a.wake = nil
		}
		a.mu.Unlock()
		if finished {
			return
		} else if paused {
			select {
			case <-wake:
			case <-time.After(pendingAgeMax / 8):
			}
		}
	}
}

// noteBusyClient records that a connection has been busy for a whole activityPeriod.
func (a *admission) noteBusyClient() { a.busyUntil.Store(new(uptime.Now().Add(2 * activityPeriod))) }

func (a *admission) hasBusyClients() bool {
	until := a.busyUntil.Load()
	return until != nil && uptime.Now().Before(*until)
}

// grant grants a batch of turns. It returns whether the batch is full, and the longest wait for one of its turns.
func (a *admission) grant(now time.Time) (full bool, waited time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for cost := 0; cost < batchCost; {
		i := a.nextQueue(now)
		if i < 0 {
			return false, waited
		}
		q := a.waiting[i]
		t := heap.Pop(&q.turns).(turn)
		close(t.granted)
		cost, waited = cost+t.cost, max(waited, now.Sub(t.since))
		if a.waiting = slices.Delete(a.waiting, i, i+1); len(q.turns) > 0 {
			a.waiting = append(a.waiting, q)
		} else {
			q.turns = nil
		}
	}
	return true, waited
}

// nextQueue returns the index of the first waiting queue that is not paused, or -1. The caller holds a.mu.
func (a *admission) nextQueue(now time.Time) int {
	for i, q := range a.waiting {
		for q.pending.Len() > 0 && now.Sub(q.pending.Front().Value.(time.Time)) >= pendingAgeMax {
			q.pending.Remove(q.pending.Front())
		}
		if q.pending.Len() < pendingMax || q.unlimited {
			return i
		}
	}
	return -1
}

// track counts an operation as pending until done is called.
func (a *admission) track(q *turnQueue, now time.Time) (done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := q.pending.PushBack(now)
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		q.pending.Remove(e) // unless it has expired
		a.signal()
	}
}

// unlimit keeps queues from being paused.
func (a *admission) unlimit(queues ...*turnQueue) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, q := range queues {
		q.unlimited = true
	}
	a.signal()
}

// backlogged reports whether any work waits for its turn.
func (a *admission) backlogged() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.waiting) > 0
}

// pollPipe is shared by all nodes of the process, like the scheduler.
var pollPipe struct {
	sync.Mutex
	r, w *os.File
}

// awaitNetworkPoll returns after the runtime has polled the network, which wakes the readers of all sockets that had
// input before the call. It waits for a byte that it sends through a pipe. If no pipe can be opened, it returns at once.
func awaitNetworkPoll() {
	p := &pollPipe
	p.Lock()
	defer p.Unlock()
	if p.r == nil {
		p.r, p.w, _ = os.Pipe()
	}
	raw, err := p.r.SyscallConn()
	if err != nil {
		return
	}
	var b [1]byte
	sent := false
	_ = raw.Read(func(fd uintptr) (done bool) { // the pipe is never closed, and has no deadline
		if sent {
			_, _ = syscall.Read(int(fd), b[:])
			return true
		}
		_, err := p.w.Write(b[:])
		sent = true
		return err != nil
	})
}
