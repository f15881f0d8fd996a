package catalog

import (
	"trine/internal/core"
	"trine/internal/core/wire"
)

// A new command takes five steps, as in raise.go:
//  1. its kind, in command.go;
//  2. a type with a method `fields` that numbers its fields, in a file for its subject;
//  3. a function that encodes the command: return later(kindX, x.fields);
//  4. a method that applies it, which apply calls;
//  5. a line in seeds (fuzz_test.go), and a story in testdata.
//
// Nodes of the previous release would skip a new command and diverge, so its proposer must check the cluster version
// first, and otherwise return core.NeedsVersion. State that the command leaves behind goes into fields below.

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
func (cp checkpoint) fields() []func(w *wire.Coder, streams []*stream) {
	flag := func(n wire.Number, of func(*stream) *bool) func(*wire.Coder, []*stream) {
		return func(w *wire.Coder, streams []*stream) { cp.streamFlag(w, n, streams, of) }
	}
	return []func(*wire.Coder, []*stream){
		func(w *wire.Coder, streams []*stream) {
			wire.Int(w, 1, &cp.version)
			cp.runFields(w)
			cp.decisions(w, 10)
			w.Flag(11, &cp.uneven)
			wire.Uints(w, 30, &cp.witnesses)
			cp.votesOfWitnesses(w, 31, streams)
		},
		flag(50, func(st *stream) *bool { return &st.Manual }),
		func(w *wire.Coder, streams []*stream) { cp.roleFields(w, 60, streams) },
		flag(70, func(st *stream) *bool { return &st.repairing }),
		flag(71, func(st *stream) *bool { return &st.reordered }),
		func(w *wire.Coder, streams []*stream) { cp.truncationFields(w, 90, streams) },
		func(w *wire.Coder, streams []*stream) {
			cp.markedReplicas(w, 100, streams, func(st *stream) *[]core.DiskID { return &st.Partial })
		},
		func(w *wire.Coder, streams []*stream) {
			cp.streamFlag(w, 101, streams, func(st *stream) *bool { return &st.automatic })
			nodes(w, 102, &cp.returned)
		},
		func(w *wire.Coder, streams []*stream) {
			read := cp.markedReplicas(w, 103, streams, func(st *stream) *[]core.DiskID { return &st.Copying })
			if w.Reading() {
				cp.copying = read
			}
		},
		func(w *wire.Coder, streams []*stream) { cp.electionFields(w, 110, streams) },
		func(w *wire.Coder, streams []*stream) { cp.lossFields(w, 120, streams) },
	}
}

func (cp checkpoint) readFields(w *wire.Coder) {
	for _, group := range cp.fields() {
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
