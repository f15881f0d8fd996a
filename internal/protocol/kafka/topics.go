package kafka

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/settings"
)

const (
	topicPrefix  = "kafka/topic/"
	streamPrefix = "kafka/"

	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"
)

// partitionsMax bounds the partitions of one topic.
const partitionsMax = 10_000

func topicKey(name string) string { return topicPrefix + name }

func streamName(topic string, partition int32) string {
	return streamPrefix + topic + "/" + strconv.Itoa(int(partition))
}

// partitionName identifies a partition in maps.
type partitionName struct {
	topic string
	index int32
}

// topic is a topic as the catalog has it: immutable, but for the streams below it.
type topic struct {
	name     string
	id       [16]byte
	revision core.Revision
	settings settings.Topic
	parts    []*partition
	shared   *sharing.View // nil: it is Kafka's own
}

// partition is one partition; its stream is nil until this node knows it.
type partition struct {
	topic  string
	index  int32
	stream atomic.Pointer[core.Stream]
}

// part gives a partition, or nil.
func (t *topic) part(i int32) *partition {
	if t == nil || i < 0 || int(i) >= len(t.parts) {
		return nil
	}
	return t.parts[i]
}

// stream returns the stream of a partition, or nil if this node does not know the topic, the partition or its stream.
func (t *topic) stream(i int32) *core.Stream {
	if p := t.part(i); p != nil {
		return p.stream.Load()
	}
	return nil
}

// coordinatorStream returns the stream of an internal topic whose leader coordinates key, or nil if it is unknown.
func (t *topic) coordinatorStream(key string) *core.Stream {
	if t == nil {
		return nil
	}
	return t.stream(group.Partition(key, len(t.parts)))
}

func (t *topic) internal() bool { return ownTopic(t.name) }

// ownTopic reports whether a topic is where coordinators keep their records.
func ownTopic(name string) bool {
	return name == offsetsTopic || name == sharesTopic || name == transactionsTopic
}

// unchangeable says why a topic is not changed by clients; nil: it is.
func (t *topic) unchangeable() error {
	switch {
	case t.internal():
		return faultf(errcode.InvalidTopicException, "Topic '%s' is internal and cannot be modified or deleted.", t.name)
	case t.shared != nil:
		return faultf(errcode.PolicyViolation, "%s", t.shared.Refusal())
	case t.readOnly():
		return faultf(errcode.PolicyViolation, readOnlyReason, t.name)
	}
	return nil
}

// topicDocument is the form of a topic's document.
type topicDocument struct {
	Version    int               `json:"version"`
	ID         string            `json:"id"`
	Partitions int               `json:"partitions"`
	Settings   map[string]string `json:"settings,omitempty"`
}

const topicVersion = 1

func encodeTopic(id [16]byte, partitions int, written map[string]string) []byte {
	b, err := json.Marshal(topicDocument{topicVersion, hex.EncodeToString(id[:]), partitions, written})
	core.Assert(err == nil, "failed to encode topic: %v", err)
	return b
}

func decodeTopic(d core.Document, b *settings.Broker) (*topic, error) {
	name := strings.TrimPrefix(d.Key, topicPrefix)
	fault := func(err error) error {
		return &core.Error{Op: "read topic", Name: name, Kind: core.Invalid, Err: err}
	}
	var doc topicDocument
	if err := json.Unmarshal(d.Value, &doc); err != nil {
		return nil, fault(err)
	}
	id, err := hex.DecodeString(doc.ID)
	if err != nil || len(id) != 16 || doc.Version != topicVersion ||
		doc.Partitions < 1 || doc.Partitions > partitionsMax {
		return nil, fault(fmt.Errorf("invalid topic document (format version %d, ID %q, %d partitions)", doc.Version, doc.ID,
			doc.Partitions))
	}
	t := &topic{name: name, id: [16]byte(id), revision: d.Revision, parts: make([]*partition,
		doc.Partitions)}
	if t.settings, err = b.Topic(doc.Settings); err != nil {
		return nil, fault(err)
	}
	return t, nil
}

// topics is what this node knows of topics: told by the catalog's watches, asked
// by every request.
type topics struct {
	f       *Front
	mu      sync.RWMutex
	byName  map[string]*topic
	byID    map[[16]byte]*topic
	streams map[string]*core.Stream
	version atomic.Uint64 // counts changes of topics
}

func newTopics(f *Front) *topics {
	ts := &topics{f: f, byName: map[string]*topic{}, byID: map[[16]byte]*topic{},
		streams: map[string]*core.Stream{}}
	ts.version.Store(1)
	return ts
}

// get gives a topic or nil. That it is not there may be told to a client only
// after Cluster.Sync.
func (ts *topics) get(name string) *topic {
	ts.mu.RLock()
	defer ts.mu.RUnlock()
	return ts.byName[name]
}

func (ts *topics) getID(id [16]byte) *topic {
	ts.mu.RLock()
	defer ts.mu.RUnlock()
	return ts.byID[id]
}

// all gives the topics in order of their names.
func (ts *topics) all() []*topic {
	ts.mu.RLock()
	defer ts.mu.RUnlock()
	return slices.SortedFunc(maps.Values(ts.byName), func(a, b *topic) int { return strings.Compare(a.name, b.name) })
}

// reread takes in what topics take from their brokers from now on.
func (ts *topics) reread() {
	b := ts.f.brokers.Now()
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for name, old := range ts.byName {
		t := *old
		var err error
		if t.settings, err = b.Topic(old.settings.Written); err != nil {
			ts.f.log.Error("failed to apply broker defaults to topic; keeping its previous settings", "topic", name, "err", err)
			continue
		}
		ts.byName[name], ts.byID[t.id] = &t, &t
		ts.applyLocalRules(&t)
	}
}

// documents takes in changes of topics' documents.
func (ts *topics) documents(ds []core.Document) {
	created := false
	for _, d := range ds {
		created = created || ts.get(strings.TrimPrefix(d.Key, topicPrefix)) == nil
		ts.document(d)
	}
	if created { // groups may still have offsets in an earlier topic with that name
		ts.f.groupsRewind()
	}
}

func (ts *topics) document(d core.Document) {
	name := strings.TrimPrefix(d.Key, topicPrefix)
	had := ts.get(name)
	if d.Value == nil && had != nil && had.shared != nil {
		return // who shared it made sure that there is no other
	}
	var t *topic
	if d.Value != nil {
		var err error
		if t, err = decodeTopic(d, ts.f.brokers.Now()); err != nil {
			ts.f.log.Error("failed to decode topic metadata", "err", err)
			return
		}
	}
	if t == nil || had != nil && (had.shared != nil || had.id != t.id && had.revision < t.revision) {
		defer ts.f.groupsForget(name) // another may have its name by now
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	defer ts.version.Add(1)
	old := ts.byName[name]
	if old != nil {
		if t != nil && t.revision < old.revision {
			return
		}
		delete(ts.byID, old.id)
		delete(ts.byName, name)
	}
	if t == nil {
		return
	}
	for i := range t.parts {
		if old != nil && old.id == t.id && i < len(old.parts) {
			t.parts[i] = old.parts[i]
			continue
		}
		t.parts[i] = &partition{topic: name, index: int32(i)}
		t.parts[i].stream.Store(ts.streams[streamName(name, int32(i))])
	}
	ts.byName[name], ts.byID[t.id] = t, t
	ts.applyLocalRules(t)
}

// applyLocalRules passes the topic's flush limits and compaction deadline to this node's disk.
func (ts *topics) applyLocalRules(t *topic) {
	for _, p := range t.parts {
		if s := p.stream.Load(); s != nil {
			ts.f.core.SetLocalRules(s.ID, t.settings.Local)
		}
	}
}

// stream takes in a change of a partition's stream.
func (ts *topics) stream(s *core.Stream, gone bool) {
	name, index, ok := splitStream(s.Name)
	if !ok {
		return
	}
	ts.mu.Lock()
	if gone {
		ts.f.core.SetLocalRules(s.ID, core.LocalRules{})
	}
	known := ts.streams[s.Name]
	if gone && known != nil && known.ID != s.ID {
		ts.mu.Unlock()
		return // another has its name by now
	}
	now := s
	if gone {
		now = nil
		delete(ts.streams, s.Name)
	} else {
		ts.streams[s.Name] = s
	}
	p := ts.byName[name].part(index)
	if p != nil {
		p.stream.Store(now)
		if !gone {
			ts.f.core.SetLocalRules(s.ID, ts.byName[name].settings.Local)
		}
	}
	ts.mu.Unlock()
	switch name {
	case offsetsTopic:
		ts.f.groups.Led(index, now)
		ts.f.dropCopiedMembers(index, s)
	case sharesTopic:
		ts.f.stores.Led(index, now)
	case transactionsTopic:
		ts.f.transactions.Led(index, now)
	}
	ts.f.shares.Led(s, gone)
	if !gone && known != nil && known.Leader != 0 && known.Leader != s.Leader {
		ts.f.leaderChanged(known.Leader)
	}
	if !gone && known.History() != s.History() {
		ts.f.groupsRewind()
	}
}

// splitStream gives the topic and partition of a stream's name.
func splitStream(s string) (name string, index int32, ok bool) {
	s, ok = strings.CutPrefix(s, streamPrefix)
	if !ok {
		return "", 0, false
	}
	name, number, ok := strings.Cut(s, "/")
	n, err := strconv.ParseUint(number, 10, 31)
	return name, int32(n), ok && err == nil && int(n) < partitionsMax
}
