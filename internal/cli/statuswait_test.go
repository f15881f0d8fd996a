package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"trine/internal/admin/health"
	"trine/internal/core"
)

// A node without replicas does not affect the verdict, but a rolling restart must not stop the next voter before it runs.
func TestWaitNeedsAReportFromEveryNode(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := health.Report{Verdict: health.OK, Nodes: []health.NodeHealth{{Node: health.Node{Node: 5, Alive: true}}}}
		if r.URL.Path == "/api/trine/v1/health" && requests.Add(1) == 1 {
			h.Unanswered = []core.NodeID{5}
		}
		_ = json.NewEncoder(w).Encode(h)
	}))
	cmd := StatusCommand()
	cmd.SetArgs([]string{"--wait", "30s", "--json", "--http", server.URL})
	if err := cmd.Execute(); err != nil || requests.Load() != 2 {
		t.Errorf("got %d requests and the error %v, want 2 requests", requests.Load(), err)
	}
	server.Close()
}
