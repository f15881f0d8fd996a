package catalog

import (
	"slices"
	"strings"

	"trine/internal/core"
)

// changesMax bounds one Put: a stream's id has 16 bits for its place in it.
const changesMax = 1 << 16

func (c *Catalog) applyPut(r *reader) Result { return c.applyChanges(r, nil) }

// applyChanges carries out the changes that r has, with the fields that later commands add to them.
func (c *Catalog) applyChanges(r *reader, additions []addition) Result {
	by := r.peer()
	cs := make([]core.Change, r.Count(3))
	for i := range cs {
		cs[i] = r.change()
	}
	for _, a := range additions {
		if int(a.at) >= len(cs) || !a.addTo(&cs[a.at]) {
			r.Fail("a rename, role or condition does not fit its change")
			break
		}
	}
	if r.bad() {
		return r.invalid()
	}
	if by != (core.Peer{}) && !c.runs(by.Node, by.Incarnation) {
		return refused(core.Fenced, "", "the process running as node %d is not registered", by.Node)
	}
	if len(cs) > changesMax {
		return refused(core.TooLarge, "", "too many changes: %d (maximum %d)", len(cs), changesMax)
	}
	d := draft{c: c}
	for i := range cs {
		protected := d.protects(&cs[i]) // before the draft has the change
		if res := d.check(&cs[i]); res.Kind != core.OK {
			return res
		}
		if protected.Kind != core.OK {
			return protected
		}
	}
	var res Result
	topics := spreads{}
	for i := range cs {
		if id := c.change(&cs[i], topics); id != 0 {
			res.IDs = append(res.IDs, id)
		}
	}
	return res
}

// runs says that a run of a node is registered and not fenced.
func (c *Catalog) runs(id core.NodeID, i core.Incarnation) bool {
	n := c.nodes[id]
	return n != nil && n.alive && n.Incarnation == i
}

// change carries out one change, which a draft has found possible, and gives the
// stream that it concerns.
func (c *Catalog) change(ch *core.Change, topics spreads) core.StreamID {
	switch {
	case ch.Define != nil:
		return c.define(ch.Define, topics)
	case ch.Check:
		return 0
	case ch.Stream == "":
		c.putDocument(ch)
		return 0
	}
	clear(topics) // the change may move or remove a partition
	st, _ := c.names.Get(ch.Stream)
	if ch.Alter != nil {
		if ch.To != "" {
			c.renameStream(st, ch.To, ch.Alter)
		}
		c.alter(st, ch.Alter)
	} else {
		c.removeStream(st)
	}
	return st.ID
}

func (c *Catalog) define(d *core.Definition, topics spreads) core.StreamID {
	id := core.StreamID(uint64(c.applied)<<16 | c.minted)
	c.minted++
	s := &core.Stream{Definition: *d, ID: id, Gen: 1, Created: c.revision(), Revision: c.revision(),
		RoleRevision: c.revision(), InitialRole: d.Role}
	var topic spread
	if c.version >= spreadVersion {
		topic = topics.of(c, d)
	}
	s.Members = c.choose(d, topic)
	topic.add(nodesOf(s.Members), 1)
	for i := range s.Members {
		s.Members[i].InSync = c.standing(s.Members[i].Disk)
	}
	if slices.ContainsFunc(d.At, func(id core.NodeID) bool { return c.nodes[id].draining }) {
		s.At = nodesOf(s.Members[:min(len(d.At), len(s.Members))])
	}
	st := &stream{Stream: s}
	if c.witness(st); d.Policy.Raft() {
		s.Witness.InSync = c.standing(s.Witness.Disk)
		st.setFirst(st.voters())
	} else {
		st.lead = c.candidate(st)
		s.Leader, s.Home, s.Epoch = c.disks[st.lead], c.disks[st.lead], 1
	}
	c.addStream(st)
	return id
}

func (c *Catalog) putDocument(ch *core.Change) {
	if strings.HasPrefix(ch.Key, supportPrefix) {
		c.changedNodes()
	}
	old, there := c.documents.Get(ch.Key)
	if there && old.Owner != (core.Owner{}) {
		delete(c.belongings(old.Owner).documents, ch.Key)
	}
	doc := core.Document{Key: ch.Key, Value: ch.Value, Revision: c.revision()}
	if ch.Value == nil {
		if there {
			c.documents.Delete(ch.Key)
			c.changed.documents[ch.Key] = doc
		}
		return
	}
	doc.Owner = ch.Owner
	if ch.Owner != (core.Owner{}) {
		c.belongings(ch.Owner).documents[ch.Key] = struct{}{}
	}
	c.documents.Put(ch.Key, &doc)
	c.changed.documents[ch.Key] = doc
}

// end removes what a run owns, in order of ids and keys.
func (c *Catalog) end(r run) {
	b := c.owned[r]
	if b == nil {
		return
	}
	c.eachStream(b.streams.list(), c.removeStream)
	keys := make([]string, 0, len(b.documents))
	for key := range b.documents {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	for _, key := range keys {
		c.putDocument(&core.Change{Key: key})
	}
	delete(c.owned, r)
}
