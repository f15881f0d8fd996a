//go:build full

package faults

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"trine/internal/journal"
	"trine/internal/journal/overlay"
	"trine/internal/journal/vfs"
	"trine/internal/launch"
	"trine/tests/support/nodes"
)

// unlockedFS lets a test read the directory of a running node.
type unlockedFS struct{ vfs.FS }

func (unlockedFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// completeAfterACrash returns an error if a start from the directory would find a possibly truncated replica.
func completeAfterACrash(dir string) error {
	j, report, err := journal.Open(overlay.New(unlockedFS{vfs.OSFS()}), dir, journal.Options{})
	if err != nil {
		return err
	}
	defer j.Close()
	for _, r := range report.Streams {
		if r.Unflushed {
			return fmt.Errorf("stream %d in %s would be possibly truncated", r.Stream, dir)
		}
	}
	return nil
}

func TestOnlyIdlePartitionsContinueWhenTwoOfThreeKilledNodesReturn(t *testing.T) {
	dirs := map[int]string{}
	c := nodes.NewServers(t, nodes.Hosts(0, 3), func(n *launch.Node) []string {
		dirs[n.ID] = n.Data
		return []string{"--unsafe-volatile-writes"}
	})
	c.Start(t, time.Minute)
	address, broker := c.Hosts[0]+":15672", c.Hosts[0]+":9092"
	client, records := kafka(t, broker), lines(0, 20)
	nodes.Must(kadm.NewClient(client).CreateTopics(t.Context(), 1, 3, map[string]*string{"min.insync.replicas": new("2"),
		"flush.messages": new(nodes.NeverFlush)}, "orders", "clicks"))(t)
	produce(t, client, "orders", records[:10])
	produce(t, client, "clicks", records[:10])
	for _, dir := range dirs {
		nodes.Poller{Timeout: 2 * time.Minute, Interval: time.Second}.Await(t, "the idle marks", func() error { return completeAfterACrash(dir) })
	}
	c.Until(t, 1, c.Whole)
	produce(t, client, "clicks", records[10:])
	c.Nodes.Kill()
	nodes.Check(t, c.Nodes[:2].Start())

	suggestedElection(t, address) // "clicks" waits for node 3
	produce(t, kafka(t, broker), "orders", records[10:])
	same(t, "orders", everything(t, broker, "orders", len(records)), records)
	if status := nodes.Must(nodes.Trine("status", "--http", address))(t); strings.Contains(status, "may have lost") {
		t.Errorf("the status reports a loss:\n%s", status)
	}
}
