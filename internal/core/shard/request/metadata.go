package request

import "trine/internal/core"

// Define creates a stream.
type Define struct {
	Args *core.Definition
	Done func(*core.Stream, error)
}

// Scope implements Request.
func (*Define) Scope() Scope { return Scope{Independent: true} }

// Alter changes a stream.
type Alter struct {
	Name string
	Args *core.Alteration
	Done func(*core.Stream, error)
}

// Scope implements Request.
func (r *Alter) Scope() Scope { return Scope{Name: r.Name} }

// Remove deletes a stream. If IfID is not 0, the stream must have that ID.
type Remove struct {
	Name string
	IfID core.StreamID
	Done func(error)
}

// Scope implements Request.
func (r *Remove) Scope() Scope { return Scope{Name: r.Name} }

// Move reassigns the replicas of a stream.
type Move struct {
	Name string
	To   []core.NodeID
	Done func(error)
}

// Scope implements Request.
func (r *Move) Scope() Scope { return Scope{Name: r.Name} }

// Put applies all of its changes, or none.
type Put struct {
	Changes []core.Change
	Done    func(core.Revision, error)
}

// Scope implements Request.
func (*Put) Scope() Scope { return Scope{} }

// Operate executes an operator's command.
type Operate struct {
	Args *core.Operation
	Done func(error)
}

// Scope implements Request.
func (*Operate) Scope() Scope { return Scope{} }

// Try checks an operator's command without executing it.
type Try struct {
	Args *core.Trial
	Done func(error)
}

// Scope implements Request.
func (*Try) Scope() Scope { return Scope{} }

// Sync waits until this node has applied the latest metadata. If For is not 0, it is ordered with the requests for that
// stream, which need not exist.
type Sync struct {
	For  core.StreamID
	Done func(error)
}

// Scope implements Request.
func (r *Sync) Scope() Scope { return Scope{Stream: r.For, Independent: true} }

// Confirm waits until every node has applied the metadata that this node has.
type Confirm struct{ Done func(error) }

// Scope implements Request.
func (*Confirm) Scope() Scope { return Scope{Independent: true} }
