package failover

import (
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/env"
)

// Some clients wait for seconds before they ask again after a response without a leader; franz-go waits for 5 s. Such a
// response is therefore delayed for up to ElectionWait while a better one is about to become available.
const (
	ElectionWait = 500 * core.Millisecond
	ElectionPoll = 10 * core.Millisecond
)

// Clients are the connections of this node.
type Clients interface {
	InterruptFetches()
	// DisconnectProducers returns how many connections it has closed.
	DisconnectProducers() int
}

// Tracker tracks recent changes of partition leaders. It is safe for concurrent use.
type Tracker struct {
	node      *env.Node
	clients   Clients
	windowEnd atomic.Int64 // of the latest Window, as a core.Time

	mu      sync.Mutex
	watched map[core.NodeID]core.Time // former leaders, and the end of their Window
}

// NewTracker returns a tracker. It needs SetClients before the first change of a leader.
func NewTracker(node *env.Node) *Tracker {
	return &Tracker{node: node, watched: map[core.NodeID]core.Time{}}
}

// SetClients sets the connections to notify.
func (t *Tracker) SetClients(clients Clients) { t.clients = clients }

// Recent reports whether a partition's leader has changed within the last Window.
func (t *Tracker) Recent(now core.Time) bool { return now < core.Time(t.windowEnd.Load()) }

const (
	// Window is how long after a change of leader fetches are short, and the former leader is watched.
	Window        = 5 * core.Second
	watchInterval = 50 * core.Millisecond
	// disconnectStagger separates the nodes' disconnects, so that a producer keeps a connection for its Metadata request.
	disconnectStagger = 400 * core.Millisecond
)

// LeaderChanged must be called when a node no longer leads a partition.
func (t *Tracker) LeaderChanged(former core.NodeID) {
	now := t.node.Now().Mono
	t.windowEnd.Store(int64(now + Window))
	t.mu.Lock()
	_, watching := t.watched[former]
	t.watched[former] = now + Window
	t.mu.Unlock()
	if !watching {
		planned := shuttingDown(t.node.Cluster().Nodes(), former)
		t.node.Later(now+watchInterval, func() { t.watchFormerLeader(former, planned) })
	}
}

// watchFormerLeader notifies the clients once if a node is found to have failed within its Window.
func (t *Tracker) watchFormerLeader(id core.NodeID, notified bool) {
	now := t.node.Now().Mono
	nodes := t.node.Cluster().Nodes()
	notified = notified || shuttingDown(nodes, id)
	if !notified && failedNode(nodes, id) != nil {
		notified = true
		t.clients.InterruptFetches()
		t.node.Later(now+disconnectDelay(nodes, id), func() { t.disconnectProducers(id) })
	}
	t.mu.Lock()
	expired := now >= t.watched[id]
	if expired {
		delete(t.watched, id)
	}
	t.mu.Unlock()
	if !expired {
		t.node.Later(now+watchInterval, func() { t.watchFormerLeader(id, notified) })
	}
}

// shuttingDown reports whether a node is stopping gracefully. Such a node notifies its clients itself.
func shuttingDown(nodes []core.NodeInfo, id core.NodeID) bool {
	return slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return n.Node == id && n.Leaving })
}

// failedNode returns a node if Metadata responses omit it. It returns nil while this node's view may be outdated.
func failedNode(nodes []core.NodeInfo, id core.NodeID) *core.NodeInfo {
	self := front.SelfIn(nodes)
	i := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Node == id && !n.Self })
	if i < 0 || front.LacksMajority(self) || nodes[i].Alive && !front.Suspected(self, &nodes[i]) {
		return nil
	}
	return &nodes[i]
}

// disconnectDelay returns one of four delays, according to this node's position among the remaining ones.
func disconnectDelay(nodes []core.NodeInfo, failed core.NodeID) core.Time {
	self, position := front.SelfIn(nodes), 0
	for i := range nodes {
		if n := &nodes[i]; n.Alive && n.Node != failed && n.Node < self.Node {
			position++
		}
	}
	return core.Time(1+position%4) * disconnectStagger
}

// disconnectProducers closes the producers' connections, unless the failed node has returned or closed its own.
func (t *Tracker) disconnectProducers(failed core.NodeID) {
	if n := failedNode(t.node.Cluster().Nodes(), failed); n == nil || n.Gone {
		return
	}
	if closed := t.clients.DisconnectProducers(); closed > 0 {
		t.node.Log.Info("closed producer connections to trigger a metadata refresh", "failed_node", failed, "connections", closed)
	}
}
