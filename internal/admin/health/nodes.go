package health

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// Node is one node of the cluster. Disk and Run are in hexadecimal.
type Node struct {
	Node      core.NodeID       `json:"node"`
	Disk      string            `json:"disk"`
	Run       string            `json:"run"`
	Alive     bool              `json:"alive"`           // and heard by the node that answers
	State     string            `json:"state"`           // see NodeState
	Since     core.Stamp        `json:"since,omitempty"` // in ms; 0: longer than the asked node knows
	DiskShort bool              `json:"disk_short,omitempty"`
	Self      bool              `json:"self"`              // it answers this request
	Voter     bool              `json:"voter"`             // votes in the catalog
	Witness   bool              `json:"witness,omitempty"` // it votes, and keeps no messages
	Leads     bool              `json:"leads"`             // leads the catalog
	Release   string            `json:"release,omitempty"` // of its program, if it says so
	Rack      string            `json:"rack,omitempty"`
	Addresses map[string]string `json:"addresses"`
	Streams   *int              `json:"streams_led,omitempty"`
	Copies    *int              `json:"copies,omitempty"`
	Health    *SelfReport       `json:"health,omitempty"` // omitted without a recent report
	Causes    []Cause           `json:"causes,omitempty"`
	NodeDetails

	// Draining is set from the start of a drain until it is canceled, also while the node is down.
	Draining bool `json:"draining,omitempty"`

	// MemoryShort is set while the node is low on memory for backlogs and producers.
	MemoryShort bool `json:"memory_short,omitempty"`

	// NotResponding is set in the states dead and silent while the node's process may be only paused.
	NotResponding bool `json:"not_responding,omitempty"`
}

// DescribeNodes describes the nodes that list returns. It calls list after it has fetched the latest metadata.
func (c *Checker) DescribeNodes(ctx context.Context, list func() []core.NodeInfo) []Node {
	details := startParts(ctx, &c.parts)
	front.Refresh(ctx, c.core.Cluster()) // without a quorum, the last known metadata is used
	all := c.DescribeNodesLocally(list())
	detail(all, details())
	return all
}

// DescribeNodesLocally describes nodes from this node's metadata. It omits NodeDetails, and waits for no event loop.
func (c *Checker) DescribeNodesLocally(nodes []core.NodeInfo) []Node {
	all := describeNodes(nodes, front.Time(c.core.Cluster()))
	c.countReplicas(all)
	return all
}

func describeNodes(ns []core.NodeInfo, now time.Time) []Node {
	all, causes := []Node{}, causesOf(ns, now)
	for i := range ns {
		n := &ns[i]
		all = append(all, Node{Node: n.Node, Disk: hex(n.Disk), Run: hex(n.Incarnation), Alive: n.Reachable(),
			State: NodeState(n), Since: n.Since, DiskShort: n.Cramped, Release: n.Release, Draining: n.Draining,
			MemoryShort: n.Reachable() && len(n.Health.LargeStates) > 0,
			Self:        n.Self, Voter: n.Voter, Witness: n.Witness, Leads: n.Leads, Rack: n.Rack, Addresses: n.Addresses,
			Health: selfReport(&n.Health), Causes: causesAt(causes, n.Node), NotResponding: notResponding(n, now)})
	}
	return all
}

// NodeState returns the value of Node.State: alive, leaving, draining, removed, silent (unreachable from this node,
// but not declared failed), dead, or alone (this node cannot reach a majority).
func NodeState(n *core.NodeInfo) string {
	switch {
	case n.Removed:
		return "removed"
	case !n.Alive:
		return "dead"
	case n.Silent:
		return "silent"
	case n.Self && n.Doubted:
		return "alone"
	case n.Leaving:
		return "leaving"
	case n.Draining:
		return "draining"
	}
	return "alive"
}

// notResponding reports whether a node has been silent only briefly, and its process is not known to have ended. Its
// clients keep their connections if it returns. Without a quorum no node is suspended, so the time decides.
func notResponding(n *core.NodeInfo, now time.Time) bool {
	recent := n.Since > 0 && now.Sub(time.UnixMilli(int64(n.Since))) < duration(core.SuspensionLimit)
	return !n.Self && !n.Gone && (n.Suspended || n.Alive && n.Silent && recent)
}

const notRespondingLabel = "not responding"

// Label returns the words that tables use for the node's state.
func (n *Node) Label() string {
	if n.NotResponding && n.State == "dead" {
		return notRespondingLabel
	}
	return StateLabel(n.State)
}

// StateLabel returns the word that messages and tables use for a value of Node.State.
func StateLabel(state string) string {
	return cmp.Or(stateLabels[state], state)
}

var stateLabels = map[string]string{"dead": "down", "silent": "unreachable", "alone": "no quorum", "leaving": "stopping"}

// countReplicas sets how many streams each node leads, and how many replicas it has.
func (c *Checker) countReplicas(all []Node) {
	led, copies := make([]int, len(all)), make([]int, len(all))
	count := func(counts []int, n core.NodeID) { // a search among a few nodes is much faster than a map
		for i := range all {
			if all[i].Node == n {
				counts[i]++
				return
			}
		}
	}
	for _, st := range c.core.Streams().List("") {
		count(led, st.Leader)
		for _, m := range st.Members {
			count(copies, m.Node)
		}
	}
	for i := range all {
		all[i].Streams, all[i].Copies = &led[i], &copies[i]
	}
}

func hex[T ~uint64](v T) string {
	var digits [16]byte
	for i := range digits {
		digits[i] = "0123456789abcdef"[v>>(60-4*i)&15]
	}
	return string(digits[:])
}

// drainWarnings reports the nodes that are draining. A drain lasts until the node is removed or undrained, even if the
// command that started it has failed.
func drainWarnings(nodes []core.NodeInfo) (all []Warning) {
	for i := range nodes {
		if n := &nodes[i]; n.Draining && !n.Removed {
			all = append(all, Warning{Kind: "draining", Text: fmt.Sprintf("node %d is draining, so it accepts no replicas or MQTT "+
				"clients; finish with trine node remove %[1]d, or cancel with trine node undrain %[1]d", n.Node)})
		}
	}
	return all
}
