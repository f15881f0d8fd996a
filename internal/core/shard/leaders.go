package shard

import (
	"trine/internal/core"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/peers"
)

// leadsPerMessage limits the announcements to a peer that has connected.
const leadsPerMessage = 256

// leaderNews holds the announcements of Raft leaders that wait for a later step.
type leaderNews struct {
	received []core.Lead
	unsent   map[core.NodeID][]core.Lead
}

// announceTo tells a peer that has connected or registered which Raft groups this node leads.
func (s *Shard) announceTo(p *peers.Peer) {
	if s.leaders.unsent == nil {
		s.leaders.unsent = map[core.NodeID][]core.Lead{}
	}
	unsent, dormant := s.leaders.unsent, s.elections.PeerMayBeDormant()
	send := func() {
		if leads := unsent[p.Node]; len(leads) > 0 {
			s.rpc.Send(p.Node, &core.Leading{Leads: leads})
			delete(unsent, p.Node)
		}
	}
	s.walk(local.Task{Name: "announce", Disk: p.ID.Disk}, func(c *copyOf) {
		if !c.Raft || c == s.agreed {
			return
		}
		st := c.Log.Status()
		if !st.Leads {
			return
		}
		if dormant && st.Quiet {
			c.Log.RepeatQuiet(p.ID.Disk)
			c.Mark()
		}
		unsent[p.Node] = append(unsent[p.Node], core.Lead{Stream: c.ID, Gen: c.Gen, Epoch: st.Epoch, Leader: s.cfg.Self.Node})
		if len(unsent[p.Node]) == leadsPerMessage {
			send()
		}
	}, send)
}

// learnLeaders publishes the leaders that a peer has announced, in slices and in order.
func (s *Shard) learnLeaders(leads []core.Lead) {
	x := &s.leaders
	running := len(x.received) > 0
	x.received = append(x.received, leads...)
	if running || len(leads) == 0 {
		return
	}
	s.loop.InSlices(func() bool {
		s.meta.Learn(x.received[0])
		s.loop.Spend(1)
		x.received = x.received[1:]
		if len(x.received) == 0 {
			x.received = nil
		}
		return x.received == nil
	})
}
