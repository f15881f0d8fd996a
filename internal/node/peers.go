package node

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/util/uptime"
)

// How a node calls another one again: at once and every redialFast for redialFor
// after a link ended or the shard asked, then at intervals that double from there
// up to redialSlow.
const (
	redialFast = 5 * time.Millisecond
	redialFor  = 100 * time.Millisecond
	redialSlow = 250 * time.Millisecond
)

// LinkAddress is the key in core.NodeInfo.Addresses of where a node's peers call it.
const LinkAddress = "link"

// peers are the other nodes that this one knows an address of.
type peers struct {
	n    *Node
	mu   sync.Mutex
	all  map[core.NodeID]*peer
	wait sync.WaitGroup // of their callers
}

// peer is one other node. One goroutine calls it while its link is down.
type peer struct {
	n    *Node
	id   core.NodeID
	kick chan struct{} // of one: call at once
	wait sync.WaitGroup

	mu      sync.RWMutex
	address string
	named   bool // the configuration gave the address: it outweighs all others
	link    *link
	partial *partialLink
	last    core.Peer // the run last linked
	told    bool      // that last is gone
	closed  bool
	fast    time.Time // until then it is called every redialFast
	refusal refusal
	removed bool // it is a member no longer: it is called only when it has called

	relocation relocation

	unanswered     bool      // last is gone, and the latest dial got no response
	needsProbe     bool      // the next link must pass a probe; see stall.go
	suspendedUntil time.Time // no link is established before then
}

// get gives the peer id, which it makes where it is new and has an address.
func (s *peers) get(id core.NodeID, address string, named bool) *peer {
	if id == s.n.self.Node || id <= 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.all[id]
	if p == nil {
		if address == "" || s.n.stopped() {
			return nil
		}
		p = &peer{n: s.n, id: id, kick: make(chan struct{}, 1)}
		s.all[id] = p
		s.wait.Add(1)
		go p.call() // ends when the node stops; peers.close waits
	}
	if address != "" {
		p.mu.Lock()
		if named || !p.named {
			p.address, p.named = address, named
		}
		p.mu.Unlock()
	}
	return p
}

// learn takes addresses from the catalog.
func (s *peers) learn(nodes []core.NodeInfo) {
	for i := range nodes {
		n := &nodes[i]
		if !n.Removed {
			s.get(n.Node, n.Addresses[LinkAddress], false)
		}
		s.mu.Lock()
		p := s.all[n.Node]
		s.mu.Unlock()
		if p != nil {
			p.remove(n)
		}
	}
}

// removedHears is how long a node that was removed may take to hear it from the catalog.
const removedHears = time.Second

// remove ends the link of a node that was removed, and takes it back once it is a member again.
func (p *peer) remove(n *core.NodeInfo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.removed == n.Removed {
		return
	}
	p.removed = n.Removed
	if n.Removed && p.address == n.Addresses[LinkAddress] { // not a deliberate route, so it must not apply if the ID is reused
		p.named = false
	}
	if k := p.link; k != nil && slices.Contains(n.Former, k.peer.Disk) {
		time.AfterFunc(removedHears, func() { k.end(errRemoved) })
	}
}

var errRemoved = errors.New("node was removed from the cluster")

// addresses gives where this node calls the others, in the order of their ids.
func (s *peers) addresses() []core.NodeAddress {
	s.mu.Lock()
	defer s.mu.Unlock()
	as := []core.NodeAddress{{Node: s.n.self.Node, Address: s.n.cfg.Advertise}}
	for id, p := range s.all {
		p.mu.Lock()
		if !p.removed {
			as = append(as, core.NodeAddress{Node: id, Address: p.address})
		}
		p.mu.Unlock()
	}
	slices.SortFunc(as, func(a, b core.NodeAddress) int { return cmp.Compare(a.Node, b.Node) })
	return as
}

// dial has a peer called at once, and again every few ms.
func (s *peers) dial(id core.NodeID) {
	if p := s.get(id, "", false); p != nil {
		p.hurry()
	}
}

// holder gives the run, other than p, that holds p's disk or node in a link that
// was heard of lately.
func (s *peers) holder(p core.Peer) *link {
	for _, k := range s.links() {
		if k.peer != p && (k.peer.Node == p.Node || k.peer.Disk == p.Disk) {
			return k
		}
	}
	return nil
}

// links returns the links that are up.
func (s *peers) links() []*link {
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.all))
	s.mu.Unlock()
	var links []*link
	for _, p := range all {
		p.mu.Lock()
		if p.link != nil {
			links = append(links, p.link)
		}
		p.mu.Unlock()
	}
	return links
}

// Connected reports whether this node has a link to another node.
func (n *Node) Connected(to core.NodeID) bool {
	return slices.ContainsFunc(n.peers.links(), func(k *link) bool { return k.peer.Node == to })
}

// close ends all links and waits for the callers and the links' goroutines. The
// node's stop channel is closed.
func (s *peers) close() {
	s.wait.Wait()
	for _, p := range s.all {
		p.mu.Lock()
		p.closed = true
		k, partial := p.link, p.partial
		p.partial = nil
		p.mu.Unlock()
		if k != nil {
			k.end(errEnded)
		}
		if partial != nil {
			closeAll(partial.conns)
		}
		p.wait.Wait()
	}
}

// hurry has the peer called at once, and often for redialFor.
func (p *peer) hurry() {
	p.mu.Lock()
	p.fast = uptime.Now().Add(redialFor)
	p.mu.Unlock()
	p.wake()
}

// wake has the peer called at once.
func (p *peer) wake() {
	select {
	case p.kick <- struct{}{}:
	default:
	}
}

// caller says whether this side makes the link.
func (p *peer) caller() bool { return p.n.self.Node < p.id }

// joined takes a new link into use. An older one of the same peer ends first; it
// is gone if it was another run's.
func (p *peer) joined(k *link) bool {
	p.mu.Lock()
	old := p.link
	p.mu.Unlock()
	if old != nil {
		old.end(errReplaced)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.link != nil || p.n.stopped() {
		return false
	}
	if p.last.Incarnation != 0 && p.last.Incarnation != k.peer.Incarnation {
		p.tellGone()
	}
	p.link, p.last, p.told = k, k.peer, false
	p.refusal, p.needsProbe, p.unanswered = refusal{}, false, false
	p.n.linked.Store(true)
	p.n.loops.putLink(shard.Event{Kind: shard.LinkUp, Peer: k.peer, Version: k.reported}, k)
	k.start()
	p.n.log.Info("connected to peer", "peer", k.peer.String(), "address", p.address, "connections", len(k.lanes))
	return true
}

// lost takes note that the link k ended.
func (p *peer) lost(k *link, why error) {
	p.mu.Lock()
	if p.link != k {
		p.mu.Unlock()
		return
	}
	p.link, p.needsProbe = nil, k.mayHaveLostPackets(why)
	p.n.loops.putLink(shard.Event{Kind: shard.LinkDown, Peer: k.peer}, k)
	p.mu.Unlock()
	p.hurry()
	if !p.n.stopped() {
		p.n.log.Warn("lost connection to peer", "peer", k.peer.String(), "err", why)
	}
}

// gone takes note of evidence that the run last linked is dead.
func (p *peer) gone() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tellGone()
}

func (p *peer) tellGone() {
	if p.link != nil || p.told || p.last.Incarnation == 0 {
		return
	}
	p.told, p.suspendedUntil = true, time.Time{}
	last := p.last
	p.n.loops.putLink(shard.Event{Kind: shard.LinkDown, Peer: last, Gone: true}, nil)
	p.n.log.Warn("peer process has exited", "peer", last.String())
}

// redialed tells the core when the address of a peer that has exited stops responding, and when it responds again.
func (p *peer) redialed(answered bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.told || p.unanswered == !answered {
		return
	}
	p.unanswered = !answered
	p.n.loops.put(shard.Event{Kind: shard.Redialed, Peer: p.last, Gone: !answered})
}

// deliver puts messages of the lane's link into the inbox while it is the peer's, for the caller to
// work off.
func (p *peer) deliver(l *lane, es []shard.Event, bytes int) bool {
	p.mu.RLock() // the link's readers deliver in parallel
	defer p.mu.RUnlock()
	if p.link != l.link {
		return false
	}
	p.n.loops.deliver(l, es, bytes)
	return true
}

// call is the goroutine that calls the peer while its link is down; peers.close
// waits for its end.
func (p *peer) call() {
	defer p.n.peers.wait.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	wait := redialFast
	for {
		select {
		case <-p.n.stop:
			return
		case <-p.kick:
		case <-timer.C:
		}
		p.mu.Lock()
		up, fast, removed := p.link != nil, p.fast, p.removed
		p.mu.Unlock()
		switch {
		case up:
			continue // until lost wakes it
		case p.n.cluster.Load() == 0:
			timer.Reset(redialFast)
			continue
		case p.caller():
			p.connect()
		default:
			p.probe()
		}
		if removed {
			continue // until it calls, with another disk
		}
		if wait = min(2*wait, redialSlow); uptime.Now().Before(fast) {
			wait = redialFast
		}
		timer.Reset(wait)
	}
}
