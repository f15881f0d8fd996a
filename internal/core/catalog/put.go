package catalog

import (
	"slices"
	"strings"

	"trine/internal/core"
)

// updates checks and applies the changes of a Put, and completes changes of the replication mode.
type updates struct{ *Catalog }

func (c *Catalog) updates() updates { return updates{c} }

// changesMax bounds one Put: a stream's id has 16 bits for its place in it.
const changesMax = 1 << 16

func (up updates) applyPut(r *reader) Result { return up.applyChanges(r, nil) }

// applyChanges carries out the changes that r has, with the fields that later commands add to them.
func (up updates) applyChanges(r *reader, additions []addition) Result {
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
	if by != (core.Peer{}) && !up.runs(by.Node, by.Incarnation) {
		return refused(core.Fenced, "", "the process running as node %d is not registered", by.Node)
	}
	if len(cs) > changesMax {
		return refused(core.TooLarge, "", "too many changes: %d (maximum %d)", len(cs), changesMax)
	}
	d := draft{c: up.Catalog}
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
	topics := core.Spreads{}
	for i := range cs {
		if id := up.change(&cs[i], topics); id != 0 {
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
func (up updates) change(ch *core.Change, topics core.Spreads) core.StreamID {
	switch {
	case ch.Define != nil:
		return up.define(ch.Define, topics)
	case ch.Check:
		return 0
	case ch.Stream == "":
		up.putDocument(ch)
		return 0
	}
	clear(topics) // the change may move or remove a partition
	st, _ := up.names.Get(ch.Stream)
	if ch.Alter != nil {
		if ch.To != "" {
			up.renameStream(st, ch.To, ch.Alter)
		}
		up.alter(st, ch.Alter)
	} else {
		up.removeStream(st)
	}
	return st.ID
}

func (up updates) define(d *core.Definition, topics core.Spreads) core.StreamID {
	id := core.StreamID(uint64(up.applied)<<16 | up.minted)
	up.minted++
	s := &core.Stream{Definition: *d, ID: id, Gen: 1, Created: up.revision(), Revision: up.revision(),
		RoleRevision: up.revision(), InitialRole: d.Role}
	var topic core.Spread
	if up.has(ruleTopicSpread) {
		topic = topics.Of(d, up.View())
	}
	s.Members = up.placement().choose(d, topic)
	topic.Add(core.NodesOf(s.Members), 1)
	for i := range s.Members {
		s.Members[i].InSync = up.standing(s.Members[i].Disk)
	}
	if slices.ContainsFunc(d.At, func(id core.NodeID) bool { return up.nodes[id].draining }) {
		s.At = core.NodesOf(s.Members[:min(len(d.At), len(s.Members))])
	}
	st := &stream{Stream: s}
	if up.placement().witness(st); d.Policy.Raft() {
		s.Witness.InSync = up.standing(s.Witness.Disk)
		st.setFirst(st.voters())
	} else {
		st.lead = up.elections().candidate(st)
		s.Leader, s.Home, s.Epoch = up.disks[st.lead], up.disks[st.lead], 1
	}
	up.addStream(st)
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
