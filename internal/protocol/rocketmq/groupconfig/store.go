package groupconfig

import (
	"encoding/json"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// groupPrefix is where the settings of consumer groups stand: type Group. A group
// without a document has the defaults.
const groupPrefix = "rocket/sub/"

// Group is a consumer group's settings as administrators send them and get them back.
type Group struct {
	Name          string            `json:"groupName"`
	Consume       bool              `json:"consumeEnable"`
	FromMin       bool              `json:"consumeFromMinEnable"`
	Broadcast     bool              `json:"consumeBroadcastEnable"`
	Orderly       bool              `json:"consumeMessageOrderly"`
	RetryQueues   int               `json:"retryQueueNums"`
	RetryMax      int               `json:"retryMaxTimes"`
	RetryPolicy   RetryPolicy       `json:"groupRetryPolicy"`
	BrokerID      int64             `json:"brokerId"`
	Slowly        int64             `json:"whichBrokerWhenConsumeSlowly"`
	Notify        bool              `json:"notifyConsumerIdsChangedEnable"`
	SysFlag       int               `json:"groupSysFlag"`
	TimeoutMinute int               `json:"consumeTimeoutMinute"`
	Attributes    map[string]string `json:"attributes"`
}

// retryMax is how often a message comes again before it is a dead letter.
const retryMax = 16

// Default returns the settings of a group that was not configured.
func Default(name string) *Group {
	return &Group{Name: name, Consume: true, FromMin: true, Broadcast: true, RetryQueues: 1,
		RetryMax: retryMax, RetryPolicy: RetryPolicy{Type: retryCustomized},
		Slowly: 1, Notify: true, TimeoutMinute: 15, Attributes: map[string]string{}}
}

// Store is this node's view of all groups' settings. It is safe for concurrent use.
type Store struct {
	mu sync.RWMutex
	at map[string]*Group // the groups that have settings; the values are immutable

	forbidden map[string]map[string]bool // by group and topic
	recorded  map[string]bool            // see Record; false while the document is being written
}

// NewStore returns an empty store. The caller must pass it the changed documents.
func NewStore() *Store {
	return &Store{at: map[string]*Group{}, forbidden: map[string]map[string]bool{}, recorded: map[string]bool{}}
}

// Of returns a group's settings.
func (gs *Store) Of(name string) *Group {
	if g := gs.told(name); g != nil {
		return g
	}
	return Default(name)
}

func (gs *Store) told(name string) *Group {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	return gs.at[name]
}

// Configured reports whether an administrator has created a group.
func (gs *Store) Configured(name string) bool { return gs.told(name) != nil }

// MayBroadcast reports whether a group's members may consume in broadcast mode.
func (gs *Store) MayBroadcast(name string) bool {
	g := gs.told(name)
	return g == nil || g.Broadcast
}

// Changed takes a document of the catalog.
func (gs *Store) Changed(d *core.Document) {
	gs.forbiddenChanged(d)
	gs.recordedChanged(d)
	key, ours := strings.CutPrefix(d.Key, groupPrefix)
	name, err := url.PathUnescape(key)
	g := Default(name)
	if !ours || err != nil || d.Value != nil && json.Unmarshal(d.Value, g) != nil {
		return
	}
	g.Attributes = topology.AlterAttributes(nil, g.Attributes) // earlier releases stored them as a change
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if d.Value == nil {
		delete(gs.at, name)
		return
	}
	gs.at[name] = g
}

// Names returns the groups that an administrator has created, sorted.
func (gs *Store) Names() []string {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	return slices.Sorted(maps.Keys(gs.at))
}

// Put validates a group's settings, and returns the change that stores them. g.Attributes is a change of the stored
// attributes, as in topology.AlterAttributes, and is replaced by the result.
func (gs *Store) Put(g *Group) (core.Change, error) {
	if g.Name == "" {
		return core.Change{}, errors.New("group name is required")
	}
	err := errors.Join(topology.CheckName(topology.RetryPrefix+g.Name), topology.CheckAttributes(Attributes, g.Attributes),
		g.RetryPolicy.check())
	g.Attributes = topology.AlterAttributes(gs.Of(g.Name).Attributes, g.Attributes)
	return core.Change{Key: groupPrefix + url.PathEscape(g.Name), Value: wire.Encode(g)}, err
}

// PutJSON is like Put for the settings in a request of mqadmin.
func (gs *Store) PutJSON(text []byte) (core.Change, error) {
	g := Default("")
	if err := json.Unmarshal(text, g); err != nil {
		return core.Change{}, err
	}
	return gs.Put(g)
}

// Read returns a copy of a group's settings for Put, and makes a transaction depend on them.
func (gs *Store) Read(tx *front.Tx, name string) *Group {
	tx.Depend(groupPrefix + url.PathEscape(name))
	g := *gs.Of(name)
	g.Name, g.Attributes = name, map[string]string{}
	return &g
}

// Delete adds the deletion of all of a group's documents to a transaction.
func Delete(tx *front.Tx, name string) {
	tx.Delete(groupPrefix + url.PathEscape(name))
	tx.Delete(recordedPrefix + url.PathEscape(name))
	for _, d := range tx.List(ForbiddenKey(name, "")) {
		tx.Delete(d.Key)
	}
}

// AuditRecords describes the documents of consumer groups by the settings that they change.
func (gs *Store) AuditRecords(puts ...core.Change) (all []audit.Record) {
	for _, put := range puts {
		var g Group
		_ = json.Unmarshal(put.Value, &g) // Put has encoded it
		before, after, changes := gs.Of(g.Name).flattened(), g.flattened(), map[string]*string{}
		for name := range before {
			if _, kept := after[name]; !kept {
				changes[name] = nil
			}
		}
		for name, value := range after {
			if old, existed := before[name]; !existed || old != value {
				changes[name] = &value
			}
		}
		if !gs.Configured(g.Name) {
			all = append(all, remoting.Change("group.create", g.Name, "settings", audit.Settings(changes)))
		} else if len(changes) > 0 {
			all = append(all, remoting.Change("group.alter", g.Name, "settings", audit.Settings(changes)))
		}
	}
	return all
}

// flattened returns the fields and attributes of g by name.
func (g *Group) flattened() map[string]string {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(wire.Encode(g), &fields)
	all := map[string]string{}
	for name, value := range fields {
		all[name] = string(value)
	}
	delete(all, "attributes")
	for name, value := range g.Attributes {
		all[name] = value
	}
	return all
}
