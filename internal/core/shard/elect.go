package shard

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/election"
)

// The election rules are in package election. The code below applies them to this node's Raft groups.

const openWait = election.OpenWait

// leaderLost starts an election in every group that a disk led.
func (s *Shard) leaderLost(d core.DiskID) {
	lost := false
	for _, c := range s.list {
		if c.raft && c.rep.Status().Leader == d {
			c.rep.Forget(s.now.Mono, d)
			s.mark(c)
			s.elections.Add(c, s.now.Mono, c == s.agreed)
			lost = true
		}
	}
	if lost {
		s.runElections()
	}
}

// seek starts an election in a group after a delay, unless it has a leader by then.
func (s *Shard) seek(c *copyOf, wait core.Time) {
	s = s.control()
	due := s.elections.Add(c, s.now.Mono+wait, c == s.agreed)
	s.timers.Soonest(&s.electionsAt, due, s.runElections)
}

// advanceElection lets this node campaign sooner if a candidate lacks entries that it has.
func (s *Shard) advanceElection(c *copyOf, preVote *core.Replicate) {
	log := c.rep.Tail()
	if cmp.Or(cmp.Compare(preVote.LogEpoch, log.LastEpoch()), cmp.Compare(preVote.Index, log.Last())) >= 0 {
		return
	}
	s = s.control()
	if due, advanced := s.elections.Advance(c, s.now.Mono, electionHost{s}); advanced {
		s.timers.Soonest(&s.electionsAt, due, s.runElections)
	}
}

func (s *Shard) runElections() {
	if next, pending := s.elections.Run(s.now.Mono, electionHost{s}); pending {
		s.timers.Soonest(&s.electionsAt, next, s.runElections)
	}
}

// electionHost implements election.Host.
type electionHost struct{ s *Shard }

// Leaderless is false on a witness, which leaves elections to the other nodes.
func (h electionHost) Leaderless(c *copyOf) bool {
	return !h.s.cfg.Witness && h.s.hosts(c) && c.raft && c.rep.Status().Leader == 0
}

func (h electionHost) Voters(c *copyOf) []election.Voter {
	s := h.s
	members := s.votersOf(c)
	voters := make([]election.Voter, len(members))
	for i, m := range members {
		voters[i] = election.Voter{Self: m.Disk == s.cfg.Self.Disk, Unable: !s.canFlush(m.Node), Penalty: s.penaltyOf(m.Node),
			Witness: s.machine.IsWitness(m.Disk)}
	}
	return voters
}

// Handicap lets a damaged replica campaign after all others, which can serve all of the data.
func (h electionHost) Handicap(c *copyOf) int {
	if c.hurt {
		return len(h.s.membersOf(c))
	}
	return 0
}

func (h electionHost) Campaign(c *copyOf) {
	c.rep.Campaign(h.s.now.Mono)
	h.s.mark(c)
}

func (h electionHost) Random() uint64 { return h.s.random() }

// abstains reports whether a request for a vote is ignored. Until this node is a member, its catalog may be older than
// its disk: a copy of which the disk has nothing may be one that was deleted, together with its votes.
func (s *Shard) abstains(c *copyOf, m *core.Replicate) bool {
	return (m.Type == core.RepVote || m.Type == core.RepPreVote) && c.unwritten && !s.member
}

// obstructsElection reports whether a message is from a group's leader that has been declared failed, but whose
// messages still arrive. Accepting it would end the search for a successor, and nothing would start it again.
func (s *Shard) obstructsElection(p *peer, c *copyOf, m *core.Replicate) bool {
	fromLeader := m.Type == core.RepAppend || m.Type == core.RepHeartbeat || m.Type == core.RepQuiet
	return fromLeader && p.Failed() && c.raft && c != s.agreed && c.rep.Status().Leader != m.From
}
