package forecast

import (
	"cmp"

	"trine/internal/core"
)

// Service is what clients can do with a stream.
type Service uint8

// The values of Service, the worst first.
const (
	Stopped  Service = iota // nothing, until nodes come back
	ReadOnly                // read it; writes that need its replicas are refused
	Electing                // nothing yet: enough replicas are there, and one of them is about to lead
	Serving
)

// Loss is how much acknowledged data is lost.
type Loss uint8

// The values of Loss, the best first.
const (
	LosesNothing Loss = iota
	LosesUnknown      // the asked node lacks the information to rule out a loss
	LosesLatest       // what the other replicas do not have yet
	LosesAll
)

// Forecast is what becomes of a stream if some nodes fail now.
type Forecast struct {
	Service  Service       // after any election, so never Electing
	Unknown  bool          // Service is an estimate from the metadata alone
	Loses    Loss          // if the nodes never come back, at worst; disks that are merely down still count
	WaitsFor []core.NodeID // not serving: the nodes that have what it needs
}

// Forecast predicts the result of the simultaneous failure of some nodes. leader is the survey of the stream
// on its leader's node, or nil if that could not be asked. Every verdict on further failures comes from here.
func (o *Outlook) Forecast(s *core.Stream, leader *core.Survey, failed []core.NodeID) Forecast {
	var buf [8]replicaView
	set, c := o.replicaSet(s, leader, buf[:0]), o.after(failed)
	f := Forecast{Service: c.settled(&set), Unknown: o.unknown(&set), Loses: c.loses(&set)}
	if f.Service < Serving {
		f.WaitsFor, _ = c.waitsFor(&set, f.Service)
	}
	return f
}

// unknown reports whether the asked node lacks information on which the stream's prospects depend.
func (o *Outlook) unknown(s *replicaSet) bool {
	hidden := s.count(func(r *replicaView) bool { return r.hidden && !r.heard }) > 0
	// A leader that lags in the metadata may be unable to renew its lease, and learns late of elections and of
	// changes to the in-sync set.
	outdated := s.count(func(r *replicaView) bool {
		return has(o.metadata.Lagging, r.id) && (r.id == s.Leader || r.inSync && !s.Policy.Raft()) && len(s.Members) > 1
	}) > 0
	needsMetadata := s.NeedsLease() || s.Policy.Commit == core.CommitInSync && len(s.Members) > 1
	return hidden || outdated || o.unheard || !o.Majority() || o.metadata.Unknown && needsMetadata ||
		len(s.Members) > 1 && (!s.reported || s.Changing)
}

// settled returns the service after any election.
func (c scenario) settled(s *replicaSet) Service {
	if is := c.service(s); is != Electing {
		return is
	}
	return Serving
}

// stores reports whether a replica or witness can take part in a commit.
func (c scenario) stores(r *replicaView) bool {
	return c.writes(r.nodeView) && !(r.cramped && r.lagging) && !(c.future() && (r.lagging || r.damaged || r.cramped && !r.witness))
}

// service returns what clients can do with a stream.
func (c scenario) service(s *replicaSet) Service {
	is := c.serviceByHealth(s)
	if is == Serving && c.stalls(s) {
		return Stopped
	}
	if is == Serving && s.Keep.Tier.Upload && c.tieredLacksSpace(s) {
		return ReadOnly
	}
	return is
}

// tieredLacksSpace reports whether the leader of a tiered stream rejects messages for lack of disk space. It restates
// the shard's lacksRoom, which is stricter for these streams.
func (c scenario) tieredLacksSpace(s *replicaSet) bool {
	isFull := func(r *replicaView) bool { return r.member && r.cramped && c.runs(r.nodeView) }
	full, members := s.count(isFull), len(s.Members)
	return full > 0 && (has(c.stalledUploads, s.Leader) || members-full < cmp.Or(s.Policy.MinInSync, members/2+1) ||
		s.count(func(r *replicaView) bool { return isFull(r) && r.id == s.Leader }) > 0)
}

// stalls reports whether the current leader acknowledges nothing for lack of followers that make progress.
func (c scenario) stalls(s *replicaSet) bool {
	if s.stalled || !s.Policy.Raft() {
		return s.stalled
	}
	if s.count(func(r *replicaView) bool { return r.inactive }) == 0 {
		return false
	}
	active := func(r *replicaView) bool { return r.inSync && c.runs(r.nodeView) && !r.inactive }
	return s.count(active) < s.quorum || s.zones(active) < s.Policy.MinZones
}

// leaseNeedsLaggard reports whether a leader's lease depends on a metadata voter whose replica of the stream lags. The
// backlog can saturate the link to that node, and delay its heartbeats until the lease has expired.
func (c scenario) leaseNeedsLaggard(s *replicaSet, leader *replicaView) bool {
	prompt := func(_ scenario, v *nodeView) bool {
		return s.count(func(r *replicaView) bool { return r.id == v.id && r.member && r.inSync && r.lagging }) == 0
	}
	return !c.reachesVoters(leader.nodeView, prompt) && c.reachesVoters(leader.nodeView, scenario.runs)
}

// serviceByHealth is service on the assumption that healthy nodes with working connections make progress.
func (c scenario) serviceByHealth(s *replicaSet) Service {
	var leader *replicaView
	for i := range s.Members {
		if r := &s.replicas[i]; r.id == s.Leader && c.runs(r.nodeView) && !r.stalled {
			leader = r
		}
	}
	if !s.NeedsLease() {
		return c.serviceWithoutElections(s, leader)
	}
	if c.missingLogs(s) != nil {
		return Stopped
	}
	commits := c.metadataCommits()
	if !commits && (c.future() || leader == nil) || s.witnessed && c.future() && c.raftLoss(s) == LosesLatest {
		return Stopped // in the second case the witness rightly refuses its vote to a replica that lacks entries
	}
	if leader != nil && c.future() && s.Policy.Raft() && c.leaseNeedsLaggard(s, leader) {
		return Stopped
	}
	best := Stopped
	if leader != nil && c.leased(leader.nodeView) {
		if best = c.ledBy(s, leader, commits); best == Serving {
			return best
		}
	}
	for i := range s.Members {
		r := &s.replicas[i]
		if r == leader || !commits || !c.stores(r) || !r.inSync && !r.eligible && s.Policy.Election != core.ElectAny || !c.leased(r.nodeView) {
			continue
		}
		if s.witnessed && s.lone && !r.complete || c.blocksTransfer(s, r) {
			continue // in the first case the witness has entries that it lacks
		}
		if best = max(best, c.ledBy(s, r, commits)); best == Serving {
			return Electing
		}
	}
	return best
}

// blocksTransfer reports whether the leader keeps running, and cannot reach a replica to transfer its leadership.
func (c scenario) blocksTransfer(s *replicaSet, to *replicaView) bool {
	return s.count(func(r *replicaView) bool {
		return r.id == s.Leader && c.joined(r.nodeView) && !c.connected(r.nodeView, to.nodeView)
	}) > 0
}

// ledBy returns the service of a stream under a leader. Removing a replica from the in-sync set needs the metadata.
func (c scenario) ledBy(s *replicaSet, leader *replicaView, metadataCommits bool) Service {
	follows := func(r *replicaView) bool {
		return r == leader && (r.inSync || !s.Policy.Raft()) ||
			r.inSync && c.stores(r) && c.joined(r.nodeView) && c.connected(leader.nodeView, r.nodeView)
	}
	// A full disk refuses messages and keeps delivering. So does a nearly full one that cannot pass the leadership on.
	successor := func(r *replicaView) bool { return elects(s.Policy) && follows(r) && !r.cramped && !r.witness }
	refuses := leader.full || leader.cramped && (c.future() || s.count(successor) == 0)
	refuses = refuses || s.count(func(r *replicaView) bool { return follows(r) && (r.witness || !r.cramped) }) < s.quorum
	switch enough := s.count(follows) >= s.quorum; {
	case s.Policy.Raft() && !enough:
		return Stopped
	case refuses || !enough || s.Policy.MinZones > 1 && s.zones(follows) < s.Policy.MinZones:
		return ReadOnly
	case s.Changing && !s.Policy.Raft() && 2*s.count(follows) < len(s.Members):
		return ReadOnly // the log stays sealed until half of the replicas have the seal
	case s.Policy.Commit == core.CommitInSync && !metadataCommits && s.count(func(r *replicaView) bool { return r.inSync && !follows(r) }) > 0:
		return ReadOnly
	}
	return Serving
}

// serviceWithoutElections is service for a stream that waits for its leader's node. Meanwhile its other
// replicas can be read, but a queue delivers nothing.
func (c scenario) serviceWithoutElections(s *replicaSet, leader *replicaView) Service {
	// An isolated leader needs no lease, but loses its leadership if the other nodes can declare it failed.
	fenced := func(r *replicaView) bool { return has(c.isolated, r.id) && c.metadataCommits() }
	readable := func(r *replicaView) bool { return c.runs(r.nodeView) && !r.stalled && !fenced(r) }
	home := func(r *replicaView) bool { return r.id == homeOf(s.Stream) && readable(r) }
	switch {
	case leader != nil && !fenced(leader):
		return c.ledBy(s, leader, s.Policy.Commit != core.CommitInSync || c.metadataCommits())
	case s.count(readable) == 0:
		return Stopped
	case s.Leader == 0 && s.count(home) > 0 && c.missingLogs(s) == nil:
		return Electing
	case s.Queue != nil:
		return Stopped
	}
	return ReadOnly
}

// missingLogs returns the nodes that keep a stream from comparing its logs.
func (c scenario) missingLogs(s *replicaSet) []core.NodeID {
	if !s.ComparingLogs {
		return nil
	}
	return s.Awaited(func(m core.Member) bool { return c.runs(c.node(m.Disk)) })
}

// keeps reports whether a replica's messages outlast the scenario, even if its node is down.
func (c scenario) keeps(r *replicaView) bool {
	return r.nodeView != replacedDisk && !r.witness && !c.fails(r.nodeView)
}

// loses returns what is lost if the failed nodes never come back.
func (c scenario) loses(s *replicaSet) Loss {
	loss := LosesNothing
	switch {
	case s.count(func(r *replicaView) bool { return c.fails(r.nodeView) && !r.witness }) == 0:
	case s.count(c.keeps) == 0:
		return LosesAll
	case s.count(func(r *replicaView) bool { return c.keeps(r) && !r.incomplete }) == 0:
		return LosesLatest // they may count already, but lack what was committed by an earlier mode or by fewer voters
	case s.Policy.Raft():
		loss = c.raftLoss(s)
	case s.ComparingLogs: // any replica may be the only one with an acknowledged message
		loss = max(c.inSyncLoss(s), LosesUnknown)
	default:
		loss = c.inSyncLoss(s)
	}
	if !c.Majority() || s.Changing || s.mayHaveShrunk() {
		return max(loss, LosesUnknown) // the replicas or the rule may have changed without this node's knowledge
	}
	return loss
}

// mayHaveShrunk reports whether there are signs that the in-sync set or the leader in the asked node's metadata
// is out of date.
func (s *replicaSet) mayHaveShrunk() bool {
	hidden := s.count(func(r *replicaView) bool { return r.hidden && !r.heard }) > 0
	replicated := s.Policy.Commit == core.CommitInSync || s.Policy.Commit == core.CommitLeader && len(s.Members) > 1
	return replicated && !s.reported && (s.deposed || hidden)
}

// spansMinZones reports whether the failed replicas alone satisfy the stream's minimum of zones.
func (c scenario) spansMinZones(s *replicaSet) bool {
	return s.zones(func(r *replicaView) bool { return c.fails(r.nodeView) }) >= s.Policy.MinZones
}

// raftLoss is loses under Raft, where a committed entry is on a quorum, of which a witness may be one.
func (c scenario) raftLoss(s *replicaSet) Loss {
	voter := func(r *replicaView) bool { return r.inSync && !r.witness }
	holders := s.quorum
	if s.witnessed && (s.lone || s.count(func(r *replicaView) bool { return voter(r) && r.current() }) < s.quorum) {
		holders--
	}
	// The next entries may be committed by the failed nodes alone.
	if s.count(func(r *replicaView) bool { return voter(r) && c.fails(r.nodeView) && !r.fenced && !r.distant }) >= holders &&
		c.spansMinZones(s) {
		return LosesLatest
	}
	intact := func(r *replicaView) bool { return c.keeps(r) && !r.damaged }
	if s.witnessed {
		holders = s.quorum - 1 // earlier entries may have been committed with the witness
	}
	switch {
	case s.count(func(r *replicaView) bool { return voter(r) && intact(r) }) > s.dataVoters-holders:
		return LosesNothing // every quorum includes one of them
	case s.count(func(r *replicaView) bool { return intact(r) && r.complete }) > 0 && s.reported:
		return LosesNothing
	case s.count(func(r *replicaView) bool { return intact(r) && r.current() && (r.unplaced || !s.reported) }) > 0:
		return LosesUnknown
	}
	return LosesLatest
}

// inSyncLoss is loses for the other modes, where every in-sync replica has all that was committed.
func (c scenario) inSyncLoss(s *replicaSet) Loss {
	whole := func(r *replicaView) bool {
		// A replica that is down or has fallen behind may have lost its unflushed messages in a power cut.
		kept := s.Policy.Flush == core.FlushEach || s.Policy.Commit == core.CommitLeader || r.up && r.complete
		return r.inSync && c.keeps(r) && !r.damaged && kept
	}
	follows := func(r *replicaView) bool { return whole(r) && r.up && !r.stalled && !r.full && !r.lagging }
	// Without its leader's data, an asynchronous stream depends on whichever follower has the most.
	incomplete := func(r *replicaView) bool {
		return r.id == homeOf(s.Stream) && !c.fails(r.nodeView) && (!whole(r) || s.Policy.Flush == core.FlushLazy && !r.up)
	}
	failing := s.count(func(r *replicaView) bool { return r.inSync && r.up && c.fails(r.nodeView) })
	switch {
	case s.count(whole) == 0, s.Policy.Commit == core.CommitLeader && has(c.failed, homeOf(s.Stream)):
		return LosesLatest
	case s.Policy.Commit == core.CommitLeader && s.count(incomplete) > 0:
		return LosesLatest
	case s.Policy.Commit == core.CommitLeader || s.count(follows) > 0:
		return LosesNothing
	case failing >= s.quorum && c.spansMinZones(s) && (elects(s.Policy) || has(c.failed, homeOf(s.Stream))):
		return LosesLatest // the others are about to leave the in-sync set
	case s.Policy.Election == core.ElectAny && s.count(func(r *replicaView) bool { return !r.inSync && c.keeps(r) }) > 0:
		return LosesLatest // a replica that is not in sync may be elected
	}
	return LosesNothing
}

// waitsFor returns the nodes that a stream lacks, and how many of them it needs.
func (c scenario) waitsFor(s *replicaSet, is Service) (nodes []core.NodeID, needs int) {
	if s.NeedsLease() && !c.metadataCommits() {
		for _, v := range c.voters {
			if !c.votes(v) {
				nodes = append(nodes, v.id)
			}
		}
		return nodes, min(len(nodes), max(1, len(c.voters)/2+1-(len(c.voters)-len(nodes))))
	}
	if nodes = c.missingLogs(s); nodes != nil {
		return nodes, len(nodes)
	}
	home := homeOf(s.Stream)
	led := s.count(func(r *replicaView) bool { return r.id == home && c.stores(r) }) > 0
	for i, m := range s.Members {
		helps := m.InSync || s.IsEligible(m.Disk) || is == ReadOnly
		if !elects(s.Policy) {
			helps = led || m.Node == home
		}
		if r := &s.replicas[i]; helps && (!c.stores(r) || r.inactive) {
			nodes = append(nodes, m.Node)
		}
	}
	have := s.count(func(r *replicaView) bool { return r.inSync && c.stores(r) && !r.inactive })
	return nodes, min(len(nodes), max(1, s.quorum-have))
}
