package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// linkedPut is a Put whose changes have fields that kindPut cannot encode.
type linkedPut struct {
	put       []byte // a command of kindPut, which lacks them
	additions []addition
}

// usualAdditions is the number of conditions of a binding, which is the most frequent change.
const usualAdditions = 3

// addition has the fields of one change that a command of kindPut cannot encode.
type addition struct {
	at     uint32 // the index of the change
	to     string
	check  bool
	copied bool
	role   core.Role // of a definition
	origin uint64
	change *core.RoleChange

	condition  *core.Condition
	restoredAt core.Stamp // from core.SafeDefaultsVersion on
}

func (p *linkedPut) fields(w *wire.Coder) {
	w.Bytes(1, &p.put)
	wire.List(w, 2, &p.additions, func(a *addition, w *wire.Coder) {
		wire.Uint(w, 1, &a.at)
		w.Text(2, &a.to)
		w.Flag(3, &a.check)
		w.Flag(4, &a.copied)
		wire.Uint(w, 5, &a.role)
		wire.Name(w, 6, &a.origin)
		wire.Value(w, 7, &a.change, roleChangeFields)
		wire.Value(w, 8, &a.condition, conditionFields)
		wire.Int(w, 9, &a.restoredAt)
	})
}

func roleChangeFields(r *core.RoleChange, w *wire.Coder) {
	wire.Uint(w, 1, &r.Role)
	wire.Int(w, 2, &r.EpochMin)
	wire.Int(w, 3, &r.Skip)
	w.Flag(4, &r.Redeliver)
}

func additionOf(ch *core.Change) addition {
	a := addition{to: ch.To, check: ch.Check, copied: ch.Copied, condition: ch.If}
	if ch.Define != nil {
		a.role, a.origin, a.restoredAt = ch.Define.Role, ch.Define.Origin, ch.Define.RestoredAt
	}
	if ch.Alter != nil {
		a.change, a.restoredAt = ch.Alter.Role, ch.Alter.RestoredAt
	}
	return a
}

// addTo sets the fields in ch, and reports whether they belong to that kind of change.
func (a *addition) addTo(ch *core.Change) bool {
	ch.To, ch.Check, ch.Copied, ch.If = a.to, a.check, a.copied, a.condition
	if ch.Define != nil {
		ch.Define.Role, ch.Define.Origin, ch.Define.RestoredAt = a.role, a.origin, a.restoredAt
	}
	if ch.Alter != nil {
		ch.Alter.Role, ch.Alter.RestoredAt = a.change, a.restoredAt
	}
	return *a != addition{at: a.at} && (ch.Alter != nil || a.to == "" && a.change == nil) &&
		(!a.check || ch.Define == nil && ch.Stream == "") && (a.check || a.condition == nil)
}

// usesLinks reports whether changes have fields that only a linkedPut can encode.
func usesLinks(cs []core.Change) bool {
	return slices.ContainsFunc(cs, func(ch core.Change) bool {
		return additionOf(&ch) != addition{to: ch.To} || ch.Key == core.ReadOnlyKey
	})
}

// linked returns the command for changes of which usesLinks is true.
func linked(put []byte, cs []core.Change) []byte {
	p := linkedPut{put: put, additions: make([]addition, 0, usualAdditions)}
	for i := range cs {
		if a := additionOf(&cs[i]); a != (addition{}) {
			a.at = uint32(i)
			p.additions = append(p.additions, a)
		}
	}
	return later(kindLinkedPut, p.fields)
}

func (up updates) applyLinkedPut(in *reader) Result {
	p := linkedPut{additions: make([]addition, 0, usualAdditions)}
	if !in.fields(p.fields) {
		return in.invalid()
	}
	return up.applyEnclosed(in, p.put, p.additions)
}

func checkRole(name string, r *core.RoleChange) Result {
	switch {
	case r.Role > core.RoleFenced:
		return refused(core.Invalid, name, "unknown role %d", r.Role)
	case r.EpochMin < 0 || r.EpochMin > core.TakeoverEpochMax:
		return refused(core.Invalid, name, "invalid leader epoch %d (maximum %d)", r.EpochMin, core.TakeoverEpochMax)
	case r.Skip < 0 || r.Skip > core.TakeoverSkipMax:
		return refused(core.Invalid, name, "cannot skip %d offsets (maximum %d)", r.Skip, core.TakeoverSkipMax)
	}
	return Result{}
}

// changesRole checks a role change, which may be nil.
func (d *draft) changesRole(name string, r *core.RoleChange) Result {
	if r == nil {
		return Result{}
	}
	s := d.stream(name)
	if s.newRole && s.role != r.Role { // a revision must identify one role
		return refused(core.Invalid, name, "a stream cannot get two roles in one update")
	}
	s.newRole, s.role = s.newRole || s.role != r.Role, r.Role
	d.becomes(name, s)
	return checkRole(name, r)
}

// changeRole changes the role of a stream that is being edited. A higher epoch keeps a leader-follower stream's
// leader. Under Raft, it is the lowest term that the leader may keep.
func (up updates) changeRole(s *core.Stream, r *core.RoleChange) {
	if s.Role == r.Role {
		return
	}
	takeover := s.Role == core.RoleFollowing && r.Role == core.RoleOwn
	if takeover {
		s.Takeover = &core.Takeover{RoleChange: *r, Revision: up.revision()}
		s.Epoch = max(s.Epoch, r.EpochMin)
	}
	if r.Role == core.RoleFollowing { // from now on, positions come from the other cluster
		s.Truncations = nil
	}
	s.Role, s.RoleRevision = r.Role, up.revision()
	if takeover && r.Redeliver { // a promotion
		st := up.streams[s.ID]
		up.lossRecords().noteLoss(st, 0, core.LossPromotion)
		if up.has(ruleLosses) && r.EpochMin > 0 {
			// Copied positions can be beyond the end of the log, which may be unavailable until much later.
			up.elections().recordTruncation(st, r.EpochMin)
		}
	}
}

// streamRole is what a checkpoint has about a stream that a link has created or changed.
type streamRole struct {
	id            core.StreamID
	role, initial core.Role
	revision      core.Revision
	origin        uint64
	takeover      *core.Takeover
	restoredAt    core.Stamp
}

func (r *streamRole) fields(w *wire.Coder) {
	wire.Uint(w, 1, &r.id)
	wire.Uint(w, 2, &r.role)
	wire.Uint(w, 3, &r.initial)
	wire.Int(w, 4, &r.revision)
	wire.Name(w, 5, &r.origin)
	wire.Value(w, 6, &r.takeover, func(t *core.Takeover, w *wire.Coder) {
		roleChangeFields(&t.RoleChange, w)
		wire.Int(w, 10, &t.Revision)
	})
	wire.Int(w, 7, &r.restoredAt)
}

func (cp checkpoint) roleFields(w *wire.Coder, n wire.Number, streams []*stream) {
	var all []streamRole
	for _, st := range streams {
		if st.Role != core.RoleOwn || st.RoleRevision != st.Created || st.Origin != 0 || st.RestoredAt != 0 {
			all = append(all, streamRole{st.ID, st.Role, st.InitialRole, st.RoleRevision, st.Origin, st.Takeover, st.RestoredAt})
		}
	}
	if wire.List(w, n, &all, (*streamRole).fields); !w.Reading() {
		return
	}
	for _, r := range all {
		s := cp.streams[r.id]
		if s == nil || max(r.role, r.initial) > core.RoleFenced {
			w.Fail(fmt.Errorf("stream %d is unknown, or has the unknown role %d", r.id, r.role))
			return
		}
		s.Role, s.InitialRole, s.RoleRevision, s.Origin, s.Takeover = r.role, r.initial, r.revision, r.origin, r.takeover
		s.RestoredAt = r.restoredAt
	}
}
