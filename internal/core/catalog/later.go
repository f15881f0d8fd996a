package catalog

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// The commands below were added in cluster version 2. None of them is written until the cluster is
// raised to that version, because nodes of the previous release would skip them and diverge.
//
// A new command takes five steps, as raise.go does:
//  1. its kind, in command.go;
//  2. a type with a function `fields` that names its fields by numbers, in a file of its subject;
//  3. a function that makes the command: return later(kindX, x.fields);
//  4. a function that carries it out, in laters;
//  5. a line in seeds (fuzz_test.go), and a story in testdata.
//
// Who proposes a command looks at Version first and otherwise returns core.NeedsVersion. State that
// the command leaves behind goes into fields below.

// fields are what a checkpoint of version 3 ends with. Their numbers:
//
//	1         the cluster's version
//	2 to 9    the cluster's version and runs
//	10 to 19  membership
//	20 to 29  recovery without a majority
//	30 to 39  witnesses
//	40 to 49  backups
//	50 to 59  zones
//	60 to 69  links
//	70 to 79  automatic repair
//	90 to 99  truncations
//	100 to 109  moves
//	110 to 119  eligible leader replicas
//	120 to 129  losses
//
// Equal catalogs must give equal bytes: a map is written in the order of its keys. What stands here
// belongs also into without (preview.go), where it decides how streams are placed.
//
// The fields are divided into groups, of which each scans the streams at most once. A group gets all streams in the order
// of their IDs when it writes, and none when it reads.
func (c *Catalog) fields() []func(w *wire.Coder, streams []*stream) {
	flag := func(n wire.Number, of func(*stream) *bool) func(*wire.Coder, []*stream) {
		return func(w *wire.Coder, streams []*stream) { c.streamFlag(w, n, streams, of) }
	}
	return []func(*wire.Coder, []*stream){
		func(w *wire.Coder, streams []*stream) {
			wire.Int(w, 1, &c.version)
			c.runFields(w)
			c.decisions(w, 10)
			w.Flag(11, &c.uneven)
			wire.Uints(w, 30, &c.witnesses)
			c.votesOfWitnesses(w, 31, streams)
		},
		flag(50, func(st *stream) *bool { return &st.Manual }),
		func(w *wire.Coder, streams []*stream) { c.roleFields(w, 60, streams) },
		flag(70, func(st *stream) *bool { return &st.repairing }),
		flag(71, func(st *stream) *bool { return &st.reordered }),
		func(w *wire.Coder, streams []*stream) { c.truncationFields(w, 90, streams) },
		func(w *wire.Coder, streams []*stream) {
			c.markedReplicas(w, 100, streams, func(st *stream) *[]core.DiskID { return &st.Partial })
		},
		func(w *wire.Coder, streams []*stream) {
			c.streamFlag(w, 101, streams, func(st *stream) *bool { return &st.automatic })
			nodes(w, 102, &c.returned)
		},
		func(w *wire.Coder, streams []*stream) {
			read := c.markedReplicas(w, 103, streams, func(st *stream) *[]core.DiskID { return &st.Copying })
			if w.Reading() {
				c.copying = read
			}
		},
		func(w *wire.Coder, streams []*stream) { c.electionFields(w, 110, streams) },
		func(w *wire.Coder, streams []*stream) { c.lossFields(w, 120, streams) },
	}
}

func (c *Catalog) readFields(w *wire.Coder) {
	for _, group := range c.fields() {
		group(w, nil)
	}
}

// later gives a command of which all fields have numbers.
func later(k kind, fields func(*wire.Coder)) []byte {
	w := begin(k)
	w.bytes(wire.Append(make([]byte, 0, usualCommandBytes), fields))
	return w.b
}

// fields reads what later wrote, to the end, and reports whether it is whole.
func (r *reader) fields(fields func(*wire.Coder)) bool {
	b := r.Bytes()
	if r.bad() {
		return false
	}
	if err := wire.Decode(b, fields); err != nil {
		r.Fail(err.Error())
	}
	return !r.Failed()
}

// laters has what carries out each command that came with cluster version 2. It reads the whole
// command before it changes anything.
var laters = map[kind]func(*Catalog, *reader) Result{
	kindRegisterRun:  (*Catalog).applyRegisterRun,
	kindRaise:        (*Catalog).applyRaise,
	kindRename:       (*Catalog).applyRename,
	kindDrain:        (*Catalog).applyDrain,
	kindRemove:       (*Catalog).applyRemove,
	kindArrange:      (*Catalog).applyArrange,
	kindTimeout:      (*Catalog).applyTimeout,
	kindLinkedPut:    (*Catalog).applyLinkedPut,
	kindRepairDelay:  (*Catalog).applyRepairDelay,
	kindSuspend:      (*Catalog).applySuspend,
	kindPartial:      (*Catalog).applyPartial,
	kindReportLogs:   (*Catalog).applyReportLogs,
	kindUpdateInSync: (*Catalog).applyUpdateInSync,
	kindLosses:       (*Catalog).applyLossReport,
}

// Knows says which cluster versions the program knows; without it, all. What came later is passed
// over, as the release does that does not know it.
func (c *Catalog) Knows(version int) { c.knows = version }

// applyLater carries out a command that is not of the first release.
func (c *Catalog) applyLater(k kind, r *reader) Result {
	apply := laters[k]
	if apply == nil || c.knows == 1 {
		r.Fail(fmt.Sprintf("unknown command type %d", k))
		return r.invalid()
	}
	if k != kindRaise && c.version < 2 {
		return refused(core.Invalid, "", "%s", core.NeedsVersion("", 2).Detail)
	}
	return apply(c, r)
}
