package node

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// A peer that restarts at another IP address keeps its host name, but DNS caches return the old address for a while.
// The peer's own connections reveal the new one. NAT can make that address useless, so it is only a candidate until
// the same process has answered a handshake there. The host name is preferred whenever it leads to the peer.
//
// A peer that is configured by IP address is never dialed elsewhere, because that address may be a deliberate route.

// route says how to reach a peer.
type route struct {
	address string // as configured or advertised; a certificate must match its host
	via     string // the IP address and port to dial; "" resolves address
}

// relocation is the state of the search for a peer's address. It is guarded by peer.mu.
type relocation struct {
	process  core.Peer // that connected last
	via      string    // where process has answered while its host name did not lead to it
	settled  bool      // process was found, and no dial has failed since
	checking bool
	retryAt  time.Time
}

// ownEndpoint returns the IP address and port at which this node listens on the network of the outgoing connection c.
func (n *Node) ownEndpoint(c net.Conn) string {
	if n.listener == nil {
		return ""
	}
	own := endpointOf(n.listener.Addr())
	if own.Addr().IsUnspecified() {
		own = netip.AddrPortFrom(endpointOf(c.LocalAddr()).Addr(), own.Port())
	}
	return own.String()
}

func endpointOf(a net.Addr) netip.AddrPort {
	tcp, _ := a.(*net.TCPAddr)
	e := tcp.AddrPort()
	return netip.AddrPortFrom(e.Addr().Unmap(), e.Port())
}

// candidates returns where the sender of h may listen: at the endpoint that it reports, or at the source of its
// connection. The second serves for a port that NAT forwards.
func candidates(h wire.Hello, source netip.Addr) (all []netip.AddrPort) {
	_, port, _ := splitHostName(h.Address)
	for _, text := range []string{h.Endpoint, net.JoinHostPort(source.String(), port)} {
		e, err := netip.ParseAddrPort(text)
		usable := e.Addr().IsGlobalUnicast() || e.Addr().IsLoopback() && source.IsLoopback()
		if err == nil && usable && !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	return all
}

// locate starts a search for the sender of an accepted and authenticated Hello, unless it is known to be reachable.
func (n *Node) locate(h wire.Hello, from net.Addr) {
	if h.Cluster == 0 || h.Cluster != n.cluster.Load() {
		return
	}
	p := n.peers.get(h.Peer.Node, "", false)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r, address := &p.relocation, p.address
	if r.process != h.Peer {
		*r = relocation{process: h.Peer, checking: r.checking}
	}
	if _, _, named := splitHostName(address); !named || r.settled || r.checking || uptime.Now().Before(r.retryAt) {
		return
	}
	r.checking = true
	n.acceptWait.Go(func() { // ends with the deadlines of its connections
		via, found := n.search(h.Peer, address, candidates(h, endpointOf(from).Addr()))
		p.located(h.Peer, via, found)
	})
}

// search returns the first candidate at which a process answers, or "" if its host name leads to it.
func (n *Node) search(process core.Peer, address string, candidates []netip.AddrPort) (via string, found bool) {
	host, port, _ := splitHostName(address)
	resolved, _, _ := n.resolver.resolve(host)
	if len(resolved) > 0 && len(candidates) > 0 && net.JoinHostPort(resolved[0].String(), port) == candidates[0].String() {
		return "", true
	}
	h := n.hello(wire.ForProbe)
	h.Calls = process.Node
	routes := []route{{address: address}}
	for _, e := range candidates {
		routes = append(routes, route{address, e.String()})
	}
	for _, r := range routes {
		if c, back, err := n.dialRoute(r, h); err == nil {
			if c.Close(); back.Peer == process {
				return r.via, true
			}
		}
	}
	return "", false
}

// located records the result of a search.
func (p *peer) located(process core.Peer, via string, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.relocation
	if r.checking = false; r.process != process {
		return
	}
	if r.retryAt = uptime.Now().Add(redialSlow); !found {
		return
	}
	if via != "" && via != r.via {
		p.n.log.Info("peer is not reachable by its host name; using the address that it connected from",
			"peer", process.String(), "name", p.address, "address", via)
		p.wake()
	}
	r.via, r.settled = via, true
}

// route returns the route that is tried first.
func (p *peer) route() route {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if _, _, named := splitHostName(p.address); !named {
		return route{address: p.address}
	}
	return route{p.address, p.relocation.via}
}

// dial performs a handshake with the peer, and returns the route that it used. If a relocated peer does not answer, its
// host name is tried too. A failure there is not returned, because an outdated address says nothing about the process.
func (p *peer) dial(h wire.Hello) (net.Conn, wire.Hello, route, error) {
	first := p.route()
	c, back, err := p.n.dialRoute(first, h)
	if back.Peer.Node == p.id {
		return c, back, first, err
	}
	vacated := errors.Is(err, syscall.ECONNREFUSED) || back.Peer.Node != 0
	p.missed(first, vacated)
	if first.via == "" || vacated { // the next dial uses the name, and must not delay this evidence
		return c, back, first, err
	}
	byName := route{address: first.address}
	if c, back, err := p.n.dialRoute(byName, h); back.Peer.Node == p.id {
		p.missed(first, true)
		return c, back, byName, err
	}
	return c, back, first, err
}

// missed records that the peer did not answer on a route. With forget, it returns to the host name.
func (p *peer) missed(r route, forget bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.relocation.via != r.via {
		return
	}
	if p.relocation.settled = false; forget {
		p.relocation.via = ""
	}
}
