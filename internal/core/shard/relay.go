package shard

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
)

// Raft stops sending the metadata to a node whose disk acknowledges nothing, and cannot send it to one
// that the metadata leader does not reach. Such a node still serves clients and leads streams, so it
// picks a peer as its relay:
//
//	committed entries:        leader ──▶ relay ──▶ node
//	proposals, read indexes:  leader ◀── relay ◀── node
//
// The relay sends only committed entries, in the name of the leader and epoch that it knows (see
// replica.Relay). The node applies them at once, and acknowledges them only after it has flushed them.

// relayAgain is how long a relay waits for progress before it sends entries again.
const relayAgain = 500 * core.Millisecond

// relayWindow limits the full messages that a peer has not applied yet. Together they hold 4 MiB.
const relayWindow = 16

// relaying is a relay's account of a peer.
type relaying struct {
	wanted     bool       // the peer has chosen this node
	sent       core.Index // it has been sent the entries up to here
	progressAt core.Time  // when it last applied something, or had everything

	inflight []core.Index // the last entry of each full message that it has not applied
	stalled  bool         // entries were sent again, so only one message is in flight until it makes progress
}

// chooseRelay decides which peer relays the metadata to this node, if it needs one.
func (s *Shard) chooseRelay() {
	leader := s.nodeOf(s.agreed.rep.Status().Leader)
	direct := leader != 0 && s.living(leader)
	if s.agreed.leads || direct && s.ownHealth().Disk < core.DiskFull {
		s.relay = 0
		return
	}
	var best *peer
	for _, p := range s.order {
		// The present relay stays until another is ahead of it.
		ahead := best == nil || p.applied > best.applied || p.applied == best.applied && p.node == s.relay
		if p.Reachable() && p.follows && ahead {
			best = p
		}
	}
	was := s.relay
	if s.relay = 0; best != nil {
		s.relay = best.node
	}
	if s.relay != was && !direct {
		s.resendProposals(true)
	}
}

// followsLeader reports whether this node has the metadata at first hand, and so can be a relay.
func (s *Shard) followsLeader() bool {
	return s.member && s.ownHealth().Disk < core.DiskFull && s.directLeader() != 0
}

// directLeader returns the metadata leader if it is this node or reachable from it, and otherwise 0.
func (s *Shard) directLeader() core.NodeID {
	if d := s.agreed.rep.Status().Leader; d != 0 {
		if n := s.nodeOf(d); s.living(n) {
			return n
		}
	}
	return 0
}

// relayRequested takes from a heartbeat what the peer has of the metadata, and whether it wants more.
func (s *Shard) relayRequested(p *peer, b *core.Beat) {
	r := &p.relaying
	if b.Applied != p.applied || b.Applied >= r.sent {
		r.progressAt, r.stalled = s.now.Mono, false
	}
	if late := s.now.Mono-r.progressAt > relayAgain; !r.wanted || b.Applied > r.sent || late {
		r.sent, r.progressAt, r.inflight, r.stalled = b.Applied, s.now.Mono, nil, late && r.wanted
	}
	r.inflight = slices.DeleteFunc(r.inflight, func(last core.Index) bool { return last <= b.Applied })
	p.applied, p.follows, r.wanted = b.Applied, b.OffersRelay, b.WantsRelay
	s.relayTo(p)
}

// relayMetadata sends newly committed entries to the peers that this node relays for.
func (s *Shard) relayMetadata() {
	if s.relayed == s.agreed.done {
		return
	}
	s.relayed = s.agreed.done
	for _, p := range s.order {
		s.relayTo(p)
	}
}

func (s *Shard) relayTo(p *peer) {
	r := &p.relaying
	if !r.wanted || r.sent >= s.agreed.done || !p.Reachable() || s.directLeader() == 0 {
		return
	}
	window := relayWindow
	if r.stalled {
		window = 1
	}
	for r.sent < s.agreed.done && len(r.inflight) < window {
		m, through := replica.Relay(s.agreed.rep, p.id.Disk, r.sent)
		if m == nil {
			return
		}
		if r.sent = through; through < s.agreed.done {
			r.inflight = append(r.inflight, through)
		}
		s.send(p.node, m)
	}
}

// relayedByFailed reports whether a message was relayed in the name of a leader that has failed
// since. Taking it would end this node's search for the next one.
func (s *Shard) relayedByFailed(p *peer, m *core.Replicate) bool {
	return m.From != p.id.Disk && s.failedDisk(m.From)
}

// forwardToLeader passes a peer's request on to the metadata leader, if this node is its relay.
func (s *Shard) forwardToLeader(p *peer, id uint64, b core.Body) bool {
	to, run := s.directLeader(), p.id.Incarnation
	if !p.relaying.wanted || to == 0 || to == s.cfg.Self.Node || to == p.node {
		return false
	}
	s.request(to, b, func(r *core.Response) {
		if p.id.Incarnation == run {
			s.respond(p, id, r.Err, r.Body)
		}
	})
	return true
}

// relayLeads passes a node's announcements of its own leaderships on to the peers that cannot reach it.
func (s *Shard) relayLeads(from *peer, leads []core.Lead) {
	for _, p := range s.order {
		if !slices.Contains(p.verdict.unreachable, from.node) {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(leads), func(l core.Lead) bool { return l.Leader != from.node })
		if len(own) > 0 {
			s.send(p.node, &core.Leading{Leads: own})
		}
	}
}

// relayKnownLeads tells a peer what is led by the nodes that it cannot reach.
func (s *Shard) relayKnownLeads(p *peer) {
	var leads []core.Lead
	for _, id := range slices.Sorted(maps.Keys(s.hints)) {
		if l := s.hints[id]; slices.Contains(p.verdict.unreachable, l.Leader) {
			leads = append(leads, l)
		}
	}
	if len(leads) > 0 {
		s.send(p.node, &core.Leading{Leads: leads})
	}
}
