package election

import (
	"slices"
	"testing"

	"trine/internal/core"
)

var (
	self    = Voter{Self: true}
	peer    = Voter{}
	unable  = Voter{Unable: true}
	witness = Voter{Witness: true}
)

func TestRank(t *testing.T) {
	const none = -1
	for _, tt := range []struct {
		name   string
		voters []Voter
		want   int
	}{
		{"sole voter", []Voter{self}, 0},
		{"first", []Voter{self, peer, peer}, 0},
		{"last", []Voter{peer, peer, self}, 2},
		{"after a failed voter", []Voter{unable, self, peer}, 0},
		{"after a witness", []Voter{witness, unable, self}, 0},
		{"no majority", []Voter{unable, self, unable}, none},
		{"half is no majority", []Voter{self, peer, unable, unable}, none},
		{"not a voter", []Voter{peer, peer, peer}, none},
		{"own disk stalled", []Voter{{Self: true, Unable: true}, peer, peer}, none},
		{"this node is a witness", []Voter{{Self: true, Witness: true}, peer, peer}, none},
		{"own penalty", []Voter{{Self: true, Penalty: 1}, peer, peer}, 2},
		{"penalty of an earlier voter", []Voter{{Penalty: 1}, self, peer}, 0},
		{"equal penalties", []Voter{{Penalty: 1}, {Self: true, Penalty: 1}, {Penalty: 2}}, 1},
	} {
		got, ok := Rank(tt.voters)
		if !ok {
			got = none
		}
		if got != tt.want {
			t.Errorf("%s: rank %d, want %d", tt.name, got, tt.want)
		}
	}
}

// host has groups that are all alike, and records their campaigns.
type host struct {
	delay    core.Time
	voters   []Voter
	handicap int
	started  []int
}

func (h *host) Leaderless(int) bool { return true }
func (h *host) Voters(int) []Voter  { return h.voters }
func (h *host) Handicap(int) int    { return h.handicap }
func (h *host) Campaign(group int)  { h.started = append(h.started, group) }
func (h *host) Delay() core.Time    { return h.delay }
func (h *host) Random() uint64      { return uint64(7 * core.Millisecond) }

func TestCampaignTimes(t *testing.T) {
	for _, tt := range []struct {
		name string
		host host
		want []int // milliseconds, within the first second
	}{
		{"first rank", host{voters: []Voter{self, peer, unable}}, []int{0, 30, 60, 90, 120, 150, 210, 330, 570}},
		{"second rank", host{voters: []Voter{peer, self, unable}}, []int{150, 337, 524, 711, 898}},
		{"damaged", host{voters: []Voter{self, peer, unable}, handicap: 3}, []int{450, 637, 824}},
		{"no majority", host{voters: []Voter{self, unable, unable}}, nil},
	} {
		var s Scheduler[int]
		var got []int
		for now := s.Add(1, 0, false); now < core.Second; {
			next, _ := s.Run(now, &tt.host)
			if len(tt.host.started) > len(got) {
				got = append(got, int(now/core.Millisecond))
			}
			now = next
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: campaigns at %v ms, want %v", tt.name, got, tt.want)
		}
		s.Remove(1, core.Second)
		if _, pending := s.Run(core.Second, &tt.host); pending {
			t.Errorf("%s: still pending although the group has a leader", tt.name)
		}
	}
}

func TestCampaignsAreLimitedAndTheUrgentGroupGoesFirst(t *testing.T) {
	var s Scheduler[int]
	h := &host{voters: []Voter{self, peer, peer}}
	const last = 4 * campaignsMax
	for group := range last + 1 {
		s.Add(group, 0, group == last)
	}
	if s.Run(0, h); len(h.started) != campaignsMax || h.started[0] != last {
		t.Errorf("%d campaigns, beginning with group %d", len(h.started), h.started[0])
	}
}

func TestAddAdvancesOnlyTheFirstCampaign(t *testing.T) {
	var s Scheduler[int]
	h := &host{voters: []Voter{self}}
	s.Add(1, OpenWait, false)
	if due := s.Add(1, 0, false); due != 0 {
		t.Errorf("the first campaign is due at %v, want 0", due)
	}
	s.Run(0, h)
	if due := s.Add(1, 0, false); due != retryDelay || len(h.started) != 1 {
		t.Errorf("after %d campaigns the next is due at %v, want 1 and %v", len(h.started), due, retryDelay)
	}
}

func TestAdvanceShortensTheWaitForOnesTurn(t *testing.T) {
	const now, unchanged = 10 * core.Millisecond, core.Time(-1)
	for _, tt := range []struct {
		name string
		host host
		want core.Time
	}{
		{"vote is needed", host{voters: []Voter{unable, peer, self}}, now},
		{"vote is needed, third rank", host{voters: []Voter{unable, unable, peer, peer, self}}, now + retryDelay},
		{"candidate can win without it", host{voters: []Voter{unable, peer, self, peer, peer}}, now + retryDelay},
		{"damaged", host{voters: []Voter{unable, peer, self}, handicap: 3}, unchanged},
		{"has campaigned", host{voters: []Voter{unable, self, peer}}, unchanged},
		{"no majority", host{voters: []Voter{unable, unable, self}}, unchanged},
	} {
		var s Scheduler[int]
		if _, advanced := s.Advance(1, now, &tt.host); advanced {
			t.Errorf("%s: advanced a group that seeks no leader", tt.name)
		}
		s.Add(1, 0, false)
		s.Run(0, &tt.host)
		due, advanced := s.Advance(1, now, &tt.host)
		if !advanced {
			due = unchanged
		}
		if due != tt.want {
			t.Errorf("%s: due at %v, want %v", tt.name, due, tt.want)
		}
		for _, later := range []core.Time{0, core.Millisecond} {
			if _, again := s.Advance(1, now+later, &tt.host); again {
				t.Errorf("%s: a repeated request after %v rescheduled the campaign", tt.name, later)
			}
		}
		if s.Run(due, &tt.host); advanced && len(tt.host.started) != 1 {
			t.Errorf("%s: %d campaigns when one is due", tt.name, len(tt.host.started))
		}
	}
}
