package doctor

import (
	"testing"

	"trine/internal/admin/health"
)

func TestReasonsAreSummarizedWithoutRepetition(t *testing.T) {
	got := summarize([]health.Reason{
		{Kind: "down", Count: 1, Because: "node 1 is down"},
		{Kind: "dead", Count: 1, Because: "node 1 is down"},
		{Kind: "at_risk", Count: 3, Because: "another node failure would make them unavailable"},
	})
	const want = "1 queue or topic is down; node 1 is down; 3 queues and topics are at risk if another node fails"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
