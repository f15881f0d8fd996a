package election

import (
	"testing"

	"trine/internal/core"
)

func TestRunsAreSpacedWhileGroupsWaitForTheLimit(t *testing.T) {
	var s Scheduler[int]
	for group := range campaignsMax + 1 {
		s.Add(group, 0, false)
	}
	if next, _ := s.Run(core.Second, &host{voters: []Voter{self, peer, peer}}); next != core.Second+runInterval {
		t.Errorf("the next run is due at %v, want %v", next, core.Second+runInterval)
	}
}

func TestGroupsThatAreNotDueDoNotCountTowardTheLimit(t *testing.T) {
	var s Scheduler[int]
	for group := range campaignsMax {
		s.Add(group, core.Minute, false)
	}
	s.Add(campaignsMax, 0, false)
	h := &host{voters: []Voter{self, peer, peer}}
	if s.Run(0, h); len(h.started) != 1 {
		t.Errorf("%d campaigns started, want 1", len(h.started))
	}
}

func TestLaterRankWaitsLongerForManyGroups(t *testing.T) {
	const groups = 1000
	var s Scheduler[int]
	for group := range groups {
		s.Add(group, 0, false)
	}
	h := &host{voters: []Voter{peer, peer, self}}
	if next, _ := s.Run(0, h); next != 2*(rankDelay+groups*campaignCost) || len(h.started) > 0 {
		t.Errorf("after %d campaigns the next is due at %v, want none and %v", len(h.started), next, 2*(rankDelay+groups*campaignCost))
	}
}

func TestRetriesBackOffSoonerAndFurtherForManyGroups(t *testing.T) {
	for groups, doubled := range map[int]bool{fewGroups - 1: false, fewGroups: true} {
		var s Scheduler[int]
		for group := range groups {
			s.Add(group, 0, false)
		}
		h := &host{voters: []Voter{self, peer, peer}}
		s.Run(0, h)
		s.Run(core.Second, h)
		want := core.Second + retryDelay + core.Time(groups-1)*campaignCost
		if doubled {
			want += retryDelay
		}
		if due := s.Add(groups-1, 0, false); due != want {
			t.Errorf("the third campaign of the last of %d groups is due at %v, want %v", groups, due, want)
		}
	}
}

func TestAdvanceNeedsAMajorityAndAnEarlierCandidate(t *testing.T) {
	for _, voters := range [][]Voter{{unable, unable, self}, {self, peer, unable}} {
		var s Scheduler[int]
		s.Add(1, OpenWait, false)
		if _, advanced := s.Advance(1, 0, &host{voters: voters}); advanced {
			t.Errorf("advanced the campaign with the voters %+v", voters)
		}
	}
}

// votingHost elects a leader for each group as soon as it campaigns, and counts the calls of Leaderless.
type votingHost struct {
	host
	elected map[int]bool
	checks  int
}

func (h *votingHost) Leaderless(group int) bool { h.checks++; return !h.elected[group] }
func (h *votingHost) Campaign(group int)        { h.elected[group] = true }

func TestChecksPerGroupDoNotGrowWithTheQueue(t *testing.T) {
	const groups = 20_000
	var s Scheduler[int]
	for group := range groups {
		s.Add(group, 0, false)
	}
	h := &votingHost{host: host{voters: []Voter{self, peer, peer}}, elected: map[int]bool{}}
	for now, pending := core.Time(0), true; pending; {
		now, pending = s.Run(now, h)
	}
	if len(h.elected) != groups || h.checks > 6*groups {
		t.Errorf("elected %d of %d groups with %d checks, want at most %d", len(h.elected), groups, h.checks, 6*groups)
	}
}

func TestWaitingGroupStartsWhenACampaignEndsOrAllHaveStalled(t *testing.T) {
	var s Scheduler[int]
	for group := range campaignsMax + 10 {
		s.Add(group, 0, false)
	}
	h := &host{voters: []Voter{self, peer, peer}}
	s.Run(0, h)
	for i := range 3 { // far beyond the time for a retry
		now := core.Time(i+1) * core.Second
		s.Remove(i, now)
		s.Run(now, h)
		if want := campaignsMax + i + 1; len(h.started) != want {
			t.Fatalf("%d campaigns have started at %v, want %d", len(h.started), now, want)
		}
	}
	s.Run(4*core.Second, h)
	if want := 2*campaignsMax + 3; len(h.started) != want {
		t.Errorf("%d campaigns have started after a stall, want %d", len(h.started), want)
	}
}

func TestLaterRankWaitsWhileTheEarlierOneWinsElections(t *testing.T) {
	var s Scheduler[int]
	for group := range 100 {
		s.Add(group, 0, false)
	}
	h := &host{voters: []Voter{peer, self, peer}}
	s.Run(0, h)
	s.Remove(0, core.Second)
	s.Run(core.Second, h)
	early := len(h.started)
	s.Run(core.Second+OpenWait, h)
	if early != 0 || len(h.started) != 99 {
		t.Errorf("%d campaigns started during the progress and %d after it, want 0 and 99", early, len(h.started))
	}
}

func TestElectedGroupIsForgottenAndCanBeScheduledAgain(t *testing.T) {
	var s Scheduler[int]
	h := &votingHost{host: host{voters: []Voter{self, peer, peer}}, elected: map[int]bool{2: true}}
	s.Add(1, 0, false)
	s.Add(2, 0, false)
	if s.Run(0, h); s.Len() != 1 || s.queue[:2][1] != nil {
		t.Errorf("the queue is %v", s.queue[:2])
	}
	if s.Add(2, core.Second, false); s.Len() != 2 {
		t.Error("the group was not scheduled again")
	}
	if _, pending := s.Run(core.Second, h); pending || s.queue != nil || s.byGroup != nil {
		t.Errorf("all groups have a leader, but the scheduler keeps %+v", s)
	}
}

func TestLimitDividesCampaignsAmongRuns(t *testing.T) {
	s := Scheduler[int]{Limit: 10}
	for group := range 1000 {
		s.Add(group, 0, false)
	}
	h := &votingHost{host: host{voters: []Voter{self, peer, peer}}, elected: map[int]bool{}}
	now, pending := s.Run(0, h)
	if len(h.elected) != s.Limit || h.checks > s.Limit*checksPerCampaign {
		t.Errorf("one run had %d campaigns and %d checks with a limit of %d", len(h.elected), h.checks, s.Limit)
	}
	for pending {
		now, pending = s.Run(now, h)
	}
	if len(h.elected) != 1000 {
		t.Errorf("elected %d groups, want 1000", len(h.elected))
	}
}
