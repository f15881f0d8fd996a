package topology

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/wire"
)

// withoutBindings adds to changes the removal of the bindings picked, and of the
// auto-delete exchanges that lose their last one by it.
func (v *View) withoutBindings(tx *front.Tx, host string, changes []core.Change,
	pick func(*vhost) []*Binding) []core.Change {
	return v.unbind(tx, host, changes, pick, func(*Binding) core.Revision { return core.AnyRevision })
}

// swept is withoutBindings for what went by itself: a queue of the same name may have the same bindings by now.
func (v *View) swept(tx *front.Tx, host string, pick func(*vhost) []*Binding) []core.Change {
	unlinked := func(h *vhost) []*Binding { // a topic may be shared again
		return slices.DeleteFunc(pick(h), func(b *Binding) bool { return b.linked })
	}
	return v.unbind(tx, host, nil, unlinked, func(b *Binding) core.Revision { return b.revision })
}

func (v *View) unbind(tx *front.Tx, host string, changes []core.Change, pick func(*vhost) []*Binding,
	expect func(*Binding) core.Revision) []core.Change {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[host]
	if h == nil {
		return changes
	}
	known := map[string]bool{}
	for _, c := range changes {
		known[c.Key] = true
	}
	var work orderedSet[*Binding]
	lost := map[string]int{} // the number of linked bindings in work, by their source
	add := func(bindings []*Binding) {
		for _, b := range bindings {
			if work.add(b) && b.linked {
				lost[b.Source]++
			}
		}
	}
	add(pick(h))
	for n := 0; n < len(work.items); n++ {
		b := work.items[n]
		if known[b.document] {
			continue
		}
		known[b.document] = true
		changes = append(changes, core.Change{Key: b.document, Expect: expect(b)})
		x := h.exchanges[b.Source]
		if x == nil || !x.AutoDelete || x.Revision != b.SourceRevision || known[ExchangeKey(host, x.Name)] || lost[x.Name] < x.out.Count {
			continue
		}
		known[ExchangeKey(host, x.Name)] = true
		ReadBindings(tx, host, x)
		changes = append(changes, core.Change{Key: ExchangeKey(host, x.Name), Expect: x.Revision})
		changes = h.withStores(changes, x)
		add(h.byTarget[x.Name].Items) // it takes the bindings to it along
	}
	return changes
}

// ReadBindings makes a transaction fail if a binding from an exchange is added or removed.
func ReadBindings(tx *front.Tx, host string, source *Exchange) {
	tx.List(bindingPrefix + escape(host) + "/" + escape(source.Name) + "/")
}

// Bound says whether a binding is there and in use.
func (v *View) Bound(vhost, key string) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	h := v.vhosts[vhost]
	return h != nil && h.bindings[key] != nil && h.bindings[key].linked
}

// toStream gives the bindings that were made for one stream.
func (h *vhost) toStream(name string, id core.StreamID) []*Binding {
	var bs []*Binding
	for _, b := range h.byQueue[name].Items {
		if b.Stream == id {
			bs = append(bs, b)
		}
	}
	return bs
}

// RemoveQueue gives what to change for a queue to go with its bindings, and the
// auto-delete exchanges that had no others.
func (v *View) RemoveQueue(tx *front.Tx, q *Queue) []core.Change {
	changes := []core.Change{{Stream: q.Stream.Name, IfID: q.Stream.ID, KeepDeadLetters: true}}
	return v.withoutBindings(tx, q.VHost, changes, func(h *vhost) []*Binding {
		return h.toStream(q.Name, q.Stream.ID)
	})
}

// BindingsTo returns the bindings of a queue, by the keys of their documents.
func (v *View) BindingsTo(q *Queue) map[string]BindingDoc {
	v.mu.RLock()
	defer v.mu.RUnlock()
	docs := map[string]BindingDoc{}
	if h := v.vhosts[q.VHost]; h != nil {
		for _, b := range h.toStream(q.Name, q.Stream.ID) {
			docs[b.document] = b.BindingDoc
		}
	}
	return docs
}

// SweepQueue returns the changes that delete the bindings of a queue that was deleted without them.
func (v *View) SweepQueue(tx *front.Tx, host, name string, id core.StreamID) []core.Change {
	return v.swept(tx, host, func(h *vhost) []*Binding { return h.toStream(name, id) })
}

// AutoDeleteSources returns the auto-delete exchanges whose bindings are deleted in docs, each with its virtual host.
// Call it before Documents.
func (v *View) AutoDeleteSources(docs []core.Document) map[*Exchange]string {
	v.mu.RLock()
	defer v.mu.RUnlock()
	sources := map[*Exchange]string{}
	for _, d := range docs {
		if d.Value != nil {
			continue
		}
		host, _, _ := CutName(d.Key, bindingPrefix)
		h := v.vhosts[host]
		if h == nil || h.bindings[d.Key] == nil {
			continue
		}
		b := h.bindings[d.Key]
		if x := h.exchanges[b.Source]; x != nil && x.AutoDelete && x.Revision == b.SourceRevision {
			sources[x] = host
		}
	}
	return sources
}

// SweepExchange returns the changes that delete an exchange, or nil if it is gone or is the source of a binding.
func (v *View) SweepExchange(tx *front.Tx, host string, x *Exchange) []core.Change {
	v.mu.RLock()
	h := v.vhosts[host]
	unused := h != nil && h.declared && h.exchanges[x.Name] == x && x.out.Count == 0
	v.mu.RUnlock()
	if !unused {
		return nil
	}
	ReadBindings(tx, host, x)
	return v.RemoveExchange(tx, host, x)
}

// RemoveExchange gives what to change for an exchange to go, with all bindings.
func (v *View) RemoveExchange(tx *front.Tx, vhostName string, x *Exchange) []core.Change {
	changes := []core.Change{{Key: ExchangeKey(vhostName, x.Name), Expect: x.Revision}}
	v.mu.RLock()
	if h := v.vhosts[vhostName]; h != nil {
		changes = h.withStores(changes, x)
	}
	v.mu.RUnlock()
	return v.withoutBindings(tx, vhostName, changes, func(h *vhost) []*Binding {
		return slices.Concat(h.bySource[x.Name].Items, h.byTarget[x.Name].Items)
	})
}

// RemoveBinding gives what to change for one binding to go: nothing where it is not
// there.
func (v *View) RemoveBinding(tx *front.Tx, vhostName, key string) []core.Change {
	return v.withoutBindings(tx, vhostName, nil, func(h *vhost) []*Binding {
		if b := h.bindings[key]; b != nil {
			return []*Binding{b}
		}
		return nil
	})
}

// AddBinding returns the change that binds a queue to an exchange.
func AddBinding(x *Exchange, q *Queue, key string, args wire.Table) core.Change {
	doc := BindingDoc{Source: x.Name, Destination: q.Name, ToQueue: true, Key: key, Arguments: args,
		SourceRevision: x.Revision, Stream: q.Stream.ID}
	owner := q.Stream.Owner
	if owner.Node != 0 && owner.Conn == 0 { // a suspended process would keep the queue, but lose the binding
		owner.Conn = core.AllConnections
	}
	return core.Change{Key: BindingKey(q.VHost, x.Name, true, q.Name, key, args), Value: jsonOf(doc), Owner: owner}
}

// QueueBindings returns the bindings that lead to a queue, in no particular order.
func (v *View) QueueBindings(q *Queue) (all []BindingDoc) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if h := v.vhosts[q.VHost]; h != nil {
		for _, b := range h.toStream(q.Name, q.Stream.ID) {
			if b.linked {
				all = append(all, b.BindingDoc)
			}
		}
	}
	return all
}

// Used says whether anything is bound to an exchange as its source.
func (v *View) Used(x *Exchange) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return x.out.Count > 0
}
