package route

import (
	"bytes"
	"encoding/binary"
	"slices"

	"trine/internal/protocol/rabbitmq/wire"
)

// headerIndex holds the bindings of a headers exchange. Each argument of a binding is a condition: a header must have
// a certain value, or must be present if the argument is void.
//
// The index is a trie whose edges are conditions, in the order of their IDs. A binding that requires all of its
// conditions is one path, and a binding that requires any of them is one path of length 1 for each. Matching follows
// only the conditions that the message satisfies, so the other bindings cost nothing.
type headerIndex[D comparable] struct {
	conditions map[string]condition // by the result of appendCondition
	lastID     conditionID
	root       *headerNode[D]
	edges      map[headerEdge[D]]*headerNode[D] // one map needs less memory than one in each node
}

type conditionID uint64

type condition struct {
	id    conditionID
	paths int // that contain it
}

type headerNode[D comparable] struct {
	children int
	ends     List[D]
}

type headerEdge[D comparable] struct {
	parent    *headerNode[D]
	condition conditionID
}

// appendCondition appends the key of a condition. Two values have the same key if they are the Same.
func appendCondition(dst, name []byte, v wire.Value) []byte {
	dst = append(append(dst, byte(len(name))), name...)
	if n, ok := v.Int(); ok {
		return binary.BigEndian.AppendUint64(append(dst, wire.TypeInt64), uint64(n))
	}
	if text, ok := v.Text(); ok {
		return append(append(dst, wire.TypeString), text...)
	}
	return append(append(dst, v.Type), v.Raw...)
}

// conditionSets returns the sets of conditions of a binding. It matches a message that satisfies one whole set.
func conditionSets(args wire.Table) [][]string {
	kind, _, _ := MatchKindOf(args)
	withX := kind == MatchAllWithX || kind == MatchAnyWithX
	var keys []string
	for name, v, rest, ok := args.Next(); ok; name, v, rest, ok = rest.Next() {
		if string(name) != "x-match" && (withX || !bytes.HasPrefix(name, []byte("x-"))) {
			keys = append(keys, string(appendCondition(nil, name, v)))
		}
	}
	slices.Sort(keys)
	if keys = slices.Compact(keys); kind == MatchAny || kind == MatchAnyWithX {
		return slices.Collect(slices.Chunk(keys, 1))
	}
	return [][]string{keys}
}

func (x *headerIndex[D]) add(args wire.Table, d D) {
	if x.root == nil {
		x.root, x.conditions, x.edges = &headerNode[D]{}, map[string]condition{}, map[headerEdge[D]]*headerNode[D]{}
	}
	for _, keys := range conditionSets(args) {
		n := x.root
		for _, id := range x.countPath(keys, 1) {
			edge := headerEdge[D]{n, id}
			if n = x.edges[edge]; n == nil {
				n = &headerNode[D]{}
				x.edges[edge] = n
				edge.parent.children++
			}
		}
		n.ends.Add(d)
	}
}

// remove reverts an earlier call of add with the same arguments.
func (x *headerIndex[D]) remove(args wire.Table, d D) {
	for _, keys := range conditionSets(args) {
		x.removePath(x.root, x.countPath(keys, -1), d)
	}
}

// countPath changes the number of paths that contain each of the conditions, and returns their IDs in order.
func (x *headerIndex[D]) countPath(keys []string, change int) []conditionID {
	path := make([]conditionID, len(keys))
	for i, key := range keys {
		c, known := x.conditions[key]
		if !known {
			x.lastID++
			c.id = x.lastID
		}
		if c.paths += change; c.paths > 0 {
			x.conditions[key] = c
		} else {
			delete(x.conditions, key)
		}
		path[i] = c.id
	}
	slices.Sort(path)
	return path
}

func (x *headerIndex[D]) removePath(n *headerNode[D], path []conditionID, d D) {
	if len(path) == 0 {
		n.ends.Remove(d)
		return
	}
	edge := headerEdge[D]{n, path[0]}
	child := x.edges[edge]
	if x.removePath(child, path[1:], d); child.children == 0 && len(child.ends.Items) == 0 {
		delete(x.edges, edge)
		n.children--
	}
}

// match appends the destinations of the bindings that match the headers, possibly several times.
func (x *headerIndex[D]) match(headers wire.Table, s *Scratch, into []D) []D {
	if x.root == nil {
		return into
	}
	s.checked, s.satisfied = s.checked[:0], s.satisfied[:0]
	for name, v, rest, ok := headers.Next(); ok; name, v, rest, ok = rest.Next() {
		for _, want := range [...]wire.Value{{Type: wire.TypeVoid}, v} {
			s.key = appendCondition(s.key[:0], name, want)
			c, known := x.conditions[string(s.key)]
			if !known || slices.Contains(s.checked, c.id) { // a repeated header must not search the table again
				continue
			}
			s.checked = append(s.checked, c.id)
			if want.Type == wire.TypeVoid || firstValueIs(headers, name, v) {
				s.satisfied = append(s.satisfied, c.id)
			}
		}
	}
	slices.Sort(s.satisfied)
	return x.collect(x.root, s.satisfied, into)
}

// firstValueIs reports whether v is the value that counts for a header name, which a table may contain several times.
func firstValueIs(headers wire.Table, name []byte, v wire.Value) bool {
	first, _ := headers.Get(string(name))
	return Same(first, v)
}

// collect appends the destinations of n, and of the nodes below it to which the satisfied conditions lead.
func (x *headerIndex[D]) collect(n *headerNode[D], satisfied []conditionID, into []D) []D {
	into = append(into, n.ends.Items...)
	for i, left := 0, n.children; i < len(satisfied) && left > 0; i++ {
		if child := x.edges[headerEdge[D]{n, satisfied[i]}]; child != nil {
			into = x.collect(child, satisfied[i+1:], into)
			left--
		}
	}
	return into
}
