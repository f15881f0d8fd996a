package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"trine/internal/admin"
)

func TestGrowingDataIsNotDrainProgress(t *testing.T) {
	before := admin.Leaving{Copies: 2, Held: 2, Bytes: 100}
	if drainProgressed(&before, &admin.Leaving{Copies: 2, Held: 2, Bytes: 200_000}) {
		t.Error("client writes count as progress")
	}
	if !drainProgressed(&before, &admin.Leaving{Copies: 1, Held: 1, Bytes: 100}) {
		t.Error("a replica that left does not count as progress")
	}
}

func TestBlockedDrainSuggestsTheRemedy(t *testing.T) {
	const fewer, force, free = "--fewer-replicas", "trine node remove 3 --force", "free up"
	for reason, hint := range map[string]string{
		"replication factor is 3, but the replica count would drop to 2; no other node can host a replica": fewer,
		"waiting for node 3, which has the last complete replica":                                          force,
		"not enough disk space: node 4 needs 6 MiB more for a replica of 16 MiB":                           free,
		"too few replicas are available":                                                                   "",
	} {
		text := new(leave).stuck(&admin.Leaving{Node: 3, Held: 1, Stuck: []admin.Stuck{{Stream: "kafka/t/0", Why: reason}}}).Error()
		if strings.Contains(text, fewer) != (hint == fewer) || strings.Contains(text, force) != (hint == force) ||
			strings.Contains(text, free) != (hint == free) {
			t.Errorf("want hint %q, got:\n%s", hint, text)
		}
	}
}

// forceRemoval runs trine node remove 3 --force against a server whose drain never gets past left. The server calls
// polled when the command asks for its progress. Without left.Node, the request to drain times out.
func forceRemoval(left admin.Leaving, polled func()) (removed bool, err error) {
	var requested atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var response any = left
		switch strings.TrimPrefix(r.URL.Path, "/api/trine/v1/") {
		case "nodes":
			response = []any{map[string]any{"node": 3, "state": left.State}}
		case "nodes/drain":
			if left.Node == 0 {
				w.WriteHeader(http.StatusGatewayTimeout)
			}
		case "nodes/leaving":
			polled()
		case "nodes/remove":
			requested.Store(true)
		}
		json.NewEncoder(w).Encode(response)
	}))
	defer server.Close()
	cmd := nodeRemoveCommand()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"3", "--force", "--http", server.URL})
	err = cmd.Execute()
	return requested.Load(), err
}

func TestInterruptedForcedRemovalKeepsTheNode(t *testing.T) {
	defer func(d time.Duration) { forcedDrainWait = d }(forcedDrainWait)
	forcedDrainWait = 0 // it must not apply to a running node that has replicas
	var interrupted atomic.Bool
	removed, err := forceRemoval(admin.Leaving{Node: 3, State: "draining", Copies: 1, Moving: 1}, func() {
		if !interrupted.Swap(true) {
			syscall.Kill(syscall.Getpid(), syscall.SIGINT)
		}
	})
	if removed || err == nil || !strings.Contains(err.Error(), "trine node undrain 3") {
		t.Errorf("removed = %v, error = %v; want no removal, and the command that cancels the drain", removed, err)
	}
}

func TestForcedRemovalStopsWaitingIfNoDataCanBeMoved(t *testing.T) {
	defer func(d time.Duration) { forcedDrainWait = d }(forcedDrainWait)
	forcedDrainWait = 0
	for _, left := range []admin.Leaving{{Node: 3, State: "dead", Copies: 1, Moving: 1}, {Node: 3, State: "draining", Votes: 1}} {
		if removed, err := forceRemoval(left, func() {}); !removed || err != nil {
			t.Errorf("%+v: removed = %v, error = %v; want a removal", left, removed, err)
		}
	}
}

func TestFailedOrCanceledDrainKeepsARunningNode(t *testing.T) {
	for name, c := range map[string]struct {
		left    admin.Leaving
		removed bool
	}{
		"canceled":                   {admin.Leaving{Node: 3, State: "alive", Empty: true}, false},
		"timeout":                    {admin.Leaving{State: "alive"}, false},
		"timeout with a failed node": {admin.Leaving{State: "dead"}, true},
	} {
		if removed, err := forceRemoval(c.left, func() {}); removed != c.removed || (err == nil) != c.removed {
			t.Errorf("%s: removed = %v, error = %v", name, removed, err)
		}
	}
}
