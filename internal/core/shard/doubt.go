package shard

// Doubt decides nothing: clients that ask for a node are sent to others. A node that hears no
// majority, or has lost its lease, doubts itself and no other node.

// forgiveLateness tells the failure detector when this process was stopped or had no processor.
func (s *Shard) forgiveLateness() {
	if late := s.now.Mono - s.beatAt; late >= 2*s.opt.Beat {
		s.detector.Paused(s.now.Mono, late)
	}
}

// showDoubts shows the nodes anew where one is doubted or unheard that was not, or no longer.
func (s *Shard) showDoubts() {
	hears := s.detector.HearsMajority(s.now.Mono, s.machine.Voters())
	alone := !hears || s.leaseExpired()
	changed := alone != s.doubtsSelf
	s.doubtsSelf = alone
	for _, p := range s.order {
		if d := hears && s.detector.Doubted(s.now.Mono, p.Peer); d != p.doubted {
			p.doubted, changed = d, true
		}
		if s.unreliable(p) != p.unseen {
			p.unseen, changed = !p.unseen, true
		}
	}
	if changed {
		s.showNodes()
	}
}
