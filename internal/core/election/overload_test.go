package election

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestCampaignsBackOffOnOverloadedNodes(t *testing.T) {
	const second = core.Second
	for name, c := range map[string]struct {
		voters []Voter
		urgent bool
		want   []core.Time
	}{
		"first voter":  {[]Voter{self, peer, peer}, false, []core.Time{2 * second, 4 * second, 8 * second, overloadWaitMax}},
		"second voter": {[]Voter{peer, self, peer}, false, []core.Time{2*second + rankDelay + campaignCost}},
		"metadata":     {[]Voter{self, peer, peer}, true, []core.Time{retryDelay, retryDelay}},
	} {
		var s Scheduler[int]
		var waits []core.Time
		now := s.Add(1, 0, c.urgent)
		for range c.want {
			next, _ := s.Run(now, &host{voters: c.voters, delay: second / 2})
			waits, now = append(waits, next-now), next
		}
		if !slices.Equal(waits, c.want) {
			t.Errorf("%s: waited %v, want %v", name, waits, c.want)
		}
	}
}
