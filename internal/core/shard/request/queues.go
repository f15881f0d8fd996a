package request

import "trine/internal/core"

// Settle acknowledges, rejects or returns messages. Each settlement has its own recipient for the result.
type Settle struct{ Settles []core.Settle }

// Scope implements Request.
func (*Settle) Scope() Scope { return Scope{} }

// Attach registers a consumer.
type Attach struct {
	Args   *core.Attach
	Holder core.Holder
	Done   func(error)
}

// Scope implements Request.
func (r *Attach) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Credit lets a consumer receive more messages.
type Credit struct{ Args *core.Credit }

// Scope implements Request.
func (r *Credit) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Detach removes a consumer. The shard sets Args.Consumer.Incarnation.
type Detach struct {
	Args *core.DetachAsk
	Done func(error)
}

// Scope implements Request.
func (r *Detach) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Inspect reports the state of a queue.
type Inspect struct {
	Args *core.InspectAsk
	Done func(core.QueueInfo, error)
}

// Scope implements Request.
func (r *Inspect) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Purge deletes the ready messages of a queue, and returns their number.
type Purge struct {
	Args *core.PurgeAsk
	Done func(int64, error)
}

// Scope implements Request.
func (r *Purge) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Adopt applies another cluster's state to a queue.
type Adopt struct {
	Args *core.Adoption
	Done func(error)
}

// Scope implements Request.
func (r *Adopt) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Forwarded reports the result of routing a message that has left its queue.
type Forwarded struct{ Args *ForwardDone }

// Scope implements Request.
func (r *Forwarded) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// ForwardDone says that a Forward was routed, or why not.
type ForwardDone struct {
	Stream core.StreamID
	Epoch  core.Epoch
	Offset core.Offset
	Err    error
}
