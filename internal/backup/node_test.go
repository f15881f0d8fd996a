package backup

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/node"
)

// startNode starts a cluster of one node, which the caller must close. It waits until the node has registered, because
// metadata updates are refused until then, and until the cluster has raised its version.
func startNode(t *testing.T, dir string) *node.Node {
	t.Helper()
	n, err := node.Start(t.Context(), node.Config{Node: 1, Dir: dir, Listen: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	registered := func(i core.NodeInfo) bool { return i.Alive && i.Peer == n.Self() }
	deadline := time.Now().Add(time.Minute)
	for !slices.ContainsFunc(n.Cluster().Nodes(), registered) || n.Cluster().Version() < core.OldestVersion {
		if time.Now().After(deadline) {
			n.Close()
			t.Fatal("timed out waiting for the node to join its cluster")
		}
		time.Sleep(time.Millisecond)
	}
	return n
}

// plainNode adapts a node to Core.
type plainNode struct{ *node.Node }

func (n plainNode) Streams() front.Streams { return n.Node.Streams() }
func (n plainNode) Queue() front.Queue     { return n.Node.Queue() }
func (n plainNode) Cluster() front.Cluster { return n.Node.Cluster() }
func (n plainNode) Log() front.Log         { return n.Node.Log() }
