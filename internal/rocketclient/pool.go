package rocketclient

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// poolCallers limits the requests without a response on one connection of a pool.
const poolCallers = 4096

// pool shares one connection to each server among goroutines, and reconnects on demand.
type pool struct {
	ctx context.Context // closes all connections when it ends

	mu    sync.Mutex
	conns map[string]*pooledConn // by address
}

type pooledConn struct {
	dialed     chan struct{} // closed when err and idle are set
	err        error
	idle       chan *Caller
	disconnect func() // also removes the connection from the pool
}

func newPool(ctx context.Context) *pool { return &pool{ctx: ctx, conns: map[string]*pooledConn{}} }

// call is like Caller.Call, but the Response stays valid. A timeout does not affect other requests on the connection.
func (p *pool) call(ctx context.Context, timeout time.Duration, addr string, code int, fields Fields, body []byte) (Response, error) {
	if p.ctx.Err() != nil {
		return Response{}, fmt.Errorf("request %d to %s: %w", code, addr, net.ErrClosed)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type result struct {
		response Response
		err      error
	}
	done := make(chan result, 1)
	go func() { // ends with the response or with the connection
		response, err := p.connect(addr).call(ctx, code, fields, body)
		done <- result{response, err}
	}()
	select {
	case r := <-done:
		return r.response, r.err
	case <-ctx.Done():
		return Response{}, fmt.Errorf("request %d to %s: %w", code, addr, ctx.Err())
	}
}

// connect returns the connection to addr, which may still be dialing.
func (p *pool) connect(addr string) *pooledConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.conns[addr]; c != nil {
		return c
	}
	ctx, cancel := context.WithCancel(p.ctx)
	c := &pooledConn{dialed: make(chan struct{}), disconnect: sync.OnceFunc(func() {
		cancel()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.conns, addr)
	})}
	p.conns[addr] = c
	go c.run(ctx, addr)
	return c
}

// run dials, and returns when the connection has ended.
func (c *pooledConn) run(ctx context.Context, addr string) {
	defer c.disconnect()
	conn, err := Dial(ctx, addr, poolCallers)
	if err != nil {
		c.err = err
		close(c.dialed)
		return
	}
	c.idle = make(chan *Caller, poolCallers)
	for _, caller := range conn.Callers {
		c.idle <- caller
	}
	close(c.dialed)
	conn.reader.Wait()
}

// call sends a request unless ctx has ended. It then waits for the response regardless of ctx, because another request
// with the same Caller would receive that response.
func (c *pooledConn) call(ctx context.Context, code int, fields Fields, body []byte) (Response, error) {
	<-c.dialed
	if c.err != nil {
		c.disconnect()
		return Response{}, c.err
	}
	if ctx.Err() != nil {
		return Response{}, ctx.Err()
	}
	select {
	case caller := <-c.idle:
		response, err := caller.Call(code, fields, body)
		if err != nil && response.Code == 0 { // no response; a retry must not find this connection
			c.disconnect()
			return response, err
		}
		caller.response = Response{} // its buffers belong to the result
		c.idle <- caller
		return response, err
	default:
		c.disconnect()
		return Response{}, fmt.Errorf("request %d: %d earlier requests have no response", code, poolCallers)
	}
}
