package shard

import "trine/internal/core"

// sight is how a node was shown last: whether it can be counted on, and since when.
type sight struct {
	there bool
	since core.Stamp // 0: since before this run was a member
}

// unreliable reports whether a peer is suspected, or is heard again but will be fenced by an entry
// that is not committed yet.
func (s *Shard) unreliable(p *peer) bool { return p.Suspected() || s.condemned(p.id) }

// sighted says of a node whether this one hears it, and since when it is as it is. A node that fell
// silent and is then held dead went once.
func (s *Shard) sighted(n *core.NodeInfo) {
	p := s.peers[n.Node]
	n.Silent = !n.Self && p != nil && s.unreliable(p)
	n.Gone = n.Silent && p.Gone()
	there := n.Reachable()
	if n.Self {
		there = n.Alive && !n.Doubted
	}
	was, known := s.sights[n.Node]
	if !known || was.there != there {
		was = sight{there: there}
		if known && s.member {
			was.since = s.now.Wall
		}
		s.sights[n.Node] = was
	}
	n.Since = was.since
}
