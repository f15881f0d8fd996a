package interop

import (
	"encoding/json"
	"slices"

	"trine/internal/core"
)

// Fields is a JSON object from another cluster. Backups and standby links change the fields that refer to streams,
// nodes or revisions, and keep all others, including those of later releases.
type Fields map[string]json.RawMessage

// Set replaces a field.
func (f Fields) Set(name string, v any) {
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to encode value as JSON: %v", err)
	f[name] = b
}

// Get decodes a field into v, and reports whether it exists and has that type.
func (f Fields) Get(name string, v any) bool { return json.Unmarshal(f[name], v) == nil }

// Text returns a string field, or "".
func (f Fields) Text(name string) (s string) {
	f.Get(name, &s)
	return s
}

// Number returns an integer field, or 0.
func (f Fields) Number(name string) (n int64) {
	f.Get(name, &n)
	return n
}

// ParseFields decodes a JSON object. It returns nil for any other value.
func ParseFields(value []byte) (f Fields) {
	if json.Unmarshal(value, &f) != nil {
		return nil
	}
	return f
}

// Edit returns a JSON object as modified by change. It returns any other value as it is.
func Edit(value []byte, change func(f Fields)) []byte {
	f := ParseFields(value)
	if f == nil {
		return value
	}
	change(f)
	b, err := json.Marshal(f)
	core.Assert(err == nil, "failed to re-encode JSON document: %v", err)
	return b
}

// Placement is the nodes of this cluster that can store replicas. It maps the nodes of another cluster to them.
type Placement []core.NodeID

// Node returns n if this cluster has it. The other cluster's remaining nodes are spread evenly.
func (p Placement) Node(n core.NodeID) core.NodeID {
	if slices.Contains(p, n) || n < 1 || len(p) == 0 {
		return n
	}
	return p[int(n-1)%len(p)]
}

// Nodes maps each node of at, and omits repetitions.
func (p Placement) Nodes(at []core.NodeID) (here []core.NodeID) {
	for _, n := range at {
		if n = p.Node(n); !slices.Contains(here, n) {
			here = append(here, n)
		}
	}
	return here
}

// Labels maps the node that a stream's labels name, if any.
func (p Placement) Labels(labels []byte) []byte {
	return Edit(labels, func(f Fields) {
		if n := core.NodeID(f.Number("node")); n != 0 {
			f.Set("node", p.Node(n))
		}
	})
}
