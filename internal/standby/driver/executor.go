package driver

import "sync"

// executor runs functions one at a time, in the order in which they were posted. Its queue has no limit, so the
// node's event loop can always post. It has no goroutine while it is idle.
type executor struct {
	mu      sync.Mutex
	queue   []func()
	running bool
}

func (e *executor) post(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.queue = append(e.queue, f); !e.running {
		e.running = true
		go e.run()
	}
}

func (e *executor) run() {
	var batch []func()
	for {
		e.mu.Lock()
		batch, e.queue = e.queue, batch[:0]
		e.running = len(batch) > 0
		e.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		for _, f := range batch {
			f()
		}
		clear(batch)
	}
}
