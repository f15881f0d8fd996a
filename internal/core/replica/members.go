package replica

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"trine/internal/core"
)

// A group's members are what its own log says: every change is an entry, and a
// checkpoint holds what came of them. The group begins with Config.Members, which
// every copy is given alike, also one that joined later: it replays the changes.

// foundMembers takes the members from the checkpoint, or, where that is older than
// the group, those that the group began with.
func (c *group) foundMembers() (err error) {
	if c.cp != nil && c.cp.Gen == c.cfg.Gen && len(c.cp.Members) > 0 {
		c.members, err = decodeMembers(c.cp.Members)
		return err
	}
	for _, m := range c.cfg.Members {
		if m.InSync {
			c.members.Voters = append(c.members.Voters, uint64(m.Disk))
		}
	}
	if len(c.members.Voters) == 0 {
		return fmt.Errorf("none of the %d initial members is a voter", len(c.cfg.Members))
	}
	slices.Sort(c.members.Voters)
	if c.cp != nil {
		cp := *c.cp // as another copy of this generation needs it
		cp.Gen, cp.Members = c.cfg.Gen, encodeMembers(c.members)
		c.cp = &cp
	}
	return nil
}

func isMember(m raftMembers, id uint64) bool {
	return slices.Contains(m.Voters, id) || slices.Contains(m.Learners, id) ||
		slices.Contains(m.VotersOutgoing, id) || slices.Contains(m.LearnersNext, id)
}

// peerView is what raft's leader knows of a member.
type peerView struct {
	disk    core.DiskID
	match   core.Index
	flows   bool // it takes entries as they come
	behind  bool // it waits for a checkpoint
	took    bool // that one, and is not sent what follows
	active  bool // heard of lately
	learner bool
}

func (c *group) eachPeer(fn func(peerView)) {
	c.node.WithProgress(func(id uint64, typ raft.ProgressType, p tracker.Progress) {
		fn(peerView{core.DiskID(id), core.Index(p.Match), p.State == tracker.StateReplicate,
			p.State == tracker.StateSnapshot, p.State == tracker.StateSnapshot && p.Match >= p.PendingSnapshot,
			p.RecentActive, typ == raft.ProgressTypeLearner})
	})
}

// look has the leader look at its members, every few ticks.
func (c *group) look() {
	if c.ticks++; c.ticks%beatTicks != 0 {
		return
	}
	voters := 0
	c.recent = recentCommits{c.recent[1], c.committed}
	last := c.tail.Last()
	c.commits.observe(c.now, c.committed, last)
	c.eachPeer(func(p peerView) {
		a := c.account(p.disk)
		a.advance(c.now, p.match, last)
		a.stall.observe(c.now, p.match, last)
		if p.active || p.disk == c.cfg.Self {
			a.heardAt = c.now
		}
		if !p.learner && c.now-a.heardAt <= heardWithin {
			voters++
		}
	})
	if voters != c.voters {
		c.voters, c.changed = voters, true
	}
	// A checkpoint may have been lost on the way, or given up by who got it.
	if c.ticks%int(installAfter/TickEvery) == 0 {
		c.eachPeer(func(p peerView) {
			// p.active is of no use here, because Raft's quorum check may have cleared it in this very tick.
			if p.behind && c.now-c.account(p.disk).heardAt <= heardWithin {
				c.node.ReportSnapshot(uint64(p.disk), raft.SnapshotFailure)
			}
		})
	}
}

// outrun has a member sent the next checkpoint that took one, where the tail has gone on since.
func (c *group) outrun(d core.DiskID) {
	took := false
	c.eachPeer(func(p peerView) { took = took || p.disk == d && p.took })
	if took {
		c.node.ReportSnapshot(uint64(d), raft.SnapshotFailure)
		_ = c.node.Step(aliveMessage(d, c.epoch()))
	}
}

// heardWithin is longer than raft takes to mark a peer heard of that it has just
// marked silent.
const heardWithin = 8 * TickEvery

// account gives what is remembered of a member beside raft's own account.
func (c *group) account(d core.DiskID) *account {
	for i := range c.accounts {
		if c.accounts[i].disk == d {
			return &c.accounts[i]
		}
	}
	c.accounts = append(c.accounts, account{disk: d, caughtAt: c.now, heardAt: c.now, target: c.initialTarget()})
	return &c.accounts[len(c.accounts)-1]
}

// advance records that a member has the log up to match, while the leader has it up to last.
func (a *account) advance(now core.Time, match, last core.Index) {
	switch {
	case match >= last:
		a.caughtAt, a.mark = now, 0
	case match >= a.mark:
		a.caughtAt, a.mark, a.markAt = now-a.lag(now, match), last, now
	}
}

// lag returns for how long at most a member has lacked the entry after match.
func (a *account) lag(now core.Time, match core.Index) core.Time {
	switch {
	case a.mark == 0: // it lacked nothing at the last look, which may be long ago if the group was quiesced
		return min(now-a.caughtAt, beatTicks*TickEvery)
	case match >= a.mark:
		return now - a.markAt
	}
	return now - a.caughtAt
}

func (c *group) Votes(d core.DiskID) bool {
	return slices.Contains(c.members.Voters, uint64(d)) || slices.Contains(c.members.VotersOutgoing, uint64(d))
}

func (c *group) Voters() []core.DiskID {
	out := make([]core.DiskID, len(c.members.Voters))
	for i, id := range c.members.Voters {
		out[i] = core.DiskID(id)
	}
	return out
}

// nextChange is the next change of members and whom it concerns; 0: none.
func (c *group) nextChange() change {
	ch, _ := c.wanted()
	return ch
}

// wanted gives the next step from the members there are to those wished for:
// learners are added first, then promoted as they catch up; who is not wished for
// goes last, and a leader not before it has handed over.
func (c *group) wanted() (change, core.DiskID) {
	if !c.assigned || len(c.asg.Members) == 0 || !c.leads {
		return 0, 0
	}
	for _, m := range c.asg.Members {
		if !isMember(c.members, uint64(m.Disk)) {
			return addLearner, m.Disk
		}
	}
	for _, d := range c.asg.Learners {
		if !isMember(c.members, uint64(d)) {
			return addLearner, d
		}
	}
	if d := c.nextLearnerToPromote(); d != 0 {
		return promote, d
	}
	for _, id := range c.members.Learners {
		if d := core.DiskID(id); !c.wished(d) && !slices.Contains(c.asg.Learners, d) {
			return remove, d
		}
	}
	if d := c.nextVoterToRemove(); d != 0 {
		return remove, d // as a learner it comes again, where it is to be one
	}
	if !c.wished(c.cfg.Self) {
		return remove, c.cfg.Self
	}
	return 0, 0
}

func (c *group) hasFailed(d core.DiskID) bool {
	return d != c.cfg.Self && c.cfg.Failed != nil && c.cfg.Failed(d)
}

// nextLearnerToPromote returns the first learner that is to vote, or 0. It prefers a running learner. A witness waits
// until its vote no longer lets fewer replicas commit than in the complete group.
func (c *group) nextLearnerToPromote() (first core.DiskID) {
	witnessMayVote := len(c.members.Voters) >= max(2, len(c.asg.Members)-2)
	for _, m := range c.asg.Members {
		if !slices.Contains(c.members.Learners, uint64(m.Disk)) {
			continue
		}
		if !c.hasFailed(m.Disk) && (witnessMayVote || !c.isWitness(m.Disk)) {
			return m.Disk
		}
		first = cmp.Or(first, m.Disk)
	}
	return first
}

// neededForMajority reports whether d is a running voter without which half or more of the voters would be failed ones.
func (c *group) neededForMajority(d core.DiskID) bool {
	failed := 0
	for _, id := range c.members.Voters {
		if c.hasFailed(core.DiskID(id)) {
			failed++
		}
	}
	return c.Votes(d) && !c.hasFailed(d) && 2*failed >= len(c.members.Voters)-1
}

// nextVoterToRemove returns the unwanted voter that is furthest behind, or 0 if there is none besides the leader.
// Removing a healthy voter before one that is down could leave the group without a majority.
func (c *group) nextVoterToRemove() core.DiskID {
	var next core.DiskID
	for _, id := range c.members.Voters {
		if d := core.DiskID(id); d != c.cfg.Self && !c.wished(d) && (next == 0 || c.lagsBehind(d, next)) {
			next = d
		}
	}
	return next
}

// lagsBehind reports whether only a has failed, or else has less of the log than b, or as much and has been silent for longer.
func (c *group) lagsBehind(a, b core.DiskID) bool {
	if c.hasFailed(a) != c.hasFailed(b) { // an idle group cannot tell that from their progress
		return c.hasFailed(a)
	}
	if c.node == nil {
		return false
	}
	var matchA, matchB core.Index
	c.eachPeer(func(p peerView) {
		switch p.disk {
		case a:
			matchA = p.match
		case b:
			matchB = p.match
		}
	})
	return matchA < matchB || matchA == matchB && c.account(a).heardAt < c.account(b).heardAt
}

func (c *group) wished(d core.DiskID) bool {
	return slices.ContainsFunc(c.asg.Members, func(m core.Member) bool { return m.Disk == d })
}

// reconfigure proposes the next step, once the one before is applied.
func (c *group) reconfigure() {
	if !c.leads || c.applied < c.start || c.quiet {
		return
	}
	ch, d := c.wanted()
	retiring := ch == remove && d == c.cfg.Self
	if !retiring {
		c.retiringAt = 0
	}
	if ch == 0 || c.changing() || c.node.BasicStatus().LeadTransferee != 0 {
		return
	}
	switch {
	case retiring:
		// The caller must see Status.Retiring in one step, to append its last entries.
		if c.retiringAt = cmp.Or(c.retiringAt, c.now); c.now > c.retiringAt {
			c.Yield(c.now, 0)
		}
		return
	case ch == promote && (!c.ripe(d) || c.awaitsThirdVoter()), ch == remove && c.neededForMajority(d):
		return
	}
	es := []core.Entry{{Kind: core.EntryMembers, Data: encodeChange(ch, d)}}
	number(es, &c.tail, c.epoch(), c.cfg.Gen)
	if c.node.Step(c.proposal(es)) == nil {
		c.staged = append(c.staged, es...)
		c.busyAt = c.now
	}
}

// awaitsThirdVoter reports whether a sole voter must postpone the first promotion. Two voters stop if either one fails, so
// it waits while a second learner is catching up. It does not wait for one that has failed, which could leave the
// acknowledged entries on one disk indefinitely.
func (c *group) awaitsThirdVoter() bool {
	if len(c.members.Voters) > 1 {
		return false
	}
	running, ready := 0, 0
	for _, m := range c.asg.Members {
		if m.Disk == c.cfg.Self || c.hasFailed(m.Disk) {
			continue
		}
		running++
		if c.ripe(m.Disk) {
			ready++
		}
	}
	return ready < min(2, running)
}

// changing says whether a change of members is in the log and not applied.
func (c *group) changing() bool {
	for i := c.applied + 1; i <= c.tail.Last(); i++ {
		if e := c.tail.Entry(i); e != nil && e.Kind == core.EntryMembers {
			return true
		}
	}
	return false
}

// ripe reports whether a learner has what was committed a moment ago, so that it delays nothing as a voter.
func (c *group) ripe(d core.DiskID) bool {
	ok := false
	c.eachPeer(func(p peerView) {
		has := p.flows && p.match >= min(c.committed, max(c.start, c.recent[0])) || c.isWitness(d) && p.match > 0
		ok = ok || p.disk == d && p.active && has
	})
	return ok
}

// stranger says whether m comes from a disk that is no member and is not about to
// be one. It may not have seen the entry that removed it: the leader tells it. A
// copy that does not lead may be behind itself, unless it is quiet.
func (c *group) stranger(m *core.Replicate) bool {
	if !c.leads {
		return c.quiet && !isMember(c.members, uint64(m.From))
	}
	votes := m.Type == core.RepVote || m.Type == core.RepPreVote
	if isMember(c.members, uint64(m.From)) || c.wished(m.From) ||
		slices.Contains(c.asg.Learners, m.From) || c.applied < c.start ||
		m.Epoch > c.epoch() && !votes {
		return false
	}
	if c.membersStored() {
		c.post(&core.Replicate{Type: core.RepQuiet, From: c.cfg.Self, To: m.From, Epoch: c.epoch(),
			Index: c.applied, Reject: true}, 0)
	}
	return true
}

// Yields goes by raft's word, which gives a transfer up by itself.
func (c *group) Yields() bool {
	return c.leads && c.node != nil && c.node.BasicStatus().LeadTransferee != 0
}

// Yield hands over to a voter: the one named, or the one with the longest log,
// wished for rather than not.
func (c *group) Yield(now core.Time, to core.DiskID) {
	c.now = max(c.now, now)
	if !c.leads || to == c.cfg.Self {
		return
	}
	unused := c.node == nil
	if c.wake(); unused && c.leads {
		c.excuse()
	}
	if to == 0 {
		if c.node == nil {
			return
		}
		best := peerView{match: -1}
		c.eachPeer(func(p peerView) {
			better := c.wished(p.disk) && !c.wished(best.disk) ||
				c.wished(p.disk) == c.wished(best.disk) && p.match > best.match
			// Raft marks all of them silent each time that it has counted them, until they answer again.
			there := p.active || c.now-c.account(p.disk).heardAt <= heardWithin
			if p.disk != c.cfg.Self && !p.learner && there && better && !c.isWitness(p.disk) {
				best = p
			}
		})
		to = best.disk
	}
	if slices.Contains(c.members.Voters, uint64(to)) && !c.isWitness(to) {
		c.node.TransferLeader(uint64(to))
		c.changed = true
	}
}

func (c *group) ForceYield() {
	if c.Yields() && c.followersCanElect() {
		m := standMessage(c.cfg.Self, c.epoch())
		m.To = c.node.BasicStatus().LeadTransferee
		c.send(&m)
		c.abstainsUntil = c.now + 3*electionTicks*TickEvery // without a leader, the failure timeout does not apply
	}
}

// followersCanElect reports whether the followers in contact are a majority. Neither the leader nor a witness votes for
// a replica that lacks some of its entries, so they do not count.
func (c *group) followersCanElect() bool {
	able := 0
	c.eachPeer(func(p peerView) {
		inContact := p.active || c.now-c.account(p.disk).heardAt <= heardWithin
		if p.disk != c.cfg.Self && !p.learner && !c.isWitness(p.disk) && inContact {
			able++
		}
	})
	return able > len(c.members.Voters)/2
}

// abstains reports whether a former leader leaves an election to the others. The target of ForceYield loses if another
// follower has more entries, and the former leader would then win, because it has the most.
func (c *group) abstains() bool { return !c.leads && c.now < c.abstainsUntil }

func (c *group) Progress(now core.Time) []Progress {
	if !c.leads || c.node == nil {
		return nil
	}
	c.now = max(c.now, now)
	var ps []Progress
	last := c.tail.Last()
	c.eachPeer(func(p peerView) {
		out := Progress{Disk: p.disk, Match: p.match, InSync: !p.learner, Probing: !p.flows && !p.behind}
		out.Late = !p.learner && slices.Contains(c.fed.lagging, p.disk) // the list is updated only for voters
		if p.match < last {
			a := c.account(p.disk)
			out.Lag, out.Stalled = a.lag(c.now, p.match), a.stall.elapsed(c.now, p.match, last)
			out.CatchingUp, out.Restoring = p.disk != c.cfg.Self && (p.match < a.target || p.behind), p.behind
		}
		out.CatchingUp = out.CatchingUp || p.disk == c.repairing // it has less than Match
		ps = append(ps, out)
	})
	return ps
}
