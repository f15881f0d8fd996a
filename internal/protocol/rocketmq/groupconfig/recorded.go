package groupconfig

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// A document "rocket/recorded/GROUP" records that a consumer has used a group.
const recordedPrefix = "rocket/recorded/"

// recordedMax limits these documents, because some applications use a new group name at every start.
const recordedMax = 10_000

// Record keeps a group in the list of all groups until it is deleted, like a group that RocketMQ has created
// automatically. It does not wait for the result. After a failure, the next call tries again.
func (gs *Store) Record(cluster front.Cluster, name string) {
	gs.mu.Lock()
	if _, known := gs.recorded[name]; known || gs.at[name] != nil || len(gs.recorded) >= recordedMax {
		gs.mu.Unlock()
		return
	}
	gs.recorded[name] = false
	gs.mu.Unlock()
	front.Update(cluster, front.Applying(core.Change{Key: recordedPrefix + url.PathEscape(name), Value: []byte("{}")}), func(core.Revision, error) {
		gs.mu.Lock()
		defer gs.mu.Unlock()
		if !gs.recorded[name] {
			delete(gs.recorded, name)
		}
	})
}

func (gs *Store) recordedChanged(d *core.Document) {
	key, ok := strings.CutPrefix(d.Key, recordedPrefix)
	if !ok {
		return
	}
	name, _ := url.PathUnescape(key) // Record has escaped it
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if d.Value == nil {
		delete(gs.recorded, name)
	} else {
		gs.recorded[name] = true
	}
}

// Recorded returns the groups that were passed to Record.
func (gs *Store) Recorded() []string {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	return slices.Collect(maps.Keys(gs.recorded))
}
