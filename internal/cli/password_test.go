package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"trine/internal/cli/clients"
	"trine/internal/cli/remote"
)

// refusingNode responds to requests with a password with the given statuses, and then refuses the password.
func refusingNode(t *testing.T, retryAfter string, statuses ...int) (url string, refusals *atomic.Int32) {
	var requests atomic.Int32
	refusals = new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _, hasPassword := r.BasicAuth(); !hasPassword {
			return
		}
		if n := int(requests.Add(1)); n <= len(statuses) {
			w.WriteHeader(statuses[n-1])
			_, _ = io.WriteString(w, "{}")
			return
		}
		if refusals.Add(1); retryAfter != "" {
			w.Header().Set("Retry-After", retryAfter)
		}
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"error": "invalid username or password"}`)
	}))
	t.Cleanup(server.Close)
	return server.URL, refusals
}

func TestCommandsStopAtARefusedPassword(t *testing.T) {
	for _, test := range []struct {
		name       string
		command    func() *cobra.Command
		args       string
		retryAfter string
		before     []int
		want       int32
	}{
		{name: "status", command: StatusCommand, want: 1},
		{name: "wait", command: StatusCommand, args: "--wait 1m", want: 1},
		{name: "watch", command: StatusCommand, args: "--watch", want: 1},
		{name: "password changes", command: clients.Events, args: "--follow", before: []int{200, 200}, want: 1},
		{name: "starting node", command: StatusCommand, args: "--wait 700ms", before: []int{503}, want: 2},
		{name: "no directory", command: StatusCommand, args: "--wait 100ms", retryAfter: "1", want: 2},
	} {
		url, refusals := refusingNode(t, test.retryAfter, test.before...)
		cmd := test.command()
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		cmd.SetArgs(append(strings.Fields(test.args), "--http", url, "--user", "ann:typo"))
		if err := cmd.Execute(); !remote.AccessDenied(err) || refusals.Load() > test.want {
			t.Errorf("%s: the password was refused %d times, want at most %d; the error is %v", test.name, refusals.Load(), test.want, err)
		}
	}
}

func TestRefusedPasswordIsNotSentAgain(t *testing.T) {
	for retryAfter, want := range map[string]int32{"": 1, "1": 2} {
		url, refusals := refusingNode(t, retryAfter)
		c := (&remote.Client{At: url}).As("ann", "typo")
		for range 2 {
			if err := c.Call(http.MethodGet, "health", nil, nil, nil); !remote.AccessDenied(err) {
				t.Errorf("got %v, want a refusal", err)
			}
		}
		if refusals.Load() != want {
			t.Errorf("with Retry-After %q, the password was sent %d times, want %d", retryAfter, refusals.Load(), want)
		}
	}
}
