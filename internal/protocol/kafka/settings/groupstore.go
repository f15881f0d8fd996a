package settings

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
)

// GroupPrefix is the prefix of the groups' metadata keys. The group's name follows it.
const GroupPrefix = "kafka/group-settings/"

const version = 1

type document struct {
	Version  int               `json:"version"`
	Settings map[string]string `json:"settings"`

	revision core.Revision
}

// GroupStore is what one node knows of it. The zero Book is ready, for any goroutine.
type GroupStore struct {
	mu   sync.Mutex
	told map[string]document
}

// Take takes in changes of documents below Prefix; the errors say what cannot be read.
func (b *GroupStore) Take(ds []core.Document) (errs []error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.told == nil {
		b.told = map[string]document{}
	}
	for _, d := range ds {
		group := strings.TrimPrefix(d.Key, GroupPrefix)
		delete(b.told, group)
		if d.Value == nil {
			continue
		}
		doc := document{revision: d.Revision}
		if err := json.Unmarshal(d.Value, &doc); err != nil || doc.Version != version {
			errs = append(errs, &core.Error{Op: "read group settings", Name: group, Kind: core.Invalid,
				Detail: fmt.Sprintf("cannot decode document (format version %d)", doc.Version), Err: err})
			continue
		}
		b.told[group] = doc
	}
	return errs
}

// Told gives what a group was told; it is not to be changed.
func (b *GroupStore) Told(group string) map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.told[group].Settings
}

// Names gives the groups that were told anything, in order.
func (b *GroupStore) Names() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.told))
}

// Plan gives the change that tells a group other settings, where the node was started as started says.
func (b *GroupStore) Plan(group string, edit func(map[string]string) (map[string]string, error),
	started map[string]string) ([]core.Change, error) {
	if group == "" {
		return nil, BadRequest("Default group resources are not allowed.")
	}
	b.mu.Lock()
	old := b.told[group]
	b.mu.Unlock()
	next, err := edit(maps.Clone(old.Settings))
	if err == nil {
		err = CheckGroup(next, started)
	}
	if err != nil || len(next) == 0 && old.revision == 0 {
		return nil, err
	}
	change := core.Change{Key: GroupPrefix + group, Expect: old.revision}
	if old.revision == 0 {
		change.Expect = core.NoRevision
	}
	if len(next) > 0 {
		change.Value, err = json.Marshal(document{Version: version, Settings: next})
		core.Assert(err == nil, "failed to encode group settings: %v", err)
	}
	return []core.Change{change}, nil
}
