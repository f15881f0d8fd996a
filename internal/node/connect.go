package node

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"trine/internal/core"
	"trine/internal/core/pace"
	wire "trine/internal/peerwire"
)

// The node with the lower ID establishes a link. It opens the control connection, on which both sides agree on the
// number of bulk connections, and then opens those. When all are accepted, it sends a go frame on each. The other
// side starts the link once it has received all go frames.

// bulkTotal limits the bulk connections to all peers together, although each peer gets at least one. It bounds
// their buffers, and lets all peers connect to a restarted node at once without exceeding greetingMax.
const bulkTotal = greetingMax / 2

// bulkOffer returns how many bulk connections this node wants for a new link.
func (n *Node) bulkOffer() int {
	return bulkConnections(n.cfg.EventLoops, len(n.peers.addresses())-1)
}

// bulkConnections returns the number of bulk connections per peer that suits a node's event loops.
func bulkConnections(loops, peers int) int {
	return max(1, min(loops/2, pace.BulkMax, bulkTotal/max(peers, 1)))
}

// A handshake is the outcome of opening one connection.
type handshake struct {
	conn   net.Conn
	answer wire.Hello
	err    error
}

var errPeerRestarted = errors.New("the peer restarted while its connections were being established")

// connect tries once to establish the link.
func (p *peer) connect() {
	h := p.n.hello(wire.ForControl)
	h.Calls, h.Link, h.Bulk = p.id, drawID(), p.n.bulkOffer()
	h.Probe = p.probeMode()
	control, answer, r, err := p.dial(h)
	if err != nil {
		p.failed(answer, err)
		return
	}
	h.Purpose, h.Bulk, h.Probe = wire.ForBulk, min(h.Bulk, answer.BulkCount()), answer.Probe
	conns := []net.Conn{control}
	var failure *handshake
	for _, s := range p.n.dialBulk(r, h) {
		if conns = append(conns, s.conn); s.err == nil && s.answer.Peer != answer.Peer {
			s.err = errPeerRestarted
		}
		if s.err != nil && failure == nil {
			failure = &s
		}
	}
	if failure != nil {
		closeAll(conns)
		p.failed(failure.answer, failure.err)
		return
	}
	if answer.Probe == wire.ProbeRequired && !p.passesProbe(conns) {
		return
	}
	version, _ := answer.Common()
	for _, c := range conns {
		c.SetDeadline(time.Time{})           // that of the control connection may have passed during the other handshakes
		c.Write(wire.AppendGo(nil, version)) // an error shows at once on reading
	}
	if k := newLink(p.n, p, answer, h.Version, conns); !p.joined(k) {
		k.end(errEnded)
	}
}

// passesProbe reports whether all connections of a new link carry large packets. If not, it closes them.
func (p *peer) passesProbe(conns []net.Conn) bool {
	defer context.AfterFunc(p.n.ctx, func() { closeAll(conns) })()
	err := sendProbes(conns)
	if timedOut(err) {
		p.probeFailed()
	}
	return err == nil
}

// dialBulk opens a link's bulk connections in parallel, so that their number does not prolong the handshake.
func (n *Node) dialBulk(r route, h wire.Hello) []handshake {
	all := make([]handshake, h.Bulk)
	var wait sync.WaitGroup
	for i := range all {
		s, h := &all[i], h
		h.BulkIndex = i
		wait.Go(func() { s.conn, s.answer, s.err = n.dialRoute(r, h) })
	}
	wait.Wait()
	return all
}

// closeAll closes the connections that are not nil.
func closeAll(conns []net.Conn) {
	for _, c := range conns {
		if c != nil {
			c.Close()
		}
	}
}

// partialLink is an incoming link of which some connections are still missing.
type partialLink struct {
	id    uint64 // wire.Hello.Link
	peer  core.Peer
	told  int        // see link
	conns []net.Conn // as link.lanes; nil where missing
}

// acceptLane waits for the go frame of an accepted connection, and starts the link if that completes it. h is the
// caller's Hello, and answer is this node's.
func (n *Node) acceptLane(c net.Conn, h, answer wire.Hello) {
	b := make([]byte, wire.HeaderSize)
	version, _ := h.Common()
	c.SetDeadline(time.Now().Add(2 * n.handshakeTimeout())) // the caller first opens its other connections
	var err error
	probes := answer.Probe == wire.ProbeRequired
	if probes {
		err = echoProbe(c)
	}
	echoed := probes && err == nil
	if err == nil {
		_, err = io.ReadFull(c, b)
	}
	var f wire.Frame
	if err == nil {
		f, _, _, err = wire.Cut(b, version, core.LaneControl)
	}
	p := n.peers.get(h.Peer.Node, h.Address, false)
	// A caller that has given up its probe resets the connections.
	if p != nil && probes && err != nil && (echoed || timedOut(err) || errors.Is(err, syscall.ECONNRESET)) {
		p.probeFailed()
	}
	if err != nil || !f.Go() || p == nil {
		c.Close()
		return
	}
	c.SetDeadline(time.Time{})
	complete, obsolete := p.collect(c, h, answer)
	closeAll(obsolete)
	if complete == nil {
		return
	}
	if k := newLink(n, p, h, complete.told, complete.conns); !p.joined(k) {
		k.end(errEnded)
	}
}

// collect adds c to the peer's partial link, and returns that if it is now complete. A connection that does not
// belong to the partial link replaces it. The caller must close the obsolete connections.
func (p *peer) collect(c net.Conn, h, answer wire.Hello) (complete *partialLink, obsolete []net.Conn) {
	index, count := 0, 1+answer.BulkCount()
	if h.Purpose == wire.ForBulk {
		index, count = 1+h.BulkIndex, 1+h.BulkCount()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, []net.Conn{c}
	}
	k := p.partial
	if k != nil && (k.id != h.Link || k.peer != h.Peer || len(k.conns) != count || k.conns[index] != nil) {
		k, obsolete = nil, k.conns
	}
	if k == nil {
		k = &partialLink{id: h.Link, peer: h.Peer, told: answer.Version, conns: make([]net.Conn, count)}
	}
	k.conns[index], k.told = c, min(k.told, answer.Version)
	if slices.Contains(k.conns, nil) {
		p.partial = k
		return nil, obsolete
	}
	p.partial = nil
	return k, obsolete
}
