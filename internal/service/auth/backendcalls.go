package auth

import (
	"context"
	"errors"
	"sync"
)

var errGateClosed = errors.New("the node is shutting down")

// callGroup runs calls to backends. They can outlive the client that has caused them, but not the gate.
type callGroup struct {
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex // orders start and close
	running sync.WaitGroup
}

func newCallGroup() *callGroup {
	c := &callGroup{}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// start runs call on a new goroutine. After close, it does nothing and returns false.
func (c *callGroup) start(call func(context.Context)) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.running.Go(func() { call(c.ctx) })
	return true
}

// close cancels the calls, and waits for them.
func (c *callGroup) close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.running.Wait()
}

// Close cancels the calls to external backends, waits for them, and closes the backends that have a Close method.
// Logins and decisions that need a backend then fail as in an outage.
func (g *Gate) Close() {
	for _, b := range g.backends {
		b.running.close()
		if b.Decisions != nil {
			b.Decisions.running.close()
		}
		if closer, ok := b.Backend.(interface{ Close() }); ok {
			closer.Close()
		}
	}
}
