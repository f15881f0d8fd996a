package catalog

import (
	"fmt"
	"math"

	"trine/internal/core"
)

// Apply carries out one command, of the catalog's entry at index, and gives its
// result: an encoded Result. Bytes that are no command change nothing.
func (c *Catalog) Apply(index core.Index, command []byte) []byte {
	c.Begin(index, command)
	return c.Continue(math.MaxInt)
}

// revision is that of the present command.
func (c *Catalog) revision() core.Revision { return core.Revision(c.applied) }

// apply reads the whole command before it changes anything.
func (c *Catalog) apply(r *reader) Result {
	if v := r.Byte(); !r.Failed() && v != version {
		r.Fail(fmt.Sprintf("unsupported version %d", v))
	}
	k := kind(r.Byte())
	c.running.divisible = k == kindRegister || k == kindRegisterRun || k == kindFence || k == kindSuspend || k == kindHandOver
	if c.version < introduced[k] {
		return tooEarly("", introduced[k])
	}
	if apply := commands[k]; apply != nil && !r.Failed() {
		return apply(c, r)
	}
	if !r.Failed() {
		r.Fail(fmt.Sprintf("unknown command type %d", k))
	}
	return r.invalid()
}

// commands has the function that applies each kind of command.
var commands = map[kind]func(*Catalog, *reader) Result{
	kindPut:         on(updates.applyPut),
	kindRename:      on(updates.applyRename),
	kindLinkedPut:   on(updates.applyLinkedPut),
	kindRaise:       (*Catalog).applyRaise,
	kindTimeout:     (*Catalog).applyTimeout,
	kindRepairDelay: (*Catalog).applyRepairDelay,
	kindLosses:      on(lossRecords.applyLossReport),
	kindChanged:     on(updates.applyChanged),

	kindRegister:    on(membership.applyRegister),
	kindRegisterRun: on(membership.applyRegisterRun),
	kindFence:       on(membership.applyFence),
	kindSuspend:     on(membership.applySuspend),
	kindHandOver:    on(membership.applyHandOver),
	kindDrain:       on(membership.applyDrain),
	kindRemove:      on(membership.applyRemove),

	kindInSync:       on(elections.applyInSync),
	kindUpdateInSync: on(elections.applyUpdateInSync),
	kindReport:       on(elections.applyReport),
	kindReportLogs:   on(elections.applyReportLogs),
	kindDecide:       on(elections.applyDecide),
	kindYield:        on(elections.applyYield),

	kindMove:    on(moves.applyMove),
	kindVote:    on(moves.applyVote),
	kindArrange: on(moves.applyArrange),
	kindPartial: on(moves.applyPartial),

	kindGrow: on(placement.applyGrow),
}

// on adapts a method of one of the types that change a catalog.
func on[T ~struct{ *Catalog }](apply func(T, *reader) Result) func(*Catalog, *reader) Result {
	return func(c *Catalog, r *reader) Result { return apply(T{c}, r) }
}

// bad says that what was read is no whole command.
func (r *reader) bad() bool { return r.end("") != nil }

func (r *reader) invalid() Result {
	return Result{Kind: core.Invalid, Detail: "malformed command: " + r.Reason()}
}

// refused is a Result that says why nothing was done.
func refused(k core.Kind, name, detail string, args ...any) Result {
	if len(args) > 0 {
		detail = fmt.Sprintf(detail, args...)
	}
	return Result{Kind: k, Name: name, Detail: detail}
}
