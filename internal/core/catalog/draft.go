package catalog

import "trine/internal/core"

// draft checks the changes of one Put before any is carried out, each against what
// the ones before it would have made.
type draft struct {
	c         *Catalog
	streams   map[string]drafted
	documents map[string]core.Revision // NoRevision: it would be deleted
}

// drafted is what a stream would be.
type drafted struct {
	there    bool
	id       core.StreamID // 0: the Put makes it
	policy   core.Policy
	changing bool
	owned    bool
	role     core.Role
	newRole  bool // the Put has set the role
}

func (d *draft) stream(name string) drafted {
	if s, ok := d.streams[name]; ok {
		return s
	}
	if st, ok := d.c.names.Get(name); ok {
		return drafted{there: true, id: st.ID, policy: st.Policy, changing: st.Changing,
			owned: st.Owner != core.Owner{}, role: st.Role}
	}
	return drafted{}
}

func (d *draft) becomes(name string, s drafted) {
	if d.streams == nil {
		d.streams = make(map[string]drafted)
	}
	d.streams[name] = s
}

func (d *draft) check(ch *core.Change) Result {
	switch {
	case ch.If != nil:
		return d.c.updates().checkCondition(ch.Key, ch.If)
	case ch.Define != nil:
		return d.define(ch.Define)
	case ch.Stream != "":
		return d.stands(ch)
	}
	return d.document(ch)
}

func (d *draft) owner(name string, o core.Owner) Result {
	if o != (core.Owner{}) && !d.c.runs(o.Node, o.Incarnation) {
		return refused(core.Fenced, name, "the owning process on node %d is no longer registered", o.Node)
	}
	return Result{}
}

func (d *draft) document(ch *core.Change) Result {
	if ch.Key == "" {
		return refused(core.Invalid, "", "metadata key is required")
	}
	have, ok := d.documents[ch.Key]
	if !ok {
		have = core.NoRevision
		if doc, there := d.c.documents.Get(ch.Key); there {
			have = doc.Revision
		}
	}
	if ch.Expect != core.AnyRevision && ch.Expect != have {
		res := refused(core.Conflict, ch.Key, "current revision is %d, expected %d", have, ch.Expect)
		res.Revision = have
		return res
	}
	if ch.Check {
		return Result{}
	}
	if d.documents == nil {
		d.documents = make(map[string]core.Revision)
	}
	d.documents[ch.Key] = d.c.revision()
	if ch.Value == nil {
		d.documents[ch.Key] = core.NoRevision
	}
	return d.owner(ch.Key, ch.Owner)
}

func (d *draft) define(def *core.Definition) Result {
	if def.Name == "" {
		return refused(core.Invalid, "", "stream name is required")
	}
	if s := d.stream(def.Name); s.there {
		res := refused(core.Exist, def.Name, "")
		res.IDs = []core.StreamID{s.id}
		return res
	}
	if res := d.c.updates().checkPolicy(def.Name, def.Policy, true); res.Kind != core.OK {
		return res
	}
	if res := d.c.moves().checkNodes(def.Name, def.At); res.Kind != core.OK {
		return res
	}
	if res := d.c.moves().checkZones(def.Name, def.Policy, def.At, def.Policy.Copies); res.Kind != core.OK {
		return res
	}
	if !d.c.placement().canPlace(def) {
		return refused(core.Unavailable, def.Name, "no eligible node is available to host a replica")
	}
	if d.c.placement().beginsAlone(def) {
		return refused(core.Unavailable, def.Name, noSecondReplica)
	}
	if res := checkRole(def.Name, &core.RoleChange{Role: def.Role}); res.Kind != core.OK {
		return res
	}
	d.becomes(def.Name, drafted{there: true, policy: def.Policy, owned: def.Owner != core.Owner{}, role: def.Role, newRole: true})
	return d.owner(def.Name, def.Owner)
}

// stands checks an alteration or a removal.
func (d *draft) stands(ch *core.Change) Result {
	s := d.stream(ch.Stream)
	switch {
	case !s.there:
		return refused(core.NotExist, ch.Stream, "")
	case ch.IfID != 0 && ch.IfID != s.id:
		return refused(core.Conflict, ch.Stream, "the name now refers to a different stream")
	case ch.Alter == nil:
		d.becomes(ch.Stream, drafted{})
		return Result{}
	}
	name := ch.Stream
	if ch.To != "" {
		if res := d.renamed(ch); res.Kind != core.OK {
			return res
		}
		name = ch.To
	}
	if res := d.c.updates().checkAlteration(ch, s.policy); res.Kind != core.OK {
		return res
	}
	if p := ch.Alter.Policy; p != nil {
		switch {
		case s.changing && p.Raft() == s.policy.Raft():
			return refused(core.Conflict, ch.Stream, "a replication mode change is in progress")
		case p.Raft() != s.policy.Raft() && d.c.elections().conflictPreventsModeChange(s.id):
			return refused(core.Invalid, ch.Stream, "a replica has acknowledged messages that the leader lacks; "+
				"choose one with `trine stream elect` before you change the mode")
		case p.Raft() != s.policy.Raft():
			enforced := d.c.has(ruleSafeModeChanges) && !ch.Copied // a link must be able to follow
			if res := d.c.updates().checkInitialVoters(s.id, *p); res.Kind != core.OK && enforced {
				return res
			}
			s.changing = true
		default:
			s.policy = *p
		}
		d.becomes(name, s)
	}
	if res := d.changesRole(name, ch.Alter.Role); res.Kind != core.OK {
		return res
	}
	if ch.Alter.At == nil {
		return Result{}
	}
	return d.c.moves().checkMove(ch.Stream, ch.Alter.At)
}
