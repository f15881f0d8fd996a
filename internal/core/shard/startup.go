package shard

// A Raft replica that is opened without a leader asks for votes, which wakes its group on every node. If tens of
// thousands did that at once, their ticks and messages would delay each other until the elections time out and start
// again. Beyond a limit, such replicas are therefore dormant: their clock stands still until it is their turn, or until
// they receive a message.

const (
	searchesMax = 2048 // groups that look for a leader before further ones become dormant
	startsMax   = 512  // dormant groups that start to look for a leader in one heartbeat
	startsMin   = 32   // the same while searchesMax is reached, because those groups may have no majority
)

// postpones reports whether a replica that is being opened has to wait for its turn to look for a leader.
func (s *Shard) postpones(c *copyOf) bool {
	return !c.hurt && (len(s.postponed) > 0 || s.elections.Len() >= searchesMax)
}

// seekAfterOpening starts the search for the leader of a replica that has just been opened, or postpones it.
func (s *Shard) seekAfterOpening(c *copyOf) {
	if !s.postpones(c) {
		s.seek(c, openWait)
		return
	}
	c.dormant = true
	s.postponed = append(s.postponed, c)
}

// startPostponed starts some of the postponed searches. Every heartbeat calls it.
func (s *Shard) startPostponed() {
	allowed := min(searchesMax-s.elections.Len(), startsMax)
	if s.member {
		allowed = max(allowed, startsMin)
	}
	for allowed > 0 && len(s.postponed) > 0 {
		c := s.postponed[0]
		s.postponed[0], s.postponed = nil, s.postponed[1:]
		if c.dormant = false; !s.hosts(c) {
			continue
		}
		s.mark(c)
		if c.raft && c.rep.Status().Leader == 0 {
			s.seek(c, 0)
			allowed--
		}
	}
	if len(s.postponed) == 0 {
		s.postponed = nil
	}
}
