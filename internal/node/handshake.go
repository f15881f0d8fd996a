package node

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"trine/internal/core"
	"trine/internal/core/pace"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// heardMax is how long after the last message of a connected run another run of the same node or disk
// counts as a clone. The other run may take its place once the failure timeout has passed.
const heardMax = core.Second

var errReplaced = errors.New("replaced by a newer connection")

// refused is the other side's answer that it does not accept a Hello, or why none was said.
type refused struct {
	by    core.NodeID
	why   wire.Refusal // Accepted: no Hello was said
	text  string
	hint  string // what to do, where hints do not fit
	soft  bool   // it may pass: a proxy does the same while its node is down
	stale bool   // another node answered at a host name, which may still resolve to an old address
}

// refusalIn gives the refusal that an answer is.
func refusalIn(back wire.Hello) *refused {
	r := &refused{by: back.Peer.Node, why: back.Refusal, text: back.Text}
	if r.why == wire.WrongCluster && back.Cluster == 0 { // told only to those who have proved to be nodes
		r.hint = hintSecret
	}
	return r
}

func (r *refused) Error() string {
	if r.why == wire.Accepted {
		return fmt.Sprintf("node %d: %s", r.by, r.text)
	}
	if r.why == wire.Removed || r.why == wire.LeftBehind { // final adds the text
		return fmt.Sprintf("rejected by node %d", r.by)
	}
	s := fmt.Sprintf("rejected by node %d: %v", r.by, r.why)
	if r.text != "" {
		s += ": " + r.text
	}
	return s
}

func drawID() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.BigEndian.Uint64(b[:])>>2 | 1
}

func (n *Node) hello(p wire.Purpose) wire.Hello {
	return wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Cluster: n.cluster.Load(),
		Peer: n.self, Purpose: p, Address: n.cfg.Advertise,
		Knows: core.ClusterVersion, Version: n.version()}
}

func readHello(c net.Conn) (wire.Hello, error) {
	b := make([]byte, wire.HelloMax)
	if _, err := io.ReadFull(c, b[:wire.HelloPrefix]); err != nil {
		return wire.Hello{}, err
	}
	size, err := wire.HelloSize(b)
	if err != nil {
		return wire.Hello{}, err
	}
	if _, err := io.ReadFull(c, b[wire.HelloPrefix:size]); err != nil {
		return wire.Hello{}, err
	}
	return wire.DecodeHello(b[:size])
}

// dialHello calls an address, says h and reads the answer. The deadline of the
// connection stands until the caller clears it.
func (n *Node) dialHello(address string, h wire.Hello) (net.Conn, wire.Hello, error) {
	return n.dialRoute(route{address: address}, h)
}

// dialRoute is dialHello for a route.
func (n *Node) dialRoute(to route, h wire.Hello) (net.Conn, wire.Hello, error) {
	c, back, err := n.sayHello(to, h, n.cfg.ClientTLS)
	if r := (*refused)(nil); n.cfg.PlainToo && errors.As(err, &r) && r.soft {
		return n.sayHello(to, h, nil)
	}
	return c, back, err
}

func (n *Node) sayHello(to route, h wire.Hello, cfg *tls.Config) (net.Conn, wire.Hello, error) {
	c, err := n.reach(to, h.Calls, cfg)
	if err != nil {
		return nil, wire.Hello{}, err
	}
	defer context.AfterFunc(n.ctx, func() { c.Close() })()
	n.remind(&h, h.Calls)
	h.Endpoint = n.ownEndpoint(c)
	if _, err = c.Write(wire.AppendHello(nil, h)); err != nil {
		c.Close()
		return nil, wire.Hello{}, err
	}
	back, err := readHello(c)
	if err == nil {
		err = n.checkRelease(back)
	}
	if err == nil && back.Refusal != wire.Accepted {
		r := refusalIn(back)
		_, _, named := splitHostName(to.address)
		r.stale = named && back.Peer.Node != h.Calls
		if n.leftBehind(back.Cluster) { // it is told so when it calls, and ends
			r.why = wire.NotReady
		}
		err = r
	}
	if _, common := back.Common(); err == nil && !common {
		err = fmt.Errorf("node %d supports cluster protocol versions %d to %d, but this release supports %d to %d",
			back.Peer.Node, back.Oldest, back.Newest, wire.VersionMin, wire.Version)
	}
	if text := n.outdated(back); err == nil && text != "" {
		err = errors.New(text)
	}
	if err == nil && n.forgot(back) {
		err = ErrForgot
	}
	if err == nil && h.Purpose <= wire.ForBulk {
		err = n.markVersion(back.Version) // before anything comes that this version brought
	}
	if err == nil && h.Calls != 0 && back.Peer.Node != h.Calls {
		err = fmt.Errorf("found node %d at %s, expected node %d",
			back.Peer.Node, to.address, h.Calls)
	}
	if err != nil {
		c.Close()
		return nil, back, err
	}
	return c, back, nil
}

// probe asks whether the run last linked is still there, and to be called.
func (p *peer) probe() {
	h := p.n.hello(wire.ForProbe)
	h.Calls, h.Probe = p.id, p.probeMode()
	c, back, _, err := p.dial(h)
	if err == nil {
		c.Close()
	}
	p.failed(back, err)
}

// failed judges what a call without a link says of the peer's life.
func (p *peer) failed(back wire.Hello, err error) {
	p.mu.Lock()
	last := p.last
	p.mu.Unlock()
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		p.gone()
	case back.Peer.Node == p.id && back.Peer.Incarnation != last.Incarnation:
		p.gone()
	}
	p.redialed(back.Peer.Node == p.id || errors.Is(err, syscall.ECONNREFUSED))
	switch {
	case back.Probe == wire.ProbeSuspended:
		p.probeFailed()
	case errors.Is(err, errTLSTimeout):
		p.diagnoseTLSTimeout()
	}
	r, _ := errors.AsType[*refused](err)
	p.refused(r)
}

// greetingMax is how many callers may be about to say who they are: others need files too.
const greetingMax = 64

// accept takes calls until the listener is closed; Node.Close waits for it and for
// the handshakes.
func (n *Node) accept() {
	defer n.acceptWait.Done()
	for {
		c, err := n.listener.Accept()
		if err != nil {
			if n.stopped() {
				return
			}
			n.log.Error("failed to accept a connection on the cluster port", "err", err)
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if n.greeting.Add(1) > greetingMax { // who is a node calls again
			n.greeting.Add(-1)
			c.Close()
			continue
		}
		n.acceptWait.Add(1)
		go n.greet(c) // ends within handshakeTimeout, or with its join
	}
}

// greet answers one call.
func (n *Node) greet(c net.Conn) {
	defer n.acceptWait.Done()
	tune(c, n.failureTimeout())
	raw := c
	defer context.AfterFunc(n.ctx, func() { raw.Close() })()
	c.SetDeadline(time.Now().Add(n.handshakeTimeout()))
	c, h, secured, err := n.hear(c)
	n.greeting.Add(-1)
	if err != nil {
		c.Close()
		if end := net.Error(nil); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) &&
			!errors.As(err, &end) { // not only the end of the connection
			if times, say := n.refusals.due(c.RemoteAddr(), sortOf(err), uptime.Now()); say {
				n.log.Warn("rejected peer connection", "from", c.RemoteAddr().String(), "err", err, "times", times)
			}
		}
		return
	}
	if h.Purpose == wire.ForPathCheck {
		n.answerPathCheck(c)
		return
	}
	if secured {
		n.handleClaim(h)
	}
	back := n.hello(h.Purpose)
	if n.cfg.ServerTLS != nil && !secured && !n.cfg.PlainToo {
		back = n.unproved(h)
	} else {
		back.Refusal, back.Text = n.judge(h)
	}
	if back.Refusal > wire.Accepted && back.Refusal < wire.NotReady || back.Refusal > wire.Misplaced {
		if times, say := n.refusals.due(c.RemoteAddr(), back.Refusal.String(), uptime.Now()); say {
			n.log.Error("rejected peer connection", "from", c.RemoteAddr().String(), "peer", h.Peer.String(),
				"why", back.Refusal.String(), "detail", back.Text, "times", times)
		}
	}
	if back.Refusal == wire.Accepted && h.Purpose == wire.ForControl {
		back.Bulk = min(h.BulkCount(), n.bulkOffer())
	}
	if back.Refusal == wire.Accepted {
		n.answerProbeMode(h, &back)
	}
	if back.Cluster != 0 {
		n.remind(&back, h.Peer.Node)
	}
	if _, err = c.Write(wire.AppendHello(nil, back)); err != nil || back.Refusal != wire.Accepted {
		c.Close()
		return
	}
	if secured || n.cfg.ServerTLS == nil {
		n.locate(h, c.RemoteAddr())
	}
	switch h.Purpose {
	case wire.ForControl, wire.ForBulk:
		n.acceptLane(c, h, back)
	case wire.ForJoin:
		n.answerJoin(c, h)
	case wire.ForQueries:
		n.queries.offer(c)
	default:
		c.Close()
		if p := n.peers.get(h.Peer.Node, h.Address, false); p != nil && p.caller() {
			p.wake()
		}
	}
}

// judge says whether a Hello is accepted.
func (n *Node) judge(h wire.Hello) (wire.Refusal, string) {
	mine := n.cluster.Load()
	if err := n.checkRelease(h); err != nil {
		return wire.WrongVersion, err.Error()
	}
	if _, common := h.Common(); !common {
		return wire.WrongVersion, fmt.Sprintf("the connecting node supports cluster protocol versions %d to %d, "+
			"but node %d supports %d to %d", h.Oldest, h.Newest, n.self.Node, wire.VersionMin, wire.Version)
	}
	if n.leftBehind(h.Cluster) {
		return wire.LeftBehind, n.adviseLeftBehind(h.Peer.Node)
	}
	if mine != 0 && h.Cluster != 0 && h.Cluster != mine {
		return wire.WrongCluster, fmt.Sprintf("node %d belongs to cluster %016x, but the connecting node "+
			"belongs to cluster %016x", n.self.Node, mine, h.Cluster)
	}
	if text := n.outdated(h); mine != 0 && text != "" {
		return wire.WrongVersion, text
	}
	if n.view.former(h.Peer.Disk) {
		return wire.Removed, core.RemovedDisk(h.Peer.Node)
	}
	if mine != 0 && mine == h.Cluster && n.forgot(h) {
		return wire.NotReady, ErrForgot.Error()
	}
	if h.Calls != 0 && h.Calls != n.self.Node {
		return wire.WrongNode, fmt.Sprintf("reached node %d, expected node %d",
			n.self.Node, h.Calls)
	}
	if h.Peer.Node <= 0 || h.Peer.Disk == 0 || h.Peer.Incarnation == 0 {
		return wire.Misplaced, "the handshake is missing a node, disk or process ID"
	}
	if h.Peer.Node == n.self.Node || h.Peer.Disk == n.self.Disk {
		return wire.Cloned, fmt.Sprintf("both processes identify as %v; check for a copied data directory "+
			"or configuration", n.self)
	}
	if k := n.peers.holder(h.Peer); k != nil {
		silence := n.mono() - core.Time(k.heard.Load())
		if silence < heardMax {
			return wire.Cloned, fmt.Sprintf("another process is already connected to node %d as %v",
				n.self.Node, k.peer)
		}
		if time.Duration(silence) < n.failureTimeout() {
			return wire.NotReady, fmt.Sprintf("the previous process of %v may still hold a lease", k.peer)
		}
		k.end(errReplaced)
	}
	return n.judgePurpose(h, mine)
}

// judgePurpose decides whether this node accepts the kind of connection that h asks for. mine is its cluster.
func (n *Node) judgePurpose(h wire.Hello, mine uint64) (wire.Refusal, string) {
	switch h.Purpose {
	case wire.ForControl, wire.ForBulk:
		if mine == 0 || h.Cluster == 0 || n.stopped() {
			return wire.NotReady, ""
		}
		if err := n.markVersion(h.Version); err != nil { // before anything comes that this version brought
			return wire.NotReady, err.Error()
		}
		if h.Peer.Node > n.self.Node {
			return wire.Misplaced, "the node with the lower ID must initiate the connection"
		}
		if count := h.BulkCount(); h.Purpose == wire.ForBulk && (count > pace.BulkMax || h.BulkIndex < 0 || h.BulkIndex >= count) {
			return wire.Misplaced, fmt.Sprintf("invalid bulk connection index %d for %d connections (maximum %d)",
				h.BulkIndex, count, pace.BulkMax)
		}
	case wire.ForQueries:
		if mine == 0 || h.Cluster == 0 || !n.queries.taken.Load() {
			return wire.NotReady, "not accepting queries yet"
		}
	case wire.ForJoin, wire.ForProbe:
	default:
		return wire.Misplaced, fmt.Sprintf("unknown connection purpose %d", h.Purpose)
	}
	return wire.Accepted, ""
}
