package shard

import "trine/internal/core"

// led looks whether the copy began or ended to lead, or knows another leader.
func (s *Shard) led(c *copyOf) {
	st := c.rep.Status()
	if c.leads && (!st.Leads || st.Epoch != c.epoch) {
		s.unlead(c)
	}
	if st.Leads && !c.leads {
		c.leads, c.ready, c.epoch, c.leadFrom = true, false, st.Epoch, st.Last
		c.ahead, c.electedIn, c.sealing = nil, s.lease.Number(), sealed(c)
		c.roleState = roleState{}
		c.resolveRole()
		if c.raft && st.Last == 0 {
			c.electedIn = 0 // it leads by rule, and since its making another may have been elected
		}
		if c == s.agreed {
			s.leadsCatalog(st.Epoch)
		} else if c.raft {
			s.announced(core.Lead{Stream: c.id, Gen: c.gen, Epoch: st.Epoch, Leader: s.cfg.Self.Node})
		}
		s.lookHeir(c, false)
	}
	s.risen(c)
	if c == s.agreed && c.leads && st.Confirmed != s.confirmedSeen {
		s.confirmedSeen = st.Confirmed
		s.askSync()
	}
	if c == s.agreed && (st.Leader != s.leaderSeen || st.Epoch != s.epochSeen) {
		s.leaderSeen, s.epochSeen = st.Leader, st.Epoch
		s.showNodes()
		s.catalogLed()
	}
}

// unlead ends what the copy did as leader. What was not answered is not known.
func (s *Shard) unlead(c *copyOf) {
	s = s.control().of(c.id)
	c.leads, c.ready, c.ahead, c.again, c.sealing, c.yielding = false, false, nil, nil, nil, nil
	if c != s.agreed {
		s.detector.LeadershipMoved()
		s.progress.touch(c.progress)
	}
	acks := c.acks
	c.acks, c.throttle = nil, nil
	for i := range acks {
		s.reply(&acks[i], core.Appended{}, &core.Error{Op: "append", Name: s.nameOf(c), Kind: core.Unknown,
			Detail: "leadership was lost before the write was committed"})
	}
	s.failCommitWaits(c)
	if c.lender != nil {
		s.endLender(c)
	}
	if c != s.agreed && c.raft {
		s.announced(core.Lead{Stream: c.id, Gen: c.gen, Epoch: c.epoch, Leader: 0})
	}
}
