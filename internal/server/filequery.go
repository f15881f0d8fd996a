package server

import (
	"sync"
	"time"
)

// fileQueryPatience is how long a request waits for a fresh answer from the file system.
const fileQueryPatience = 100 * time.Millisecond

// fileQuery asks the file system something on behalf of requests, which must be served even while
// the disk hangs. At most one question is in progress at a time.
type fileQuery[T any] struct {
	mu      sync.Mutex
	last    T
	known   bool          // last is valid
	pending chan struct{} // closed when the question in progress is answered; nil: there is none
	late    bool          // a caller has given up waiting for it
}

// get returns the result of ask, or the previous result if ask takes longer than fileQueryPatience.
// The first call waits for as long as it takes, so make it while the node starts.
func (q *fileQuery[T]) get(ask func() T) T {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.pending == nil {
		q.pending = make(chan struct{})
		go q.answer(ask) // ends when the file system answers
	}
	if pending, known := q.pending, q.known; !q.late {
		q.mu.Unlock()
		if !awaitClosed(pending, fileQueryPatience) && !known {
			<-pending
		}
		q.mu.Lock()
		q.late = q.late || q.pending == pending
	}
	return q.last
}

func (q *fileQuery[T]) answer(ask func() T) {
	result := ask()
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.pending)
	q.last, q.known, q.pending, q.late = result, true, nil, false
}
