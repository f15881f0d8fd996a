package rules

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"trine/internal/backup"
	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/standby"
)

// placement returns the nodes that can store new replicas, optionally only those that are up.
func (r *Rules) placement(alive bool) (nodes interop.Placement) {
	for _, n := range r.o.Core.Cluster().Nodes() {
		if !n.Witness && !n.Draining && !n.Removed && (n.Alive || !alive) {
			nodes = append(nodes, n.Node)
		}
	}
	return nodes
}

func (r *Rules) target() *interop.Target {
	cluster := r.o.Core.Cluster()
	return &interop.Target{Whole: r.o.Choice.All(), Members: r.placement(false),
		Zones: core.LayoutOf(cluster.Nodes()).Zones(), Document: cluster.Get, Documents: r.o.Core.Documents,
		Numbers: r.numbers}
}

// Definition implements standby.Rules.
func (r *Rules) Definition(source core.Definition) core.Definition {
	d, nodes := source, r.placement(true)
	d.At = nodes.Nodes(source.At)
	if _, i := streamTreatment(d.Name); i != nil && i.Standby.Place != nil {
		if at, ok := i.Standby.Place(&source, r.target()); ok {
			d.At = at
		}
	}
	if d.Policy.MinZones > 0 && len(d.At) > 1 { // nodes with the same IDs may be in other zones here
		d.At = d.At[:1]
	}
	local := r.o.Core.Streams().Lookup(d.Name)
	if local == nil {
		d.Labels = unlessEqual(nodes.Labels(d.Labels), d.Labels)
		return d
	}
	// The stream stays where it is, also if the other cluster has fewer nodes.
	d.Labels = unlessEqual(interop.Edit(d.Labels, func(f interop.Fields) {
		if node := interop.ParseFields(local.Labels)["node"]; node != nil {
			f["node"] = node
		}
	}), local.Labels)
	return d
}

// Document implements standby.Rules.
func (r *Rules) Document(key string, source *core.Document, resolver standby.Resolver) (value []byte, resolved bool) {
	local, _ := r.o.Core.Cluster().Get(key)
	if !r.o.Choice.All() && r.describesOwn(key) {
		return local.Value, true
	}
	if source == nil {
		return nil, true
	}
	t := r.target()
	t.Source, t.Copy = resolver.SourceDocument, resolver.LocalStream
	if d, ok := t.Document(standby.StateKey); ok {
		state, _ := standby.ParseState(d.Value) // the worker has parsed it before
		t.Term = state.Term
	}
	value, resolved = source.Value, true
	if _, i := documentTreatment(key); i != nil && i.Standby.Convert != nil {
		value, resolved = i.Standby.Convert(key, value, t)
	} else if strings.HasPrefix(key, sharing.Prefix) {
		value, resolved = sharing.Convert(value, t)
	}
	return unlessEqual(value, local.Value), resolved
}

// describesOwn reports whether a document describes a topic or queue that this cluster's clients have created.
func (r *Rules) describesOwn(key string) bool {
	streams := backup.DescribedStreams(key, r.o.Core.Streams().List)
	return len(streams) > 0 && !slices.ContainsFunc(streams, func(s *core.Stream) bool { return s.Role != core.RoleOwn })
}

// unlessEqual returns value, or existing if both are the same JSON object. Conversions reorder fields, which must not
// count as a change: a new revision of an exchange, for example, invalidates its bindings.
func unlessEqual(value, existing []byte) []byte {
	if a := decode(value); a != nil && reflect.DeepEqual(a, decode(existing)) {
		return existing
	}
	return value
}

func decode(value []byte) (object map[string]any) {
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	if d.Decode(&object) != nil {
		return nil
	}
	return object
}
