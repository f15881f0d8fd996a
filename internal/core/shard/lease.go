package shard

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/lease"
	"trine/internal/core/propagation"
	"trine/internal/core/replica"
)

// The lease rules are in package lease. The code below applies them to heartbeats, Raft groups and the metadata.

// leased reports whether this node has its lease, and so may acknowledge and deliver without asking its peers.
func (s *Shard) leased() bool { return s.lease.Valid(s.now.Mono, s.machine.Voters()) }

// leaseExpired reports whether this run had a lease and has lost it.
func (s *Shard) leaseExpired() bool { return s.lease.Expired(s.now.Mono, s.machine.Voters()) }

// sure reports whether this node has its lease, and has applied all metadata that was committed before it began.
func (s *Shard) sure() bool { return s.lease.Current(s.now.Mono, s.machine.Voters()) }

// beginLease assumes at startup that the previous run of this node supported all peers until just now.
func (s *Shard) beginLease() {
	log := s.agreed.rep.Tail()
	s.timeout = lease.NewTimeout(s.now.Mono, s.machine.LongestTimeout(log))
	s.followTimeout()
	s.grantor.Inherit(s.machine.LastRuns(log), s.now.Mono+s.failureTimeout())
}

// answerBeat supports the lease of a peer that the failure detector does not suspect.
func (s *Shard) answerBeat(p *peer, b *core.Beat) {
	if s.ownHealth().Disk >= core.DiskFull && core.Index(p.stood) > s.agreed.rep.Status().Persisted {
		return // after a restart this node would not know that it had supported that run
	}
	if d := s.supportDuration(p); s.aliveInCatalog(p.id) && !s.condemned(p.id) && s.grantor.Grant(s.now.Mono, p.node, d) {
		s.send(p.node, &core.BeatAnswer{Seq: b.Seq, Sent: b.Sent, Duration: d, Applied: s.appliedIndex()})
	}
}

// beatAnswered renews this node's lease.
func (s *Shard) beatAnswered(p *peer, b *core.BeatAnswer) {
	if b.Sent == 0 {
		s.appliedReported(p, b)
		return
	}
	if s.condemned(s.cfg.Self) {
		return
	}
	a := lease.Answer{From: p.node, Sent: b.Sent, Duration: cmp.Or(b.Duration, core.FailureTimeoutMin)}
	// An earlier release reports its index only in its own heartbeats.
	s.metadata.horizon.Answered(p.node, cmp.Or(b.Applied, p.applied), a.Sent+a.Duration)
	if s.lease.Renew(s.now.Mono, s.machine.Voters(), a) {
		s.leaseAcquired()
	}
}

// leaseAcquired verifies this node's leaderships for a new lease. Quiesced groups without consumers and messages
// are verified when they are used next.
func (s *Shard) leaseAcquired() {
	for _, c := range s.list {
		if c.raft && c.leads && (c == s.agreed || c.lender != nil && (len(c.lender.tries) > 0 || c.mustKeepEpoch()) || !c.rep.Status().Quiet) {
			s.confirm(c)
		}
	}
	s.askSure()
	s.showDoubts()
	s.releaseHeld()
	s.askSync()
}

// askSure synchronizes the metadata once for each lease. After a failure, the next heartbeat calls it again.
func (s *Shard) askSure() {
	if n, needed := s.lease.BeginSync(); needed {
		s.sync(func(err error) {
			if s.lease.EndSync(n, err) {
				s.releaseHeld()
			}
		})
	}
}

// certain says whether what a copy that leads here lacks nobody has: no other leads, and
// none can yet.
func (s *Shard) certain(c *copyOf) bool {
	switch {
	case c.def != nil && !c.def.NeedsLease():
		return true
	case c.raft:
		return s.leased() && s.confirmed(c)
	}
	return s.sure()
}

// confirmed says whether a group is still led here as of the present lease; if that is
// not known it is asked.
func (s *Shard) confirmed(c *copyOf) bool {
	if s.hasConfirmation(c) {
		return true
	}
	if c.confirmAt <= s.now.Mono {
		s.confirm(c)
	}
	return c.rep.Status().Confirmed == s.lease.Number()
}

// hasConfirmation is like confirmed, but changes nothing.
func (s *Shard) hasConfirmation(c *copyOf) bool {
	return c.electedIn == s.lease.Number() || s.lease.SoleVoter(s.machine.Voters()) || c.rep.Status().Confirmed == s.lease.Number()
}

// confirmsPerBeat is how many waiting groups add one heartbeat to the time before a confirmation is requested again.
// Repeating requests that are only queued would delay the heartbeats until the lease expires.
const confirmsPerBeat = 500

// confirm asks a group's voters, at most once a beat.
func (s *Shard) confirm(c *copyOf) {
	c.confirmAt = s.now.Mono + s.opt.Beat
	if c != s.agreed {
		c.confirmAt += s.opt.Beat * core.Time(len(s.of(c.id).withheld)/confirmsPerBeat)
	}
	c.rep.Confirm(s.now.Mono, s.lease.Number())
	s.mark(c)
}

// forgets reports whether the lease of a group's leader allows this node to process a message. Only requests
// for votes are restricted, and not those of a leadership transfer.
func (s *Shard) forgets(c *copyOf, m *core.Replicate) bool {
	if m.Type != core.RepVote && m.Type != core.RepPreVote || replica.Transfer(m) {
		return true
	}
	return s.grantor.MayVote(s.now.Mono, lease.Ballot{Candidate: m.From, Leader: c.rep.Status().Leader, Leased: s.leased()})
}

// condemned says whether this node's log has a run's fence, which may be agreed upon long after it
// was proposed: by then its node may be heard again, and have a lease. So a voter that has the fence
// in its log supports that node no more, and one that supports it takes no such entry before its
// support is over.
func (s *Shard) condemned(id core.Peer) bool {
	return catalog.Fencing(s.agreed.rep.Tail(), s.agreed.done, id)
}

// spare truncates an append to the metadata before the fence of a peer that this node still supports.
func (s *Shard) spare(m *core.Replicate) {
	n, fencesSelf := s.grantor.Admit(s.now.Mono, m.Entries, m.Commit)
	m.Entries = m.Entries[:n:n]
	if fencesSelf {
		s.lease.Release()
		s.metadata.horizon = propagation.Horizon{}
	}
}

// leasePeers implements lease.Cluster.
type leasePeers struct{ s *Shard }

func (l leasePeers) Peer(n core.NodeID) lease.Peer {
	p := l.s.peers[n]
	if p == nil {
		return lease.Peer{}
	}
	return lease.Peer{ID: p.id, Connected: p.up, Failed: p.Gone() || p.Failed()}
}

func (l leasePeers) NodeOf(d core.DiskID) core.NodeID { return l.s.nodeOf(d) }

func (l leasePeers) Fenced(id core.Peer) bool { return l.s.fenced(id) }

// fenced reports whether the applied metadata shows that a run has ended.
func (s *Shard) fenced(id core.Peer) bool {
	for _, n := range s.machine.Nodes() {
		if n.Node == id.Node && n.Incarnation == id.Incarnation {
			return !n.Alive
		}
	}
	return false
}
