package shard

import (
	"slices"

	"trine/internal/core"
)

// The code below connects the detection of stalled connections (package health) to the node. A stalled link is closed,
// so no other part of the shard has to know about it.

// measured passes the node's measurements to the failure detector.
func (s *Shard) measured(e *Event) {
	s.detector.Measured(*e.Disk)
	if e.Network == nil {
		return
	}
	for _, r := range s.detector.MeasuredLinks(s.now.Mono, e.Network) {
		s.note(4, "connection from peer is stalled although the peer is running; closing the link", "node", r.Node,
			"reconnect_after_ms", int64(r.Pause/core.Millisecond))
		s.out.Resets = append(s.out.Resets, r)
	}
}

// sendProbe sends a large message on each bulk connection to a peer.
func (s *Shard) sendProbe(p *peer) { s.send(p.node, &core.Probe{Padding: core.ProbePadding}) }

// logPacketLoss logs the links that have begun to lose large packets.
func (s *Shard) logPacketLoss(was, now []core.NodeID) {
	for _, n := range now {
		if !slices.Contains(was, n) {
			s.note(8, "large packets are lost on the path to peer; check the MTU of the network", "node", n)
		}
	}
}
