package settings

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

// Dynamic broker settings are stored in one document for the cluster-wide defaults and one for each broker with
// overrides. Topics inherit the settings that they do not set themselves.

// Prefix is where the documents stand in the catalog; behind it follows a broker's id, or all.
const (
	BrokerPrefix = "kafka/broker/"
	all          = "all"
)

// ClusterDefaultsKey is the key of the document with the cluster-wide defaults.
const ClusterDefaultsKey = BrokerPrefix + all

// brokerDocument is the stored form of dynamic broker settings.
type brokerDocument struct {
	Version  int               `json:"version"`
	Settings map[string]string `json:"settings"`
}

const brokerVersion = 1

// told is what one broker, or all, were told.
type told struct {
	settings map[string]string
	revision core.Revision
}

// BrokerStore is what one node knows of it. It may be used from any goroutine.
type BrokerStore struct {
	self core.NodeID
	log  *slog.Logger
	now  atomic.Pointer[Broker] // this node's
	mu   sync.Mutex
	told map[string]told // by id
}

// NewBrokerStore begins with how the node was started.
func NewBrokerStore(self core.NodeID, started map[string]string, log *slog.Logger) *BrokerStore {
	id := strconv.Itoa(int(self))
	started["broker.id"], started["node.id"] = id, id
	maps.DeleteFunc(started, Unsaid)
	b := &BrokerStore{self: self, log: log, told: map[string]told{}}
	now, err := NewBroker(nil, nil, started)
	core.Assert(err == nil, "invalid static broker settings: %v", err)
	b.now.Store(now)
	return b
}

// Now gives this node's settings.
func (b *BrokerStore) Now() *Broker { return b.now.Load() }

// Take takes in what brokers are told from now on, and says whether topics are concerned.
func (b *BrokerStore) Take(ds []core.Document) (topics bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range ds {
		id := strings.TrimPrefix(d.Key, BrokerPrefix)
		if d.Value == nil {
			delete(b.told, id)
			continue
		}
		var doc brokerDocument
		if err := json.Unmarshal(d.Value, &doc); err != nil || doc.Version != brokerVersion {
			b.log.Error("failed to decode dynamic broker settings", "key", d.Key, "version", doc.Version, "err", err)
			continue
		}
		b.told[id] = told{doc.Settings, d.Revision}
	}
	before := b.now.Load()
	now, err := before.With(b.told[strconv.Itoa(int(b.self))].settings, b.told[all].settings,
		before.Started)
	if err != nil {
		b.log.Error("invalid dynamic broker settings; keeping the previous ones", "err", err)
		return false
	}
	b.now.Store(now)
	return !maps.Equal(before.All, now.All)
}

// SetCluster replaces Broker.Cluster.
func (b *BrokerStore) SetCluster(defaults map[string]string) {
	b.change(func(next *Broker) { next.Cluster = defaults })
}

// SetVersion applies the defaults of a cluster version.
func (b *BrokerStore) SetVersion(version int) {
	b.change(func(next *Broker) { next.SafeDefaults = version >= core.SafeDefaultsVersion })
}

func (b *BrokerStore) change(edit func(*Broker)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := *b.now.Load()
	edit(&next)
	now, err := next.With(next.Own, next.All, next.Started)
	core.Assert(err == nil, "invalid cluster defaults: %v", err)
	b.now.Store(now)
}

// Plan gives the change that tells a broker, or with "" all of them, other settings. with is
// what topics take then, nil where that stays.
func (b *BrokerStore) Plan(id string, edit func(map[string]string) (map[string]string, error),
) (cs []core.Change, with *Broker, err error) {
	if id == "" {
		id = all
	} else if err := b.Check("Node", id, ""); err != nil {
		return nil, nil, err
	}
	b.mu.Lock()
	old := b.told[id]
	b.mu.Unlock()
	next, err := edit(maps.Clone(old.settings))
	if err == nil {
		err = CheckBroker(next, id != all)
	}
	if err != nil || len(next) == 0 && old.revision == 0 {
		return nil, nil, err
	}
	change := core.Change{Key: BrokerPrefix + id, Expect: old.revision}
	if old.revision == 0 {
		change.Expect = core.NoRevision
	}
	if len(next) > 0 {
		change.Value, err = json.Marshal(brokerDocument{brokerVersion, next})
		core.Assert(err == nil, "failed to encode broker settings: %v", err)
	}
	if id == all {
		now := b.now.Load()
		with, err = now.With(now.Own, next, now.Started)
	}
	return []core.Change{change}, with, err
}

// Check refuses what is not this node's id: what another was started with, only it knows.
func (b *BrokerStore) Check(what, name, or string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	switch {
	case err != nil:
		return BadRequest(fmt.Sprintf("%s id must be an integer, but it is: %s", what, name))
	case core.NodeID(id) != b.self:
		return BadRequest(fmt.Sprintf("Unexpected broker id, expected %d%s, but received %s", b.self, or,
			name))
	}
	return nil
}
