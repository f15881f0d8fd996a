//go:build full

package standby

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"trine/tests/migration/standby/site"
)

func TestClientsFollowSwitchesWithoutLoss(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 3, TLS: true}), site.Start(t, site.Options{Nodes: 1, TLS: true})
	west.Follow(t, east)
	load := startLoad(t, east, west)
	load.awaitProgress(t)

	for _, next := range [][2]*site.Site{{west, east}, {east, west}} {
		primary, standby := next[0], next[1]
		primary.AwaitCopied(t)
		if out := primary.Run(t, "link", "switch", site.Link, "--json"); strings.Contains(out, "warnings") {
			t.Errorf("the switch was incomplete: %s", out)
		}
		if err := primary.Ready(1, "?role=primary"); err != nil || standby.Ready(1, "?role=primary") == nil {
			t.Errorf("/readyz?role=primary does not select the primary: %v", err)
		}
		load.awaitProgress(t)
	}
	load.stop()
	west.AwaitCopied(t)

	records := east.Run(t, "consume", "kafka", "--format", "json")
	if sorted(records) != sorted(west.Run(t, "consume", "kafka", "--format", "json")) {
		t.Error("the clusters have different Kafka records or offsets")
	}
	bodies := strings.Fields(sorted(east.Run(t, "consume", "kafka")))
	if n := len(bodies); len(slices.Compact(bodies)) != n {
		t.Error("an idempotent producer stored a record twice")
	}
	_, events := call(t, west, "GET", "/api/trine/v1/events", as("guest"))
	mustContain(t, events, "this cluster is the standby of link")
	mustContain(t, west.Logs(), "refusing client connections")
}

func sorted(text string) string { return strings.Join(slices.Sorted(strings.Lines(text)), "") }

func TestLinkSurvivesNodeFailures(t *testing.T) {
	t.Parallel()
	east, west := site.Start(t, site.Options{Nodes: 3, DefaultTimeout: true}), site.Start(t, site.Options{Nodes: 3})
	east.Run(t, "queue", "create", "jobs", "--type", "quorum")
	west.Follow(t, east)
	var want []string
	publish := func(body string) {
		t.Helper()
		east.Feed(t, body, "produce", "jobs")
		want = append(want, body)
		west.AwaitCopied(t)
	}

	east.KillNode(int(east.AwaitPhase(t, "primary").Node))
	west.KillNode(int(west.AwaitPhase(t, "standby").Node))
	east.AwaitPhase(t, "primary")
	publish("after-kill")
	east.Restart(t)
	west.Restart(t)

	// A node that hangs closes no connections. The standby uses one of them, whichever it is.
	hosts := east.Hosts
	for i, node := range east.Nodes {
		node.Signal(syscall.SIGSTOP)
		east.Hosts = slices.Delete(slices.Clone(hosts), i, i+1)
		publish("during-hang")
		node.Signal(syscall.SIGCONT)
		east.Hosts = hosts
		east.Restart(t)
	}
	west.Run(t, "link", "switch", site.Link)
	mustHave(t, west, strings.Join(want, " "), "jobs")
}
