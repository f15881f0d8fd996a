package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"trine/internal/cli/topics"
)

func TestReplicaFlagsReachTheRequest(t *testing.T) {
	for _, c := range []struct {
		command func() *cobra.Command
		args    string
		want    string // in a request body
	}{
		{topics.Topic, "create clicks --replicas 3", `"copies":3`},
		{StreamCommand, "alter kafka/clicks/0 --replicas 3", `"copies":3`},
		{nodeDrainCommand, "3 --fewer-replicas", `"fewer_copies":true`},
		{nodeRemoveCommand, "3 --fewer-replicas", `"fewer_copies":true`},
	} {
		if got := requestBodies(t, c.command(), c.args); !strings.Contains(got, c.want) {
			t.Errorf("%s %s sent %q, want %s", c.command().Name(), c.args, got, c.want)
		}
	}
}

// requestBodies runs a command against a fake node and returns the bodies of its requests.
func requestBodies(t *testing.T, cmd *cobra.Command, args string) string {
	t.Helper()
	var bodies strings.Builder
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(&bodies, r.Body)
		if r.Method == http.MethodGet {
			io.WriteString(w, `[]`)
		} else {
			io.WriteString(w, `{"empty":true}`)
		}
	}))
	cmd.SetArgs(append(strings.Fields(args), "--http", node.URL))
	err := cmd.Execute()
	node.Close() // waits for the handlers
	if err != nil {
		t.Fatalf("%s: %v", args, err)
	}
	return bodies.String()
}
