package catalog

import "trine/internal/core"

// A command about a process, such as a fence, can change every stream. It changes the node at once, and leaves the streams
// to Continue. The final state does not depend on the size of the slices.

// visitsPerChange is how many unchanged streams cost Continue as much as a changed one.
const visitsPerChange = 8

// execution is the state of the command that is being applied.
type execution struct {
	active     bool
	divisible  bool // inOrder and eachStream may postpone their work
	holdsNodes bool // Changes reports the nodes only at the end
	phases     []phase
	result     Result
	losses     []Loss // of earlier commands, until Changes has taken them
}

// phase is either a visit of some streams, or a single call.
type phase struct {
	ids   []core.StreamID
	visit func(*stream)
	call  func()
}

// Begin starts to apply the command of the entry at an index. The caller must then call Continue until it returns the
// result. Meanwhile, it may read the catalog and call Changes, but must not encode it.
func (c *Catalog) Begin(index core.Index, command []byte) {
	core.Assert(index > c.applied && !c.Applying(), "metadata entry %d applied after entry %d", index, c.applied)
	c.applied, c.minted = index, 0
	c.running, c.changed.losses = execution{active: true, losses: c.changed.losses}, nil
	c.running.result = c.apply(newReader(command))
	c.running.divisible = false
}

// Applying reports whether a command has begun and is not complete.
func (c *Catalog) Applying() bool { return c.running.active }

// Continue changes about limit streams. It returns the encoded Result once the command is complete, and otherwise nil.
func (c *Catalog) Continue(limit int) []byte {
	x, before, visited := &c.running, c.changed.streamCount(), 0
	for ; len(x.phases) > 0; x.phases = x.phases[1:] {
		p := &x.phases[0]
		for ; len(p.ids) > 0; p.ids = p.ids[1:] {
			if c.changed.streamCount()-before+visited/visitsPerChange >= limit {
				return nil
			}
			if st := c.streams[p.ids[0]]; st != nil {
				p.visit(st)
			}
			visited++
		}
		if p.call != nil {
			p.call()
		}
	}
	c.lossRecords().recordLosses(c.changed.losses)
	result := x.result
	if result.Revision == 0 {
		result.Revision = c.revision()
	}
	c.changed.losses = append(x.losses, c.changed.losses...)
	c.running = execution{}
	return result.Encode()
}

// eachStream visits those of some streams that still exist when it is their turn.
func (c *Catalog) eachStream(ids []core.StreamID, visit func(*stream)) {
	if c.running.divisible {
		c.running.phases = append(c.running.phases, phase{ids: ids, visit: visit})
		return
	}
	for _, id := range ids {
		visit(c.streams[id])
	}
}

// inOrder makes a call after the visits of the preceding calls of eachStream.
func (c *Catalog) inOrder(call func()) {
	if c.running.divisible {
		c.running.phases = append(c.running.phases, phase{call: call})
		return
	}
	call()
}
