package rules

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
)

// requirements is what the topics and queues of a selection depend on, such as virtual hosts and exchanges. The
// standby's own clients may use these as well, so a link only creates those that are missing.
type requirements struct {
	Documents map[string][]byte          `json:"documents,omitempty"`
	Streams   map[string]core.Definition `json:"streams,omitempty"` // created empty
}

func (r *Rules) requirements() requirements {
	all := requirements{map[string][]byte{}, map[string]core.Definition{}}
	add := func(documents, streams []string) {
		for _, key := range documents {
			if d, ok := r.o.Core.Cluster().Get(key); ok {
				all.Documents[key] = d.Value
			}
		}
		for _, name := range streams {
			if s := r.o.Core.Streams().Lookup(name); s != nil {
				all.Streams[name] = s.Definition
			}
		}
	}
	for _, i := range interop.All() {
		if i.Standby.Requires == nil || r.o.Choice.All() || len(r.o.Choice.Queues) == 0 {
			continue
		}
		for _, s := range r.o.Core.Streams().List(i.Streams) {
			if s.Owner == (core.Owner{}) && r.o.Choice.SelectsStream(s.Name) {
				add(i.Standby.Requires(s.Name))
			}
		}
		for _, d := range r.o.Core.Documents(i.Streams) {
			if r.o.Choice.SelectsDocument(d.Key) {
				add(i.Standby.Requires(d.Key))
			}
		}
	}
	return all
}

// provide creates the missing requirements of the selected streams and documents.
func (r *Rules) provide(ctx context.Context, all requirements) error {
	var changes []core.Change
	for _, name := range slices.Sorted(maps.Keys(all.Streams)) {
		if r.o.Core.Streams().Lookup(name) == nil && r.mayRequire(name) {
			d := all.Streams[name]
			d = core.Definition{Name: name, Policy: d.Policy.WithMinZones(0), Keep: d.Keep, Queue: d.Queue, Labels: d.Labels}
			changes = append(changes, core.Change{Define: &d})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(all.Documents)) {
		if _, exists := r.o.Core.Cluster().Get(key); !exists && r.mayRequire(key) {
			changes = append(changes, core.Change{Key: key, Value: all.Documents[key], Expect: core.NoRevision})
		}
	}
	const changesMax = 256
	for batch := range slices.Chunk(changes, changesMax) {
		if _, err := front.Await(ctx, func(done func(core.Revision, error)) { r.o.Core.Cluster().Put(batch, done) }); err != nil {
			return err
		}
	}
	return nil
}

// mayRequire reports whether a selection may create a stream or document. It must not create users, for example.
func (r *Rules) mayRequire(name string) bool {
	parts := strings.SplitN(name, "/", 4) // the protocol, the kind, the escaped virtual host, and a name
	if len(r.o.Choice.Queues) == 0 || len(parts) < 3 {
		return false
	}
	if host, _ := url.PathUnescape(parts[2]); r.o.Choice.Host != "" && host != r.o.Choice.Host {
		return false
	}
	return slices.ContainsFunc(interop.All(), func(i *interop.Idiom) bool { return i.Standby.Required.Of(name) != interop.Unlisted })
}
