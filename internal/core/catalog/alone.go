package catalog

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// Alone is a stream under Raft that goes on with one copy of its group, because an operator said so. It
// stands in a document until all is done, so that whoever lives then finishes it. Every release can read
// the commands that this takes; the first one keeps the document as any other.
type Alone struct {
	Stream core.StreamID
	Disk   core.DiskID     // of the copy
	Gen    core.Generation // that ends
	Policy core.Policy     // the stream's, which it gets back
	key    string
	at     core.Revision
}

// alonePrefix begins the keys of these documents.
const alonePrefix = "cluster/alone/"

func (a *Alone) fields(w *wire.Coder) {
	var policy []byte
	if !w.Reading() {
		p := &writer{}
		p.policy(a.Policy)
		policy = p.b
	}
	wire.Uint(w, 1, &a.Stream)
	wire.Name(w, 2, &a.Disk)
	wire.Uint(w, 3, &a.Gen)
	if w.Bytes(4, &policy); w.Reading() {
		r := newReader(policy)
		if a.Policy = r.policy(); r.bad() {
			w.Fail(fmt.Errorf("invalid replication policy: %s", r.Reason()))
		}
	}
}

// GoesAlone gives what to change first: the document, and a change of the stream's kind to a single
// copy. A leader that the group finds after that takes nothing new, so that nothing is lost whoever ends
// the change, the group or the copy alone.
func GoesAlone(st *core.Stream, d core.DiskID) []core.Change {
	a := Alone{Stream: st.ID, Disk: d, Gen: st.Gen, Policy: st.Policy}
	single := core.Single(st.Policy.Flush)
	return []core.Change{
		{Stream: st.Name, IfID: st.ID, Alter: &core.Alteration{Policy: &single}},
		{Key: fmt.Sprintf("%s%d", alonePrefix, st.ID), Value: wire.Append(nil, a.fields), Expect: core.AnyRevision},
	}
}

// Ended gives what to change last: the document goes, and the stream, if it is given, is again what it was.
func (a *Alone) Ended(st *core.Stream) []core.Change {
	cs := []core.Change{{Key: a.key, Expect: a.at}}
	if st != nil {
		cs = append(cs, core.Change{Stream: st.Name, IfID: st.ID, Alter: &core.Alteration{Policy: &a.Policy}})
	}
	return cs
}

// Alones gives the streams of which that is not done yet.
func (c *Catalog) Alones() (as []Alone) {
	c.documents.Each(alonePrefix, func(key string, d *core.Document) {
		a := Alone{key: key, at: d.Revision}
		if wire.Decode(d.Value, a.fields) == nil {
			as = append(as, a)
		}
	})
	return as
}
