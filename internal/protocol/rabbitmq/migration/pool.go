package migration

import (
	"context"
	"slices"
	"sync"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/uptime"
)

// channelsPerConnection limits how many queues share a connection.
const channelsPerConnection = 100

// pool opens channels on as few connections as possible. It is safe for concurrent use.
type pool struct {
	dial func(context.Context) (*client.Conn, error)

	mu       sync.Mutex
	conns    []*pooledConn
	err      error // of the last dial; it is reused for a while, so that many queues do not dial one after another
	failedAt time.Time
}

type pooledConn struct {
	*client.Conn
	users int
}

// channel opens a channel. The caller must call release, which closes it.
func (p *pool) channel(ctx context.Context) (ch *client.Channel, release func(), err error) {
	conn, err := p.reserve(ctx)
	if err != nil {
		return nil, nil, err
	}
	if ch, err = conn.Channel(ctx); err != nil {
		p.unreserve(conn)
		return nil, nil, err
	}
	return ch, func() { ch.Close(); p.unreserve(conn) }, nil
}

// call calls a method on a temporary channel.
func (p *pool) call(ctx context.Context, m wire.Method) (wire.Method, error) {
	ch, release, err := p.channel(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	return ch.Call(ctx, m)
}

// connect makes sure that the pool has a connection.
func (p *pool) connect(ctx context.Context) error {
	conn, err := p.reserve(ctx)
	if err == nil {
		p.unreserve(conn)
	}
	return err
}

func (p *pool) unreserve(conn *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	conn.users--
}

func (p *pool) reserve(ctx context.Context) (*pooledConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(c *pooledConn) bool { return c.Err() != nil })
	for _, c := range p.conns {
		if c.users < min(channelsPerConnection, c.ChannelMax()/2) { // a closing channel still has its number
			c.users++
			return c, nil
		}
	}
	if uptime.Since(p.failedAt) < retryDelay/2 {
		return nil, p.err
	}
	conn, err := p.dial(ctx)
	if err != nil {
		if ctx.Err() == nil {
			p.err, p.failedAt = err, uptime.Now()
		}
		return nil, err
	}
	p.conns = append(p.conns, &pooledConn{conn, 1})
	return p.conns[len(p.conns)-1], nil
}

// close closes the current connections. The pool can be used again.
func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	var closed sync.WaitGroup
	for _, c := range p.conns {
		closed.Go(c.Close)
	}
	closed.Wait()
	p.conns = nil
}
