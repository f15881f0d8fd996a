package kafka

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
)

// A frozen node does not close its connections, so its clients would wait for their request timeout. The protocol
// cannot push metadata, but the healthy nodes can cause clients to request it. Decision 048 has the details.
const (
	// failoverWindow is how long after a change of leader fetches are short, and the former leader is watched.
	failoverWindow = 5 * core.Second
	failoverPoll   = 50 * core.Millisecond
	// failoverFetchWait limits fetches, because a consumer adds a moved partition only to its next one.
	failoverFetchWait = 200 * core.Millisecond
	// disconnectStagger separates the nodes' disconnects, so that a producer keeps a connection for its Metadata request.
	disconnectStagger = 400 * core.Millisecond
	// interruptibleFetchMin is the first version of Fetch that is interrupted. Some older clients pause after an error.
	interruptibleFetchMin = 13
)

// failovers tracks recent changes of partition leaders, and the connections to notify if a leader has failed.
type failovers struct {
	windowEnd atomic.Int64 // of the latest failoverWindow, as a core.Time

	mu      sync.Mutex // may be taken while a connection is locked
	conns   map[*Conn]struct{}
	watched map[core.NodeID]core.Time // former leaders, and the end of their failoverWindow
}

// failoverState is a connection's part of failovers.
type failoverState struct {
	registered   bool
	fetch        *fetching // the one that is reading, if it can be interrupted
	staleLeaders bool      // the next fetch must be interrupted
	produces     bool
	usesAcksZero bool
}

// recent reports whether a partition's leader has changed within the last failoverWindow.
func (fo *failovers) recent(now core.Time) bool { return now < core.Time(fo.windowEnd.Load()) }

// leaderChanged must be called when a node no longer leads a partition.
func (f *Front) leaderChanged(former core.NodeID) {
	fo, now := &f.failovers, f.cfg.Now().Mono
	fo.windowEnd.Store(int64(now + failoverWindow))
	fo.mu.Lock()
	_, watching := fo.watched[former]
	fo.watched[former] = now + failoverWindow
	fo.mu.Unlock()
	if !watching {
		planned := shuttingDown(f.core.Cluster().Nodes(), former)
		f.cfg.Later(now+failoverPoll, func() { f.watchFormerLeader(former, planned) })
	}
}

// watchFormerLeader notifies the clients once if a node is found to have failed within its failoverWindow.
func (f *Front) watchFormerLeader(id core.NodeID, notified bool) {
	fo, now := &f.failovers, f.cfg.Now().Mono
	nodes := f.core.Cluster().Nodes()
	notified = notified || shuttingDown(nodes, id)
	if !notified && failedNode(nodes, id) != nil {
		notified = true
		fo.each((*Conn).interruptFetch)
		f.cfg.Later(now+disconnectDelay(nodes, id), func() { f.disconnectProducers(id) })
	}
	fo.mu.Lock()
	expired := now >= fo.watched[id]
	if expired {
		delete(fo.watched, id)
	}
	fo.mu.Unlock()
	if !expired {
		f.cfg.Later(now+failoverPoll, func() { f.watchFormerLeader(id, notified) })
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
func (f *Front) disconnectProducers(failed core.NodeID) {
	n := failedNode(f.core.Cluster().Nodes(), failed)
	if n == nil || n.Gone {
		return
	}
	closed := 0
	f.failovers.each(func(c *Conn) {
		if c.reconnectsSafely() {
			c.Shut(c.w.Now())
			closed++
		}
	})
	if closed > 0 {
		f.log.Info("closed producer connections to trigger a metadata refresh", "failed_node", failed, "connections", closed)
	}
}

// reconnectsSafely reports whether the client is a producer that loses nothing if its connection is closed. The Java
// client is excluded, because its new batches would overtake those that it has sent to the frozen node.
func (c *Conn) reconnectsSafely() bool {
	name := c.library()
	known := name == franzGo || name == "librdkafka" || strings.HasPrefix(name, "confluent-kafka-")
	other := func(r *request) bool { return r.key != kmsg.Produce }
	return known && c.failover.produces && !c.failover.usesAcksZero &&
		!slices.ContainsFunc(c.pending, other) && !slices.ContainsFunc(c.waiting, other)
}

// franzGo is the software name that franz-go reports by default.
const franzGo = "kgo"

// library returns the software name from the client's ApiVersions request.
func (c *Conn) library() string {
	name, _, _ := strings.Cut(c.software, " ")
	return name
}

// each calls do for every registered connection, with that connection locked.
func (fo *failovers) each(do func(*Conn)) {
	fo.mu.Lock()
	conns := slices.Collect(maps.Keys(fo.conns))
	fo.mu.Unlock()
	for _, c := range conns {
		c.later(func() { do(c) })
	}
}

func (fo *failovers) register(c *Conn) {
	if c.failover.registered {
		return
	}
	c.failover.registered = true
	fo.mu.Lock()
	defer fo.mu.Unlock()
	fo.conns[c] = struct{}{}
}

func (fo *failovers) unregister(c *Conn) {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	delete(fo.conns, c)
}

// trackProduce must be called for each Produce request.
func (c *Conn) trackProduce(acks int16) {
	c.f.failovers.register(c)
	c.failover.produces = true
	c.failover.usesAcksZero = c.failover.usesAcksZero || acks == 0
}

// startRead reads the partitions of a fetch, unless the client must refresh its metadata first.
func (f *fetching) startRead(read core.Read) {
	c := f.r.c
	if c.f.failovers.recent(f.r.began) {
		read.Wait = min(read.Wait, failoverFetchWait)
	}
	if _, local := c.w.(localWire); !local && f.r.version >= interruptibleFetchMin {
		c.f.failovers.register(c)
		c.failover.fetch = f
		if c.failover.staleLeaders {
			c.interruptFetch()
			return
		}
	}
	f.read(read)
}

// interruptFetch answers the waiting fetch, or else the next one, with a retriable error. The response names no
// leader, so the client requests metadata.
func (c *Conn) interruptFetch() {
	f := c.failover.fetch
	interrupted := f != nil && f.claim()
	c.failover.staleLeaders = !interrupted
	if !interrupted {
		return
	}
	for i := range f.parts {
		if p := &f.parts[i]; p.code == errcode.None {
			p.code = errcode.NotLeaderForPartition
		}
	}
	f.finish()
}

// claim reports whether the caller is the first to ask, and must therefore answer the fetch.
func (f *fetching) claim() bool { return f.claimed.CompareAndSwap(false, true) }
