// Package brokers keeps what brokers are told while they run: a document for all of them, and
// one for each that was told more. Topics take from it what they were not told themselves.
package brokers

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
	"trine/internal/front/kafka/settings"
)

// Prefix is where the documents stand in the catalog; behind it follows a broker's id, or all.
const (
	Prefix = "kafka/broker/"
	all    = "all"
)

// document is the form of what brokers are told.
type document struct {
	Version  int               `json:"version"`
	Settings map[string]string `json:"settings"`
}

const version = 1

// told is what one broker, or all, were told.
type told struct {
	settings map[string]string
	revision core.Revision
}

// Book is what one node knows of it. It may be used from any goroutine.
type Book struct {
	self core.NodeID
	log  *slog.Logger
	now  atomic.Pointer[settings.Broker] // this node's
	mu   sync.Mutex
	told map[string]told // by id
}

// New begins with how the node was started.
func New(self core.NodeID, started map[string]string, log *slog.Logger) *Book {
	id := strconv.Itoa(int(self))
	started["broker.id"], started["node.id"] = id, id
	maps.DeleteFunc(started, settings.Unsaid)
	b := &Book{self: self, log: log, told: map[string]told{}}
	now, err := settings.NewBroker(nil, nil, started)
	core.Assert(err == nil, "a node is started with what it may be: %v", err)
	b.now.Store(now)
	return b
}

// Now gives this node's settings.
func (b *Book) Now() *settings.Broker { return b.now.Load() }

// Take takes in what brokers are told from now on, and says whether topics are concerned.
func (b *Book) Take(ds []core.Document) (topics bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range ds {
		id := strings.TrimPrefix(d.Key, Prefix)
		if d.Value == nil {
			delete(b.told, id)
			continue
		}
		var doc document
		if err := json.Unmarshal(d.Value, &doc); err != nil || doc.Version != version {
			b.log.Error("brokers' settings cannot be read", "key", d.Key, "version", doc.Version, "err", err)
			continue
		}
		b.told[id] = told{doc.Settings, d.Revision}
	}
	before := b.now.Load()
	now, err := settings.NewBroker(b.told[strconv.Itoa(int(b.self))].settings, b.told[all].settings,
		before.Started)
	if err != nil {
		b.log.Error("brokers keep the settings they had", "err", err)
		return false
	}
	b.now.Store(now)
	return !maps.Equal(before.All, now.All)
}

// Plan gives the change that tells a broker, or with "" all of them, other settings. with is
// what topics take then, nil where that stays.
func (b *Book) Plan(id string, edit func(map[string]string) (map[string]string, error),
) (cs []core.Change, with *settings.Broker, err error) {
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
		err = settings.CheckBroker(next, id != all)
	}
	if err != nil || len(next) == 0 && old.revision == 0 {
		return nil, nil, err
	}
	change := core.Change{Key: Prefix + id, Expect: old.revision}
	if old.revision == 0 {
		change.Expect = core.NoRevision
	}
	if len(next) > 0 {
		change.Value, err = json.Marshal(document{version, next})
		core.Assert(err == nil, "a broker's document can be written: %v", err)
	}
	if id == all {
		now := b.now.Load()
		with, err = settings.NewBroker(now.Own, next, now.Started)
	}
	return []core.Change{change}, with, err
}

// Check refuses what is not this node's id: what another was started with, only it knows.
func (b *Book) Check(what, name, or string) error {
	id, err := strconv.ParseInt(name, 10, 32)
	switch {
	case err != nil:
		return settings.BadRequest(fmt.Sprintf("%s id must be an integer, but it is: %s", what, name))
	case core.NodeID(id) != b.self:
		return settings.BadRequest(fmt.Sprintf("Unexpected broker id, expected %d%s, but received %s", b.self, or,
			name))
	}
	return nil
}
