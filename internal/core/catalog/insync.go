package catalog

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

type inSyncUpdate struct{ changes []InSyncChange }

func (u *inSyncUpdate) fields(w *wire.Coder) {
	wire.List(w, 1, &u.changes, func(ch *InSyncChange, w *wire.Coder) {
		wire.Uint(w, 1, &ch.Stream)
		wire.Uint(w, 2, &ch.Gen)
		wire.Int(w, 3, &ch.Epoch)
		wire.Name(w, 4, &ch.Disk)
		w.Flag(5, &ch.Add)
		wire.Name(w, 6, &ch.Process)
		w.Flag(7, &ch.Conflict)
	})
}

// UpdateInSync is InSync with all fields of InSyncChange. It requires core.EligibleVersion.
func UpdateInSync(cs []InSyncChange) []byte {
	return later(kindUpdateInSync, (&inSyncUpdate{cs}).fields)
}

func (c *Catalog) applyUpdateInSync(in *reader) Result {
	var u inSyncUpdate
	if !in.fields(u.fields) {
		return in.invalid()
	}
	if c.version < core.EligibleVersion {
		return refused(core.Invalid, "", "%s", core.NeedsVersion("", core.EligibleVersion).Detail)
	}
	return c.changeInSync(u.changes)
}

func (c *Catalog) applyInSync(r *reader) Result {
	cs := make([]InSyncChange, r.Count(5))
	for i := range cs {
		cs[i] = InSyncChange{Stream: core.StreamID(r.Uint()), Gen: core.Generation(r.uint32()),
			Epoch: core.Epoch(r.int32()), Disk: core.DiskID(r.Uint()), Add: r.bool()}
	}
	if r.bad() {
		return r.invalid()
	}
	return c.changeInSync(cs)
}

func (c *Catalog) changeInSync(cs []InSyncChange) Result {
	var res Result
	for i := range cs {
		if !c.inSync(&cs[i]) {
			res.IDs = append(res.IDs, cs[i].Stream)
		}
	}
	return res
}

// inSync carries out one item: false where the stream has moved on, or the change
// would leave nobody in sync.
func (c *Catalog) inSync(ch *InSyncChange) bool {
	st := c.streams[ch.Stream]
	if st == nil || st.Gen != ch.Gen {
		return false
	}
	i := st.member(ch.Disk)
	if i < 0 && st.Witness.Disk == ch.Disk && ch.Disk != 0 {
		if st.Witness.InSync != ch.Add {
			c.edit(st).Witness.InSync = ch.Add
		}
		return true
	}
	if i < 0 || ch.Process != 0 && !c.runs(st.Members[i].Node, ch.Process) {
		return false
	}
	if st.Policy.Raft() {
		if ch.Epoch < st.seen || ch.Epoch < st.Epoch {
			return false
		}
		st.seen = ch.Epoch
	} else if st.Epoch != ch.Epoch || st.Leader == 0 || st.lead == ch.Disk && !ch.Add {
		return false
	}
	if ch.Conflict {
		if c.ProtectedFrom(st.ID) != 0 && c.standing(ch.Disk) {
			c.resolveConflict(st, st.Members[i])
		}
		return true
	}
	if st.Members[i].InSync == ch.Add {
		return true
	}
	if ch.Add && !c.standing(ch.Disk) || !ch.Add && st.InSyncCount() == 1 {
		return false
	}
	if ch.Add {
		c.edit(st).Members[i].InSync = true
		c.trackNewReplicas(st, st.Members)
		c.pruneEligible(st)
	} else {
		c.leaveInSync(st, i)
	}
	if st.ID == core.CatalogStream {
		c.changedNodes()
	}
	if ch.Add {
		c.arrived(st)
	}
	return true
}
