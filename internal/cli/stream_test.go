package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"trine/internal/admin/health"
	"trine/internal/cli/term"
)

func TestAlterToTheDefaultModeDoesNotPrintTheOldPolicy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(health.Stream{Name: "kafka/t/0", Mode: "primary", Flush: "lazy"})
	}))
	defer server.Close()
	defer func(w io.Writer) { term.Stdout = w }(term.Stdout)
	for mode, wantPolicy := range map[string]bool{"default": false, "primary": true} {
		var out strings.Builder
		term.Stdout = &out
		cmd := StreamCommand()
		cmd.SetOut(&out)
		cmd.SetArgs([]string{"alter", "kafka/t/0", "--mode", mode, "--http", server.URL})
		if err := cmd.Execute(); err != nil {
			t.Fatal(err)
		}
		hasPolicy, hasHint := strings.Contains(out.String(), "lazy"), strings.Contains(out.String(), "trine stream list kafka/t/0")
		if hasPolicy != wantPolicy || hasHint == wantPolicy {
			t.Errorf("--mode %s printed:\n%s", mode, &out)
		}
	}
}
