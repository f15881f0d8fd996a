package migration

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/service/links"
)

// documentPrefix is the prefix of a link's documents. Like the link itself, they are not part of a backup.
const documentPrefix = "cluster/rabbitmq-links/"

const storeTimeout = 10 * time.Second

// The phases before links.PhaseComplete. A complete link keeps draining.
const (
	phaseFollowing = "following" // messages move on demand
	phaseDraining  = "draining"  // a cutover has begun, and all messages move
)

// state is what a link must remember when it moves to another node.
type state struct {
	Phase  string `json:"phase"`
	Paused bool   `json:"paused,omitempty"`
	Forced bool   `json:"forced,omitempty"` // the cutover does not wait for the source's clients
	Late   int64  `json:"late,omitempty"`   // messages that were moved after the cutover was complete
}

func stateKey(name string) string    { return documentPrefix + name + "/state" }
func importedKey(name string) string { return documentPrefix + name + "/imported" }

func deleteState(name string) []core.Change {
	return []core.Change{{Key: stateKey(name)}, {Key: importedKey(name)}}
}

func (d *Driver) loadState(name string) state {
	st := state{Phase: phaseFollowing}
	document, _ := d.Front.Core().Cluster().Get(stateKey(name))
	_ = json.Unmarshal(document.Value, &st) // a new link has no document
	return st
}

// loadImported returns the stored schema.Merged.Imported.
func (d *Driver) loadImported(name string) map[uint64]bool {
	document, _ := d.Front.Core().Cluster().Get(importedKey(name))
	ids := map[uint64]bool{}
	for rest := document.Value; len(rest) >= 8; rest = rest[8:] {
		ids[binary.BigEndian.Uint64(rest)] = true
	}
	return ids
}

func (r *runner) storeImported(ctx context.Context, ids map[uint64]bool) error {
	var value []byte
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		value = binary.BigEndian.AppendUint64(value, id)
	}
	return r.store(ctx, importedKey(r.link.Name), value)
}

// updateState stores the result of edit, and applies it to the queues' movers.
func (r *runner) updateState(ctx context.Context, edit func(*state)) error {
	r.updateMu.Lock()
	defer r.updateMu.Unlock()
	before := r.view().state
	next := before
	if edit(&next); next == before {
		return nil
	}
	value, _ := json.Marshal(next) // this type always encodes
	if err := r.store(ctx, stateKey(r.link.Name), value); err != nil {
		return err
	}
	r.publish(func(v *view) { v.state = next })
	r.reconcile()
	return nil
}

// store writes a document, provided that this node still runs the link.
func (r *runner) store(ctx context.Context, key string, value []byte) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	done := make(chan error, 1)
	r.Front.Core().Cluster().Put([]core.Change{r.claim, {Key: key, Value: value}},
		func(_ core.Revision, err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			return links.Errorf(core.Unavailable, "failed to store the state of link %q: %v", r.link.Name, err)
		}
		return nil
	case <-ctx.Done():
		return links.Errorf(core.Unknown, "timed out storing the state of link %q", r.link.Name)
	}
}
