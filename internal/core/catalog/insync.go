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

// UpdateInSync returns the command that changes the in-sync sets of several streams. A change is refused individually
// if it is outdated, and Result.IDs then lists its stream.
func UpdateInSync(cs []InSyncChange) []byte {
	return later(kindUpdateInSync, (&inSyncUpdate{cs}).fields)
}

func (el elections) applyUpdateInSync(in *reader) Result {
	var u inSyncUpdate
	if !in.fields(u.fields) {
		return in.invalid()
	}
	return el.changeInSync(u.changes)
}

func (el elections) changeInSync(cs []InSyncChange) Result {
	var res Result
	for i := range cs {
		if !el.inSync(&cs[i]) {
			res.IDs = append(res.IDs, cs[i].Stream)
		}
	}
	return res
}

// inSync carries out one item: false where the stream has moved on, or the change
// would leave nobody in sync.
func (el elections) inSync(ch *InSyncChange) bool {
	st := el.streams[ch.Stream]
	if st == nil || st.Gen != ch.Gen {
		return false
	}
	i := st.member(ch.Disk)
	if i < 0 && st.Witness.Disk == ch.Disk && ch.Disk != 0 {
		if st.Witness.InSync != ch.Add {
			el.edit(st).Witness.InSync = ch.Add
		}
		return true
	}
	if i < 0 || ch.Process != 0 && !el.runs(st.Members[i].Node, ch.Process) {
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
		if el.ProtectedFrom(st.ID) != 0 && el.standing(ch.Disk) {
			el.resolveConflict(st, st.Members[i])
		}
		return true
	}
	if st.Members[i].InSync == ch.Add {
		return true
	}
	if ch.Add && !el.standing(ch.Disk) || !ch.Add && st.InSyncCount() == 1 {
		return false
	}
	if ch.Add {
		el.edit(st).Members[i].InSync = true
		el.moves().trackNewReplicas(st, st.Members)
		el.pruneEligible(st)
	} else {
		el.leaveInSync(st, i)
	}
	if st.ID == core.CatalogStream {
		el.changedNodes()
	}
	if ch.Add {
		el.moves().arrived(st)
	}
	return true
}
