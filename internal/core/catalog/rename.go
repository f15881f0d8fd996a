package catalog

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// renaming is a Put in which streams get other names: Change.To.
type renaming struct {
	put   []byte     // a command of kindPut, in which To is missing
	names []addition // with only at and to
}

func (r *renaming) fields(w *wire.Coder) {
	w.Bytes(1, &r.put)
	wire.List(w, 2, &r.names, func(n *addition, w *wire.Coder) {
		wire.Uint(w, 1, &n.at)
		w.Text(2, &n.to)
	})
}

// renames reports whether changes give streams other names.
func renames(cs []core.Change) bool {
	return slices.ContainsFunc(cs, func(ch core.Change) bool { return ch.To != "" })
}

// rename gives the command for changes of which some give streams other names.
func rename(put []byte, cs []core.Change) []byte {
	r := renaming{put: put}
	for i := range cs {
		if cs[i].To != "" {
			r.names = append(r.names, addition{at: uint32(i), to: cs[i].To})
		}
	}
	return later(kindRename, r.fields)
}

func (up updates) applyRename(in *reader) Result {
	var r renaming
	if !in.fields(r.fields) {
		return in.invalid()
	}
	return up.applyEnclosed(in, r.put, r.names)
}

// applyEnclosed carries out the Put that is inside the command in.
func (up updates) applyEnclosed(in *reader, put []byte, additions []addition) Result {
	if len(put) < 2 || put[0] != version || kind(put[1]) != kindPut {
		in.Fail("command contains no changes")
		return in.invalid()
	}
	return up.applyChanges(newReader(put[2:]), additions)
}

// renameStream changes the name of a stream. It loses its owner, unless it is a queue that is being replaced.
func (up updates) renameStream(st *stream, to string, a *core.Alteration) {
	var owner core.Owner
	if a.Queue != nil && a.Queue.Replaced {
		owner = st.Owner
	} else if o := up.owned[runOf(st.Owner)]; o != nil {
		o.streams.remove(st.ID)
	}
	up.names.Delete(st.Name)
	s := up.edit(st)
	s.Name, s.Owner = to, owner
	up.names.Put(to, st)
}

// renamed checks that a stream may have another name, as a draft has it.
func (d *draft) renamed(ch *core.Change) Result {
	s := d.stream(ch.Stream)
	if d.stream(ch.To).there {
		return refused(core.Exist, ch.To, "")
	}
	d.becomes(ch.Stream, drafted{})
	d.becomes(ch.To, s)
	return Result{}
}
