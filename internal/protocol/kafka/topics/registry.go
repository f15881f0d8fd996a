package topics

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/settings"
)

// Observer has the functions that are called for the changes in a Registry, on the event loop and after they have been applied.
type Observer struct {
	// TopicsCreated is called once for the topics that a change of the metadata has added.
	TopicsCreated func()
	// TopicDeleted is also called if another topic has replaced the one with that name.
	TopicDeleted func(name string)
	// PartitionChanged is called when the stream of a partition has been created, changed or deleted.
	PartitionChanged func(PartitionChange)
}

// PartitionChange describes the change of a partition's stream.
type PartitionChange struct {
	Topic    string // empty if another protocol owns the topic
	Index    int32
	Stream   *core.Stream
	Previous *core.Stream // nil if there was none, or if Topic is empty
	Deleted  bool
}

// Current returns the partition's stream after the change, or nil if it was deleted.
func (c PartitionChange) Current() *core.Stream {
	if c.Deleted {
		return nil
	}
	return c.Stream
}

// Registry is this node's view of the topics. Its lookups are safe for concurrent use.
type Registry struct {
	node     *env.Node
	brokers  *settings.BrokerStore
	observer Observer
	version  atomic.Uint64

	mu      sync.RWMutex
	byName  map[string]*Topic
	byID    map[[16]byte]*Topic
	similar map[string][]string     // the names that can collide, by their NormalizedName
	streams map[string]*core.Stream // by name; a stream may arrive before its topic
}

// NewRegistry returns an empty registry, whose topics take their defaults from brokers.
func NewRegistry(node *env.Node, brokers *settings.BrokerStore, observer Observer) *Registry {
	r := &Registry{node: node, brokers: brokers, observer: observer,
		byName: map[string]*Topic{}, byID: map[[16]byte]*Topic{}, similar: map[string][]string{}, streams: map[string]*core.Stream{}}
	r.version.Store(1)
	return r
}

// Get returns a topic, or nil.
func (r *Registry) Get(name string) *Topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byName[name]
}

// Read is like Get, and makes a transaction depend on the result.
func (r *Registry) Read(tx *front.Tx, name string) *Topic {
	tx.Depend(DocumentKey(name))
	return r.Get(name)
}

// GetByID returns a topic, or nil.
func (r *Registry) GetByID(id [16]byte) *Topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byID[id]
}

// Find returns the topic with a name, or with an ID if name is nil.
func (r *Registry) Find(name *string, id [16]byte) *Topic {
	if name != nil {
		return r.Get(*name)
	}
	return r.GetByID(id)
}

// All returns the topics in the order of their names.
func (r *Registry) All() []*Topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.SortedFunc(maps.Values(r.byName), func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
}

// Exists reports whether this node knows a topic.
func (r *Registry) Exists(name string) bool { return r.Get(name) != nil }

// HasPartition reports whether this node knows a partition.
func (r *Registry) HasPartition(topic string, index int32) bool {
	return r.Get(topic).Partition(index) != nil
}

// NameOf returns the name of the topic with an ID, or nil.
func (r *Registry) NameOf(id [16]byte) *string {
	if t := r.GetByID(id); t != nil {
		return &t.Name
	}
	return nil
}

// StreamID returns the ID of a partition's stream, or 0.
func (r *Registry) StreamID(topic string, index int32) core.StreamID {
	if s := r.Get(topic).Stream(index); s != nil {
		return s.ID
	}
	return 0
}

// Version returns a number that grows with each change of a topic's document.
func (r *Registry) Version() uint64 { return r.version.Load() }

// Defaults returns the current broker settings, from which topics take their defaults.
func (r *Registry) Defaults() *settings.Broker { return r.brokers.Now() }

// Configs returns the selected settings of a topic, with their sources.
func (r *Registry) Configs(t *Topic, selection settings.Asked) []settings.Config {
	defaults := r.Defaults()
	if t.HasUnflushedPartition() {
		defaults = defaults.WithoutDefaultFlush()
	}
	return defaults.ShowTopic(t.Settings.Written, selection)
}

// AutoCreates returns the setting auto.create.topics.enable.
func (r *Registry) AutoCreates() bool { return r.Defaults().Bool(settings.AutoCreate) }

// applyDefaults must be called after a change of the broker settings.
func (r *Registry) applyDefaults() {
	defaults := r.Defaults()
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, old := range r.byName {
		t := *old
		var err error
		if t.Settings, err = defaults.Topic(old.Settings.Written); err != nil {
			r.node.Log.Error("failed to apply broker defaults to topic; keeping its previous settings", "topic", name, "err", err)
			continue
		}
		r.byName[name], r.byID[t.ID] = &t, &t
		r.applyLocalRules(&t)
	}
}

// ApplyDocuments applies changed documents of topics.
func (r *Registry) ApplyDocuments(documents []core.Document) {
	created := false
	for _, d := range documents {
		created = created || !r.Exists(strings.TrimPrefix(d.Key, DocumentPrefix))
		r.applyDocument(d)
	}
	if created {
		r.observer.TopicsCreated()
	}
}

func (r *Registry) applyDocument(d core.Document) {
	name := strings.TrimPrefix(d.Key, DocumentPrefix)
	old := r.Get(name)
	if d.Value == nil && old != nil && old.Shared != nil {
		return // sharing a topic deletes this key, to make sure that it does not exist
	}
	var t *Topic
	if d.Value != nil {
		var err error
		if t, err = decode(d, r.Defaults()); err != nil {
			r.node.Log.Error("failed to decode topic metadata", "err", err)
			return
		}
	}
	r.replace(name, t)
	if t == nil || old != nil && (old.Shared != nil || old.ID != t.ID && old.Revision < t.Revision) {
		r.observer.TopicDeleted(name)
	}
}

// replace stores a decoded topic unless it is outdated. It deletes the topic if t is nil.
func (r *Registry) replace(name string, t *Topic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.version.Add(1)
	old := r.byName[name]
	if old != nil {
		if t != nil && t.Revision < old.Revision {
			return
		}
		r.remove(old)
	}
	if t == nil {
		return
	}
	for i := range t.Partitions {
		if old != nil && old.ID == t.ID && i < len(old.Partitions) {
			t.Partitions[i] = old.Partitions[i]
			continue
		}
		t.Partitions[i] = &Partition{Index: int32(i)}
		t.Partitions[i].Stream.Store(r.streams[StreamName(name, int32(i))])
	}
	r.insert(t)
	r.applyLocalRules(t)
}

// insert adds a topic to the indexes. The caller holds r.mu.
func (r *Registry) insert(t *Topic) {
	r.byName[t.Name], r.byID[t.ID] = t, t
	if strings.ContainsAny(t.Name, "._") {
		key := NormalizedName(t.Name)
		r.similar[key] = append(r.similar[key], t.Name)
	}
}

// remove undoes insert.
func (r *Registry) remove(t *Topic) {
	delete(r.byID, t.ID)
	delete(r.byName, t.Name)
	key := NormalizedName(t.Name)
	if r.similar[key] = slices.DeleteFunc(r.similar[key], func(name string) bool { return name == t.Name }); len(r.similar[key]) == 0 {
		delete(r.similar, key)
	}
}

// applyLocalRules passes the topic's flush limits and compaction deadline to this node's disk.
func (r *Registry) applyLocalRules(t *Topic) {
	for _, p := range t.Partitions {
		if s := p.Stream.Load(); s != nil {
			r.node.Core.SetLocalRules(s.ID, t.Settings.Local)
		}
	}
}

// ApplyStream applies the change of a stream whose name has the StreamPrefix.
func (r *Registry) ApplyStream(s *core.Stream, deleted bool) {
	change := PartitionChange{Stream: s, Deleted: deleted}
	var ok bool
	if change.Topic, change.Index, ok = SplitStreamName(s.Name); ok && r.storeStream(&change) {
		r.observer.PartitionChanged(change)
	}
}

// storeStream sets c.Previous. It reports false if a deleted stream has already been replaced.
func (r *Registry) storeStream(c *PartitionChange) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, t := c.Stream, r.byName[c.Topic]
	p := t.Partition(c.Index)
	c.Previous = r.streams[s.Name]
	if !c.Deleted {
		r.streams[s.Name] = s
		if p != nil {
			p.Stream.Store(s)
			r.node.Core.SetLocalRules(s.ID, t.Settings.Local)
		}
		return true
	}
	r.node.Core.SetLocalRules(s.ID, core.LocalRules{})
	if c.Previous != nil && c.Previous.ID != s.ID {
		return false
	}
	delete(r.streams, s.Name)
	if p != nil {
		p.Stream.Store(nil)
	}
	return true
}

// ApplyShared applies the change of a topic that another protocol shares with Kafka's clients. It has its owner's settings.
func (r *Registry) ApplyShared(v *sharing.View, deleted bool) {
	old := r.Get(v.Name)
	r.replaceShared(v, deleted)
	for i := range v.Logs {
		if s := v.Logs[i].Stream; s != nil {
			r.observer.PartitionChanged(PartitionChange{Index: int32(i), Stream: s, Deleted: deleted})
		}
	}
	if deleted && old != nil && old.Shared != nil {
		r.observer.TopicDeleted(v.Name)
	}
}

func (r *Registry) replaceShared(v *sharing.View, deleted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.byName[v.Name]
	if old != nil && old.Shared == nil {
		return // a client has created a topic with the same name concurrently
	}
	if old != nil {
		r.remove(old)
	}
	if deleted {
		return
	}
	t := &Topic{Name: v.Name, ID: settings.SharedID(v), Revision: v.Revision, Shared: v}
	var err error
	if t.Settings, err = r.Defaults().Topic(settings.Shared(v)); err != nil {
		r.node.Log.Error("invalid settings for shared topic; using broker defaults", "topic", v.Name, "err", err)
	}
	for i := range v.Logs {
		p := old.Partition(int32(i))
		if p == nil {
			p = &Partition{Index: int32(i)}
		}
		p.Stream.Store(v.Logs[i].Stream)
		t.Partitions = append(t.Partitions, p)
	}
	r.insert(t)
}
