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
	switch k {
	case kindPut:
		return c.applyPut(r)
	case kindRegister:
		return c.applyRegister(r)
	case kindFence, kindHandOver:
		p := r.peer()
		if r.bad() {
			break
		}
		if k == kindFence {
			return c.fence(p, false)
		}
		return c.handOver(p)
	case kindInSync:
		return c.applyInSync(r)
	case kindMove:
		name, to := r.Text(), r.nodes()
		if !r.bad() {
			return c.applyMove(name, to)
		}
	case kindReport:
		return c.applyReport(r)
	case kindDecide:
		name, disk := r.Text(), core.DiskID(r.Uint())
		if !r.bad() {
			return c.decide(name, disk)
		}
	case kindYield:
		return c.applyYield(r)
	case kindChanged:
		return c.applyChanged(r)
	case kindGrow:
		if !r.bad() {
			return c.grow()
		}
	case kindVote:
		if nodes := r.nodes(); !r.bad() {
			return c.vote(nodes)
		}
	default:
		if !r.Failed() {
			return c.applyLater(k, r)
		}
	}
	return r.invalid()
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
