package proposer

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/step"
)

const (
	relayRetry  = 500 * core.Millisecond // without progress, before entries are sent again
	relayWindow = 16                     // full messages that a peer has not applied yet; together they have 4 MiB
)

// link is the state of the relay between this node and a peer, in both directions.
type link struct {
	applied       core.Index // by the peer's last heartbeat
	offers, wants bool       // the peer can be a relay, or has chosen this node as its relay

	sent       core.Index
	progressAt core.Time    // when the peer last applied something, or had everything
	inflight   []core.Index // the last entry of each full message that the peer has not applied
	stalled    bool         // entries were sent again, so the window is one message until there is progress
}

// Connected resets the relay after a new connection to a peer.
func (p *Proposer) Connected(n core.NodeID) { p.links[n] = &link{applied: p.link(n).applied} }

func (p *Proposer) link(n core.NodeID) *link {
	if p.links[n] == nil {
		p.links[n] = &link{}
	}
	return p.links[n]
}

// ChooseRelay decides which peer relays the metadata to this node, if it needs one.
func (p *Proposer) ChooseRelay() {
	was, direct, best := p.relay, p.Peers.DiskReachable(p.Meta.Replica.Log.Status().Leader), core.Index(0)
	if p.relay = 0; p.Meta.Replica.Leads || direct && p.Peers.Own().Disk < core.DiskFull {
		return
	}
	for _, peer := range p.Peers.All { // the current relay stays until another peer is ahead of it
		l := p.link(peer.Node)
		if peer.Reachable() && l.offers && (p.relay == 0 || l.applied > best || l.applied == best && peer.Node == was) {
			p.relay, best = peer.Node, l.applied
		}
	}
	if p.relay != was && !direct {
		p.Resend(true)
	}
}

// CompleteHeartbeat tells a peer whether this node can be a relay, and whether it has chosen that peer.
func (p *Proposer) CompleteHeartbeat(peer *peers.Peer, b *core.Beat) {
	b.WantsRelay = peer.Node == p.relay
	b.OffersRelay = p.Meta.Member && p.Peers.Own().Disk < core.DiskFull && p.directLeader() != 0
}

// Observe records how much of the metadata a peer has, and sends it more if it has asked for that.
func (p *Proposer) Observe(peer *peers.Peer, b *core.Beat) {
	l, now := p.link(peer.Node), p.Loop.Now.Mono
	if b.Applied != l.applied || b.Applied >= l.sent {
		l.progressAt, l.stalled = now, false
	}
	if late := now-l.progressAt > relayRetry; !l.wants || b.Applied > l.sent || late {
		l.sent, l.progressAt, l.inflight, l.stalled = b.Applied, now, nil, late && l.wants
	}
	l.inflight = slices.DeleteFunc(l.inflight, func(last core.Index) bool { return last <= b.Applied })
	l.applied, l.offers, l.wants = b.Applied, b.OffersRelay, b.WantsRelay
	p.relayTo(peer)
}

// Relay sends newly committed entries to the peers that have chosen this node.
func (p *Proposer) Relay() {
	if p.relayed != p.Meta.Replica.Applied {
		p.relayed = p.Meta.Replica.Applied
		for _, peer := range p.Peers.All {
			p.relayTo(peer)
		}
	}
}

func (p *Proposer) relayTo(peer *peers.Peer) {
	l, r := p.link(peer.Node), p.Meta.Replica
	if !l.wants || !peer.Reachable() || p.directLeader() == 0 {
		return
	}
	for l.sent < r.Applied && len(l.inflight) < relayWindow && (!l.stalled || len(l.inflight) == 0) {
		m, through := replica.Relay(r.Log, peer.ID.Disk, l.sent)
		if m == nil {
			return
		}
		if l.sent = through; through < r.Applied {
			l.inflight = append(l.inflight, through)
		}
		p.RPC.Send(peer.Node, m)
	}
}

// forward passes a peer's request on to the metadata leader, if this node is the peer's relay.
func (p *Proposer) forward(from step.Caller, body core.Body) bool {
	to := p.directLeader()
	if !p.link(from.Node).wants || to == 0 || to == p.Self.Node || to == from.Node {
		return false
	}
	p.RPC.Call(to, body, func(r *core.Response) { p.RPC.Respond(from, r.Body, r.Err) })
	return true
}

// RelayLeaders passes a node's announcements of its own leaderships on to the peers that cannot reach it.
func (p *Proposer) RelayLeaders(from core.NodeID, leads []core.Lead) {
	for _, peer := range p.Peers.All {
		if !slices.Contains(peer.Verdict.Unreachable, from) {
			continue
		}
		if own := slices.DeleteFunc(slices.Clone(leads), func(l core.Lead) bool { return l.Leader != from }); len(own) > 0 {
			p.RPC.Send(peer.Node, &core.Leading{Leads: own})
		}
	}
}
