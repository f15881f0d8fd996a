package election

import (
	"cmp"
	"container/heap"
	"math"

	"trine/internal/core"
)

// OpenWait is how long to wait before the first campaign of a group whose other replicas may still be opening.
const OpenWait = 2 * rankDelay

const (
	rankDelay    = 150 * core.Millisecond // between the campaigns of two consecutive ranks
	retryDelay   = 30 * core.Millisecond  // the other voters may not have noticed the failure yet
	doublingsMax = 4                      // of retryDelay

	fewGroups         = 64                     // below this number, retries are no significant load
	campaignsMax      = 2048                   // concurrent
	overloadedMax     = 256                    // the same while a node is overloaded
	campaignCost      = 300 * core.Microsecond // the delay that one campaign can cause for the next
	checksPerCampaign = 8                      // that cost as much as one campaign
	runInterval       = 5 * core.Millisecond   // minimum time between two runs
	sweepCost         = 20 * core.Microsecond  // what one queued group adds to the wait of a group that cannot campaign yet
)

// Host is the interface through which a Scheduler uses the Raft groups of its node. G identifies a group.
type Host[G any] interface {
	// Leaderless reports whether the group still exists on this node and knows no leader.
	Leaderless(G) bool
	// Voters returns the group's voters, in the same order on every node.
	Voters(G) []Voter
	// Handicap returns how many ranks later than usual this node campaigns, for example with damaged data.
	Handicap(G) int
	// Campaign starts a campaign.
	Campaign(G)
	// Delay returns how long a message may wait on an overloaded node, or 0 if no node is overloaded.
	Delay() core.Time
	// Random returns a pseudo-random number.
	Random() uint64
}

// Scheduler starts campaigns for the leaderless groups of one node. The zero value is ready to use.
type Scheduler[G comparable] struct {
	// Limit is the number of campaigns that one call of Run may start, or 0 for any number. It also limits the cheaper
	// calls of the Host. Urgent and expedited groups are exempt.
	Limit int

	urgent, expedited, queue queue[G]

	byGroup map[G]*attempt[G]
	added   uint64

	// A campaign counts as running until it ends or is repeated, so that slow nodes get no more than they can answer.
	running     map[*attempt[G]]bool
	progressAt  core.Time // when one last began or ended
	othersWonAt core.Time // when a group last found its leader while this node waited for its turn, or 0
}

// attempt is the search for a leader of one group.
type attempt[G any] struct {
	group     G
	number    uint64
	index     int       // in its queue
	due       core.Time // of the next campaign
	campaigns int
	urgent    bool
	expedited bool
	deferred  bool // the voters of lower rank were given their time
	advanced  bool // one of them has turned out to have a shorter log
}

// Add schedules campaigns for a group from the given time until it has a leader, and returns when the next
// one is due. An urgent group goes first and is exempt from the limit: others may depend on it.
func (s *Scheduler[G]) Add(group G, from core.Time, urgent bool) (due core.Time) {
	if a := s.byGroup[group]; a != nil {
		if a.campaigns == 0 {
			s.setDue(a, min(a.due, from))
		}
		return a.due
	}
	if s.byGroup == nil {
		s.byGroup, s.running = map[G]*attempt[G]{}, map[*attempt[G]]bool{}
	}
	s.added++
	a := &attempt[G]{group: group, number: s.added, urgent: urgent, due: from}
	s.byGroup[group] = a
	heap.Push(s.queueOf(a), a)
	return from
}

// Remove ends the campaigns of a group that has found a leader. Run notices that only when the next one is due.
func (s *Scheduler[G]) Remove(group G, now core.Time) {
	a := s.byGroup[group]
	if a == nil {
		return
	}
	if s.running[a] {
		s.progressAt = now
	} else if a.deferred && a.campaigns == 0 {
		s.othersWonAt = now
	}
	heap.Remove(s.queueOf(a), a.index)
	delete(s.running, a)
	delete(s.byGroup, group)
	if s.Len() == 0 {
		*s = Scheduler[G]{Limit: s.Limit} // a failover can leave the collections large
	}
}

func (s *Scheduler[G]) queueOf(a *attempt[G]) *queue[G] {
	if a.urgent {
		return &s.urgent
	}
	if a.expedited {
		return &s.expedited
	}
	return &s.queue
}

func (s *Scheduler[G]) setDue(a *attempt[G], due core.Time) {
	a.due = due
	heap.Fix(s.queueOf(a), a.index)
}

// Len returns the number of groups for which campaigns are scheduled.
func (s *Scheduler[G]) Len() int { return len(s.byGroup) }

// Advance shortens this node's wait for its turn. Call it when a candidate has a shorter log than this node, which
// therefore refuses its vote. It returns when the next campaign is due, or false if nothing has changed.
func (s *Scheduler[G]) Advance(group G, now core.Time, host Host[G]) (due core.Time, advanced bool) {
	a := s.byGroup[group]
	if a == nil || a.campaigns > 0 || host.Handicap(group) > 0 {
		return 0, false
	}
	voters := host.Voters(group)
	rank, ok := Rank(voters)
	if !ok || rank == 0 {
		return 0, false
	}
	if ableVoters(voters) == len(voters)/2+1 {
		rank-- // the candidate cannot win without this vote
	}
	due = now + core.Time(rank)*retryDelay
	if a.deferred && a.due <= due {
		return 0, false
	}
	a.deferred, a.advanced = true, true
	s.setDue(a, due)
	return due, true
}

// Run starts the campaigns that are due. It returns when to call it again, or false if every group has a leader.
func (s *Scheduler[G]) Run(now core.Time, host Host[G]) (next core.Time, pending bool) {
	for len(s.urgent) > 0 && s.urgent[0].due <= now {
		s.try(s.urgent[0], now, host)
	}
	for len(s.expedited) > 0 && s.expedited[0].due <= now {
		s.try(s.expedited[0], now, host)
	}
	work := cmp.Or(s.Limit*checksPerCampaign, math.MaxInt)
	for work > 0 && len(s.queue) > 0 && s.queue[0].due <= now && s.admit(s.queue[0], now, host) {
		work -= s.try(s.queue[0], now, host)
	}
	if s.Len() == 0 {
		return 0, false
	}
	next = math.MaxInt64
	for _, q := range []queue[G]{s.urgent, s.expedited, s.queue} {
		if len(q) > 0 {
			next = min(next, q[0].due)
		}
	}
	return max(next, now+runInterval), true
}

// admit reports whether another campaign may start. If none of those that are running ends in time, they no longer count.
func (s *Scheduler[G]) admit(a *attempt[G], now core.Time, host Host[G]) bool {
	delete(s.running, a)
	if len(s.running) < overloadedMax || len(s.running) < campaignsMax && host.Delay() == 0 {
		return true
	}
	if now < s.progressAt+retryDelay+campaignsMax*campaignCost+overloadWait(a, host) {
		return false
	}
	clear(s.running)
	return true
}

// try handles an attempt that is due, and returns the cost as a number of checks.
func (s *Scheduler[G]) try(a *attempt[G], now core.Time, host Host[G]) (cost int) {
	if !host.Leaderless(a.group) {
		s.Remove(a.group, now)
		return 1
	}
	if a.deferred && a.campaigns == 0 && !a.advanced && !a.urgent && !a.expedited && s.Len() >= fewGroups &&
		s.othersWonAt != 0 && now < s.othersWonAt+OpenWait+overloadWait(a, host) {
		// An earlier voter is still working through its groups, and a second candidate would split the vote.
		s.setDue(a, now+rankDelay+core.Time(s.Len())*sweepCost)
		return 1
	}
	before, ahead := a.campaigns, len(s.running)
	if a.urgent {
		ahead = 0
	}
	s.setDue(a, now+s.campaign(a, host, ahead))
	if a.campaigns == before {
		return 1
	}
	s.running[a], s.progressAt = true, now
	return checksPerCampaign
}

// campaign starts a campaign if it is this node's turn, and returns how long to wait before the next try.
func (s *Scheduler[G]) campaign(a *attempt[G], host Host[G], running int) core.Time {
	rank, ok := Rank(host.Voters(a.group))
	if !ok && a.urgent {
		return rankDelay
	}
	if !ok { // Many groups without a majority must not keep the node busy.
		return max(rankDelay, core.Time(s.Len())*sweepCost)
	}
	rank += host.Handicap(a.group)
	if rank > 0 && !a.deferred { // Each earlier voter may have as many groups to work through.
		a.deferred = true
		if a.expedited { // If clients wait there too, its requests for votes arrive first.
			return core.Time(rank) * (rankDelay + host.Delay())
		}
		return core.Time(rank) * (rankDelay + core.Time(s.Len())*campaignCost + overloadWait(a, host))
	}
	doublings := a.campaigns
	if a.urgent || s.Len() < fewGroups {
		// Retry quickly at first, but back off in the end, so that votes from slow disks arrive in time.
		doublings = max(0, doublings-doublingsMax)
	}
	wait := max(retryDelay<<min(doublings, doublingsMax), overloadWait(a, host))
	if rank > 0 { // Two voters that campaign in step would split the vote every time.
		wait += rankDelay + core.Time(host.Random()%uint64(rankDelay))
	}
	a.campaigns++
	host.Campaign(a.group)
	return wait + core.Time(running)*campaignCost
}
