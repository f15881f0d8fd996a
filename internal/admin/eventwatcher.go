package admin

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/english"
)

// watchEach is how often it is seen what has become of the nodes.
const watchEach = time.Second

// watcher has the node remember what happens to the cluster: nodes that die, return, are drained, other
// leaders, other versions.
type watcher struct {
	core   front.Core
	events *events.Events
	nodes  map[core.NodeID]core.NodeInfo // as they were
	first  bool                          // nothing was seen before
	is     int                           // the cluster's version
	alone  bool                          // the loss of the majority was logged
	stop   chan struct{}
	ended  sync.WaitGroup

	mu    sync.Mutex // what follows is also the node's loop's
	led   map[core.StreamID]core.NodeID
	taken map[core.NodeID]*takeover
}

// takeover is of which streams this node has become the leader in place of another.
type takeover struct {
	count    int
	internal int      // how many of them are internal
	names    []string // of the first other ones
}

func watch(c front.Core, e *events.Events) *watcher {
	w := &watcher{core: c, events: e, nodes: map[core.NodeID]core.NodeInfo{}, first: true, stop: make(chan struct{}),
		led: map[core.StreamID]core.NodeID{}, taken: map[core.NodeID]*takeover{}}
	c.Streams().Watch("", w.stream)
	w.ended.Go(w.run) // close waits for its end
	return w
}

func (w *watcher) close() {
	close(w.stop)
	w.ended.Wait()
}

func (w *watcher) run() {
	tick := time.NewTicker(watchEach)
	defer tick.Stop()
	for {
		w.look(w.core.Cluster().Nodes(), w.core.Cluster().Version())
		select {
		case <-w.stop:
			return
		case <-tick.C:
		}
	}
}

// stream takes a change of who leads. It is called on the node's loop.
func (w *watcher) stream(s *core.Stream, gone bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if gone {
		delete(w.led, s.ID)
		return
	}
	before, self := w.led[s.ID], w.core.Self().Node
	if s.Leader == 0 || s.Leader == before {
		return
	}
	w.led[s.ID] = s.Leader
	if before == 0 || s.Leader != self {
		return
	}
	t := w.taken[before]
	if t == nil {
		t = &takeover{}
		w.taken[before] = t
	}
	t.count++
	if o := sharing.ObjectOf(s); o.Internal {
		t.internal++
	} else if len(t.names) < 5 {
		t.names = append(t.names, health.ShortName(o))
	}
}

// subjects names the first queues and partitions, and counts the rest.
func (t *takeover) subjects() string {
	text := strings.Join(t.names, ", ")
	if more := t.count - t.internal - len(t.names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	if t.internal == 0 {
		return text
	}
	if text != "" {
		text += ", plus "
	}
	return text + english.Count(t.internal, "internal stream")
}

// look compares the cluster with what it was.
func (w *watcher) look(nodes []core.NodeInfo, version int) {
	gone := w.nodes
	w.nodes = make(map[core.NodeID]core.NodeInfo, len(nodes))
	for i := range nodes {
		n := &nodes[i]
		was, known := gone[n.Node]
		delete(gone, n.Node)
		seen := *n
		if !n.Health.Reported && was.Incarnation == n.Incarnation { // a gap in its reports must not repeat their events
			seen.Health = was.Health
		}
		w.nodes[n.Node] = seen
		if known {
			w.compare(&was, n)
		} else {
			w.add(n.Node, events.EventNode, "node %d joined the cluster", n.Node)
		}
	}
	for id := range gone {
		w.add(id, events.EventNode, "node %d was removed", id)
	}
	if version != w.is {
		w.add(0, events.EventVersion, "cluster version changed from %d to %d", w.is, version)
	}
	w.is, w.first = version, false
	w.tellTaken()
}

// add has the node remember something that was not so from the start.
func (w *watcher) add(node core.NodeID, kind, format string, args ...any) {
	if !w.first {
		w.events.Add(events.Event{Node: node, Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
}

// compare tells what has become of a node.
func (w *watcher) compare(was, is *core.NodeInfo) {
	id, state := is.Node, health.NodeState(is)
	switch {
	case state != health.NodeState(was) && state == "silent":
		w.add(id, events.EventNode, "node %d cannot reach node %d", w.core.Self().Node, id)
	case state != health.NodeState(was):
		w.add(id, events.EventNode, "node %d %s", id, becomes[state])
	case was.Incarnation != is.Incarnation:
		w.add(id, events.EventNode, "node %d restarted", id)
	}
	if is.Self && was.Doubted != is.Doubted {
		w.logMajority(is.Doubted)
	}
	w.compareHealth(id, &was.Health, &is.Health)
	if was.Cramped != is.Cramped {
		text := "node %d has enough disk space again"
		if is.Cramped {
			text = "node %d is low on disk space and is rejecting new messages"
		}
		w.add(id, events.EventNode, text, id)
	}
	if was.Release != is.Release && is.Release != "" {
		w.add(id, events.EventVersion, "node %d is running release %s", id, is.Release)
	}
	if is.Leads && !was.Leads {
		w.add(id, events.EventElection, "node %d became the metadata leader", id)
	}
}

// logMajority logs that this node has lost or regained the majority. Its first contact after startup is not logged.
func (w *watcher) logMajority(lost bool) {
	if lost {
		w.events.Log.Warn("lost contact with the majority of the nodes")
	} else if w.alone {
		w.events.Log.Info("regained contact with the majority of the nodes")
	}
	w.alone = lost
}

// compareHealth records changes in what a node reports about itself.
func (w *watcher) compareHealth(id core.NodeID, was, is *core.Health) {
	if !is.Reported {
		return
	}
	if was.Disk != is.Disk {
		w.add(id, events.EventNode, "the disk of node %d is %s", id, is.Disk)
	}
	switch {
	case is.SlowBy(core.NetworkResource) && !was.SlowBy(core.NetworkResource):
		w.add(id, events.EventNode, "the network of node %d is slow", id)
	case is.SlowBy(core.CPUResource) && !was.SlowBy(core.CPUResource):
		w.add(id, events.EventNode, "node %d is short of CPU time", id)
	case was.Pace.Slow && !is.Pace.Slow && was.Disk == is.Disk:
		w.add(id, events.EventNode, "node %d keeps up with the other nodes again", id)
	}
	for _, peer := range is.LargePacketsLost {
		if !slices.Contains(was.LargePacketsLost, peer) {
			w.add(min(id, peer), events.EventNode, "large packets are lost between nodes %d and %d", min(id, peer), max(id, peer))
		}
	}
	for _, peer := range is.Unreachable {
		if !slices.Contains(was.Unreachable, peer) {
			w.add(min(id, peer), events.EventNode, "nodes %d and %d lost connectivity in at least one direction", min(id, peer), max(id, peer))
		}
	}
}

// becomes says what it means that a node comes into a state.
var becomes = map[string]string{"alive": "is back up", "dead": "is down", "leaving": "is stopping",
	"draining": "is draining", "removed": "was removed", "alone": "cannot reach a majority of the nodes"}

// tellTaken has the node remember what it has come to lead, together.
func (w *watcher) tellTaken() {
	w.mu.Lock()
	all := w.taken
	w.taken = map[core.NodeID]*takeover{}
	w.mu.Unlock()
	self := w.core.Self().Node
	for from, t := range all {
		text := fmt.Sprintf("node %d took over leadership from node %d: %s", self, from, t.subjects())
		w.events.Add(events.Event{Node: self, Kind: events.EventElection, Text: text, Times: t.count})
	}
}
