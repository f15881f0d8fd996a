package topology

import (
	"cmp"
	"maps"
	"slices"

	"trine/internal/core"
	shared "trine/internal/front/interop"
	"trine/internal/protocol/rocketmq/interop"
)

// ReadOnly reports whether a link has made the queue read-only.
func (q *Queue) ReadOnly() bool {
	s := q.Stream.Load()
	return s != nil && s.Role != core.RoleOwn
}

// RefuseReadOnly returns an error if a link has made the topic read-only. t may be nil.
func (t *Topic) RefuseReadOnly(op string) error {
	if t == nil || !slices.ContainsFunc(t.Parts, func(p *Part) bool { return slices.ContainsFunc(p.Queues, (*Queue).ReadOnly) }) {
		return nil
	}
	return &core.Error{Op: op, Name: t.Name, Kind: core.NotWritable,
		Detail: "a link copies the topic from another cluster, or is switching over; see trine link status"}
}

// Inactive reports whether the whole cluster is a standby, or has not completed its takeover.
func (v *View) Inactive() bool {
	_, inactive := v.core.Cluster().Get(shared.InactiveKey)
	return inactive
}

// AdoptBrokers returns the changes that make this cluster's nodes serve the brokers of the selected topics, which
// were copied from a cluster with other nodes.
func (v *View) AdoptBrokers(selects func(topic string) bool) (changes []core.Change) {
	var nodes shared.Placement
	for _, n := range v.core.Cluster().Nodes() {
		if _, serves := n.Addresses[AddressName]; serves && !n.Draining {
			nodes = append(nodes, n.Node)
		}
	}
	unserved := map[string]*core.Stream{} // with one of their queues
	for _, name := range v.Topics() {
		t := v.Topic([]byte(name))
		if t == nil || t.Shared != nil || name == TimerTopic || !selects(name) {
			continue
		}
		for _, p := range t.Parts {
			if s := p.Queues[0].Stream.Load(); s != nil && p.Group != SharedGroup {
				unserved[p.Group] = s
			}
		}
	}
	for _, g := range v.Groups() {
		if g.Home == 0 || len(g.ownNodes(v.core.Cluster().Nodes())) > 0 {
			delete(unserved, g.Name)
		}
	}
	index := v.lastIndex()
	for _, name := range slices.Sorted(maps.Keys(unserved)) {
		s := unserved[name]
		old, exists := v.core.Cluster().Get(groupPrefix + name)
		if !exists {
			old.Value = []byte(`{"` + interop.DerivedField + `":true}`)
		}
		value := shared.Edit(old.Value, func(f shared.Fields) {
			uncopied := !exists && v.Group(name).Home == 0 // a selection does not copy the documents of brokers
			if uncopied {
				index++
				f.Set("index", index)
				f.Set("nodes", []core.NodeID{s.Members[0].Node})
			}
			interop.PlaceBroker(f, name, s.Policy, !uncopied, nodes)
		})
		changes = append(changes, core.Change{Key: groupPrefix + name, Value: value, Expect: cmp.Or(old.Revision, core.NoRevision)})
	}
	return changes
}

// lastIndex returns the highest port index of any broker.
func (v *View) lastIndex() (last int) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for _, d := range v.groupDocs {
		last = max(last, d.Index)
	}
	return last
}
