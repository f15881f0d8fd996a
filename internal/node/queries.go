package node

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
)

// queries are the connections on which other nodes' front ends ask this one's. They come
// in on the port of the links, and whoever listens gets them once both Hellos are said.
type queries struct {
	n      *Node
	taken  atomic.Bool // somebody listens
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Queries gives the listener for connections of other nodes' front ends. Until it is
// asked for, and after it is closed, none are accepted.
func (n *Node) Queries() net.Listener {
	n.queries.taken.Store(true)
	return n.queries
}

// Accept gives the next connection.
func (q *queries) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.closed:
	case <-q.n.stop:
	}
	return nil, net.ErrClosed
}

// Close ends the listener, not what it gave.
func (q *queries) Close() error {
	q.taken.Store(false)
	q.once.Do(func() { close(q.closed) })
	return nil
}

// Addr is where the connections come in.
func (q *queries) Addr() net.Addr { return q.n.listener.Addr() }

// offer hands a connection to whoever listens, or closes it.
func (q *queries) offer(c net.Conn) {
	c.SetDeadline(time.Time{})
	late := time.NewTimer(q.n.handshakeTimeout())
	defer late.Stop()
	select {
	case q.conns <- c:
		return
	case <-late.C:
	case <-q.closed:
	case <-q.n.stop:
	}
	c.Close()
}

// Call opens a connection to another node's front ends. NotExist where its release does
// not know of such calls.
func (n *Node) Call(to core.NodeID) (net.Conn, error) {
	const op = "query peer"
	p := n.peers.get(to, "", false)
	if p == nil {
		return nil, core.Fail(op, core.Unavailable, "no known address for node %d", to)
	}
	h := n.hello(wire.ForQueries)
	h.Calls = to
	c, _, _, err := p.dial(h)
	if err != nil {
		kind := core.Unavailable
		if r := (*refused)(nil); errors.As(err, &r) && r.why == wire.Misplaced {
			kind = core.NotExist
		}
		return nil, &core.Error{Op: op, Kind: kind, Err: err}
	}
	c.SetDeadline(time.Time{})
	return c, nil
}
