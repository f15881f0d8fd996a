//go:build full

package faults

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"trine/internal/admin"
	"trine/internal/front/events"
	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestSuggestedElectionEndsTheWaitAndItsLossIsReportedOnce(t *testing.T) {
	c := dev(t, 3)
	address, client := c.Hosts[0]+":15672", kafka(t, c.Hosts[0]+":9092")
	nodes.Must(kadm.NewClient(client).CreateTopic(t.Context(), 1, 2, map[string]*string{"min.insync.replicas": new("1")}, "clicks"))(t)
	c.Place(t, "kafka/clicks/0", 3, 2)
	c.Do(t, "stop", 2)
	produce(t, client, "clicks", []string{"only on node 3"})
	c.Do(t, "stop", 3)
	c.Do(t, "start", 2)

	command := suggestedElection(t, address)
	await(t, "the console's overview", func() error {
		var o admin.Overview
		err := c.API("GET", "guest:guest", "trine/v1/overview", "", &o)
		if err == nil && (len(o.Waiting) == 0 || o.Waiting[0].Node != 2) {
			err = fmt.Errorf("it lists %+v", o.Waiting)
		}
		return err
	})
	out, err := nodes.Shell(fmt.Sprintf(`TRINE_HTTP=%s "$0" %s`, address, command))
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	produce(t, client, "clicks", []string{"after the election"})

	reportedOnce := func() error {
		var all admin.Events
		err := c.API("GET", "guest:guest", "trine/v1/events?kind=loss", "", &all)
		forced := slices.DeleteFunc(all.Items, func(e events.Event) bool { return e.Cause != "forced_election" })
		if err == nil && (len(forced) != 1 || !strings.Contains(forced[0].Text, `topic "clicks" may have lost`)) {
			err = fmt.Errorf("got the events %+v", forced)
		}
		return err
	}
	await(t, "the event", reportedOnce)
	c.Do(t, "kill", 1)
	c.Do(t, "start", 1)
	await(t, "the event after a restart", reportedOnce)
	response := nodes.Must(http.Get("http://guest:guest@" + address + "/metrics/all"))(t)
	defer response.Body.Close()
	page := nodes.Must(io.ReadAll(response.Body))(t)
	for _, sample := range []string{`trine_stream_losses_total{protocol="kafka",name="clicks",certainty="possible"} 1\n`,
		`trine_losses_total{certainty="possible"} [1-9]`, `trine_losses_total{certainty="certain"} 0\n`,
		`trine_last_loss_timestamp_seconds{certainty="possible"} [1-9]`, `trine_last_loss_timestamp_seconds{certainty="certain"} 0\n`} {
		if !regexp.MustCompile(sample).Match(page) {
			t.Errorf("no metric matches %s", sample)
		}
	}
}

// suggestedElection returns the arguments of the command that the status prints for the topic "clicks".
func suggestedElection(t *testing.T, address string) string {
	t.Helper()
	suggestion := regexp.MustCompile(`(?m)^  trine (stream elect kafka/clicks/0 .*# waiting for node 3)$`)
	var command []string
	await(t, "the suggested command", func() error {
		status, err := nodes.Trine("status", "--at-risk", "--http", address)
		command = suggestion.FindStringSubmatch(status)
		if command == nil {
			return fmt.Errorf("status (error: %v):\n%s", err, status)
		}
		return nil
	})
	return command[1]
}

func TestSuggestedElectionsKeepTheMessagesOfRunningNodes(t *testing.T) {
	c := nodes.NewServers(t, nodes.Hosts(0, 3), func(n *launch.Node) []string {
		return []string{fmt.Sprintf("--unsafe-volatile-writes=%t", n.ID != 1)}
	})
	c.Start(t, time.Minute)
	address, broker := c.Hosts[0]+":15672", c.Hosts[0]+":9092"
	client, records := kafka(t, broker), lines(0, 100)
	topics := []string{"a", "b", "c", "d", "e", "f", "clicks"} // more than the status lists by default
	nodes.Must(kadm.NewClient(client).CreateTopics(t.Context(), 1, 3, map[string]*string{"min.insync.replicas": new("2"),
		"flush.messages": new(nodes.NeverFlush)}, topics...))(t)
	// Node 2 is the first replica of "clicks", so a comparison that finds no difference chooses it.
	leadsStream(t, c.Cluster, "kafka/clicks/0", 2)
	c.Until(t, 1, c.Whole)
	for _, name := range topics {
		produce(t, client, name, records)
	}
	c.Nodes.Kill()
	nodes.Check(t, c.Nodes[:2].Start())
	command := suggestedElection(t, address)
	t.Logf("suggested: %s", command)
	awaitStatusText(t, c.Hosts[0], "trine stream elect --waiting")
	for _, step := range []struct{ command, want string }{
		{"stream elect kafka/clicks/0 --node 9", "node 9 is not a cluster member"},
		{"stream elect kafka/clicks/0 --node 3", "node 3 is down"},
		{command, "clicks"},
		{"stream elect --waiting --dry-run", `"kafka/f/0"`},
		{"stream elect --waiting --yes", "Elected a leader for"},
		{"stream elect --waiting", "No queue or partition is waiting"},
	} {
		await(t, step.command, func() error {
			out, err := nodes.Shell(fmt.Sprintf(`TRINE_HTTP=%s "$0" %s`, address, step.command))
			if got := fmt.Sprint(out, err); !strings.Contains(got, step.want) {
				return fmt.Errorf("got %q, want %q", got, step.want)
			}
			return nil
		})
	}
	for _, name := range topics {
		same(t, name, everything(t, broker, name, len(records)), records)
	}
}
