package election

import (
	"slices"

	"trine/internal/core"
)

// OpenWait is how long to wait before the first campaign of a group whose other replicas may still be opening.
const OpenWait = 2 * rankDelay

const (
	rankDelay    = 150 * core.Millisecond // between the campaigns of two consecutive ranks
	retryDelay   = 30 * core.Millisecond  // the other voters may not have noticed the failure yet
	doublingsMax = 4                      // of retryDelay

	fewGroups    = 64                     // below this number, retries are no significant load
	campaignsMax = 2048                   // concurrent
	campaignCost = 300 * core.Microsecond // the delay that one campaign can cause for the next
	runInterval  = 5 * core.Millisecond   // minimum time between two runs
	sweepCost    = 20 * core.Microsecond  // what one queued group adds to the time between two checks of all groups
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
	queue   []*attempt[G]
	byGroup map[G]*attempt[G]
	sweepAt core.Time // when Run next checks the groups that only wait
}

// attempt is the search for a leader of one group.
type attempt[G any] struct {
	group     G
	urgent    bool
	due       core.Time // of the next campaign
	deferred  bool      // the voters of lower rank were given their time
	campaigns int
}

// Add schedules campaigns for a group from the given time until it has a leader, and returns when the next
// one is due. An urgent group goes first and is exempt from the limit: others may depend on it.
func (s *Scheduler[G]) Add(group G, from core.Time, urgent bool) (due core.Time) {
	if a := s.byGroup[group]; a != nil {
		if a.campaigns == 0 {
			a.due = min(a.due, from)
		}
		return a.due
	}
	if s.byGroup == nil {
		s.byGroup = map[G]*attempt[G]{}
	}
	a := &attempt[G]{group: group, urgent: urgent, due: from}
	s.byGroup[group] = a
	if urgent {
		s.queue = slices.Insert(s.queue, 0, a)
	} else {
		s.queue = append(s.queue, a)
	}
	return from
}

// Len returns the number of groups for which campaigns are scheduled.
func (s *Scheduler[G]) Len() int { return len(s.queue) }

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
	a.deferred, a.due = true, due
	return due, true
}

// Run starts the campaigns that are due. It returns when to call it again, or false if every group has a leader.
func (s *Scheduler[G]) Run(now core.Time, host Host[G]) (next core.Time, pending bool) {
	keep, running := s.queue[:0], 0
	// In a long queue, most groups wait for their first campaign. Asking about each in every run would take quadratic time.
	sweep := len(s.queue) <= campaignsMax || now >= s.sweepAt
	if sweep {
		s.sweepAt = now + core.Time(len(s.queue))*sweepCost
	}
	for _, a := range s.queue {
		starts := a.due <= now && (running < campaignsMax || a.urgent)
		if (sweep || starts || a.campaigns > 0) && !host.Leaderless(a.group) {
			delete(s.byGroup, a.group)
			continue
		}
		keep = append(keep, a)
		if starts {
			a.due = now + s.campaign(a, host, running)
		}
		if a.campaigns > 0 && a.due > now {
			running++
		}
		if len(keep) == 1 || a.due < next {
			next = a.due
		}
	}
	if len(keep) == 0 {
		*s = Scheduler[G]{} // a failover can leave both collections large
		return 0, false
	}
	clear(s.queue[len(keep):])
	s.queue = keep
	return max(next, now+runInterval), true
}

// campaign starts a campaign if it is this node's turn, and returns how long to wait before the next try.
func (s *Scheduler[G]) campaign(a *attempt[G], host Host[G], running int) core.Time {
	rank, ok := Rank(host.Voters(a.group))
	if !ok {
		return rankDelay
	}
	rank += host.Handicap(a.group)
	if rank > 0 && !a.deferred { // Each earlier voter may have as many groups to work through.
		a.deferred = true
		return core.Time(rank) * (rankDelay + core.Time(len(s.queue))*campaignCost + overloadWait(a, host))
	}
	doublings := a.campaigns
	if a.urgent || len(s.queue) < fewGroups {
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
