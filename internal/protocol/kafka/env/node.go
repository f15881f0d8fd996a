package env

import (
	"log/slog"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/service/counters"
	"trine/internal/service/limits"
)

// The names of the listeners in core.NodeInfo.Addresses. Additional listeners are named "kafka/NAME".
const (
	Listener    = "kafka"
	ListenerTLS = "kafka-tls"
)

// IsListener reports whether a name in core.NodeInfo.Addresses belongs to a Kafka listener.
func IsListener(name string) bool {
	return name == Listener || name == ListenerTLS || strings.HasPrefix(name, Listener+"/")
}

// ServesKafka reports whether a node has a Kafka listener.
func ServesKafka(n *core.NodeInfo) bool {
	for name := range n.Addresses {
		if IsListener(name) {
			return true
		}
	}
	return false
}

// Node is the node on which a component runs. Its methods and functions are safe for concurrent use.
type Node struct {
	Core    front.Broker
	Log     *slog.Logger
	Traffic *counters.Meter // may be nil
	Events  *events.Events  // likewise
	Limits  *limits.Limiter // likewise

	Now   func() core.Now
	Later func(at core.Time, do func()) // calls do on another goroutine, at that time or soon after
	NewID func() [16]byte               // returns a random UUID
}

// ID returns the node's ID, which is also its broker ID.
func (n *Node) ID() core.NodeID { return n.Core.Self().Node }

// Cluster returns the cluster metadata.
func (n *Node) Cluster() front.Cluster { return n.Core.Cluster() }

// After calls do on another goroutine after a delay.
func (n *Node) After(delay core.Time, do func()) { n.Later(n.Now().Mono+delay, do) }

// Go calls do on another goroutine. Use it for slow work, which must not run on the event loop.
func (n *Node) Go(do func()) { n.Later(0, do) }
