package cli

import (
	"strings"
	"testing"

	"trine/internal/admin/health"
)

func TestCheckNamesADrainAndCountsOtherWarnings(t *testing.T) {
	s := &clusterStatus{}
	s.Warnings = []health.Warning{{Kind: "draining", Text: "node 3 is draining"}, {Kind: "rebalancing"}, {Kind: "at_limit"},
		{Kind: "no_rack"}}
	const want = "; node 3 is draining; 1 zone warning (see trine status); 2 warnings (see trine status)"
	if got := s.line(); !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the suffix %q", got, want)
	}
}
