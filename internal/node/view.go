package node

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/ordered"
	"trine/internal/core/shard"
	"trine/internal/util/changelog"
)

// view is this node's copy of the catalog, for every goroutine. Only the control loop
// writes to it and uses the watchers.
type view struct {
	version atomic.Int64 // of the cluster

	mu        sync.RWMutex
	streams   *ordered.Map[*core.Stream]
	byID      map[core.StreamID]*core.Stream
	documents *ordered.Map[core.Document]
	nodes     []core.NodeInfo
	changes   *changelog.Log

	streamWatchers   []streamWatcher
	documentWatchers []documentWatcher
	versionWatchers  []func(int)

	freshness freshness
	rejoin    rejoin
}

type streamWatcher struct {
	prefix  string
	changed func(s *core.Stream, gone bool)
}

type documentWatcher struct {
	prefix  string
	changed func([]core.Document)
}

func newView() *view {
	return &view{streams: ordered.NewMap[*core.Stream](), byID: map[core.StreamID]*core.Stream{}, documents: ordered.NewMap[core.Document](),
		changes: changelog.New()}
}

// publish takes over what changed and tells the watchers. Only turns of the control loop have changes.
func (v *view) publish(c *shard.View) {
	if c.Version != 0 {
		v.version.Store(int64(c.Version))
		for _, changed := range v.versionWatchers {
			changed(c.Version)
		}
	}
	if len(c.Streams)+len(c.Gone)+len(c.Documents) == 0 && c.Nodes == nil {
		return
	}
	v.changes.Begin(changedNames(c))
	defer v.changes.Complete()
	v.mu.Lock()
	for _, s := range c.Gone {
		delete(v.byID, s.ID)
		if at, ok := v.streams.Get(s.Name); ok && at.ID == s.ID {
			v.streams.Delete(s.Name)
		}
	}
	for _, s := range c.Streams {
		v.streams.Put(s.Name, s)
		v.byID[s.ID] = s
	}
	for _, d := range c.Documents {
		if d.Value == nil {
			v.documents.Delete(d.Key)
		} else {
			v.documents.Put(d.Key, d)
		}
	}
	if c.Nodes != nil {
		v.nodes = slices.Clone(c.Nodes)
	}
	v.mu.Unlock()
	v.tell(c)
}

func changedNames(c *shard.View) []string {
	names := make([]string, 0, len(c.Gone)+len(c.Streams)+len(c.Documents))
	for _, s := range slices.Concat(c.Gone, c.Streams) {
		names = append(names, s.Name)
	}
	for i := range c.Documents {
		names = append(names, c.Documents[i].Key)
	}
	return names
}

func (v *view) tell(c *shard.View) {
	for _, s := range c.Gone {
		for _, w := range v.streamWatchers {
			if strings.HasPrefix(s.Name, w.prefix) {
				w.changed(s, true)
			}
		}
	}
	for _, s := range c.Streams {
		for _, w := range v.streamWatchers {
			if strings.HasPrefix(s.Name, w.prefix) {
				w.changed(s, false)
			}
		}
	}
	if len(c.Documents) == 0 {
		return
	}
	for _, w := range v.documentWatchers {
		var mine []core.Document
		for _, d := range c.Documents {
			if strings.HasPrefix(d.Key, w.prefix) {
				mine = append(mine, d)
			}
		}
		if len(mine) > 0 {
			w.changed(mine)
		}
	}
}

// registered says whether the cluster took up this run of a node.
func (v *view) registered(run core.Peer) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return slices.ContainsFunc(v.nodes, func(i core.NodeInfo) bool {
		return i.Alive && i.Node == run.Node && i.Incarnation == run.Incarnation
	})
}

func (v *view) lookup(name string) *core.Stream {
	v.mu.RLock()
	defer v.mu.RUnlock()
	s, _ := v.streams.Get(name)
	return s
}

func (v *view) stream(id core.StreamID) *core.Stream {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.byID[id]
}

func (v *view) list(prefix string) []*core.Stream {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.streams.Values(prefix)
}

func (v *view) document(key string) (core.Document, bool) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.documents.Get(key)
}

// documentsBelow gives them in the order of their keys.
func (v *view) documentsBelow(prefix string) []core.Document {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.documents.Values(prefix)
}

// node gives one node; the zero NodeInfo where it is not known.
func (v *view) node(id core.NodeID) core.NodeInfo {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for i := range v.nodes {
		if v.nodes[i].Node == id {
			return v.nodes[i]
		}
	}
	return core.NodeInfo{}
}

// allNodes gives the members, and with removed also those that were.
func (v *view) allNodes(removed bool) []core.NodeInfo {
	v.mu.RLock()
	defer v.mu.RUnlock()
	all := make([]core.NodeInfo, 0, len(v.nodes))
	for i := range v.nodes {
		if removed || !v.nodes[i].Removed {
			all = append(all, v.nodes[i])
		}
	}
	return all
}

// former says whether a disk was removed from the cluster.
func (v *view) former(d core.DiskID) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return slices.ContainsFunc(v.nodes, func(i core.NodeInfo) bool { return slices.Contains(i.Former, d) })
}

// watchStreams runs on the control loop.
func (v *view) watchStreams(w streamWatcher) {
	v.streamWatchers = append(v.streamWatchers, w)
	for _, s := range v.list(w.prefix) {
		w.changed(s, false)
	}
}

// watchDocuments runs on the control loop.
func (v *view) watchDocuments(w documentWatcher) {
	v.documentWatchers = append(v.documentWatchers, w)
	if ds := v.documentsBelow(w.prefix); len(ds) > 0 {
		w.changed(ds)
	}
}
