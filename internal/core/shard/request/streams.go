package request

import (
	"trine/internal/core"
	"trine/internal/core/shard/step"
)

// Append appends records or batches. Each append has its own recipient for the result.
type Append struct{ Appends []core.Append }

// Scope implements Request.
func (*Append) Scope() Scope { return Scope{Independent: true} }

// Read reads records from one or more streams.
type Read struct {
	Args *core.Read
	Done func([]core.ReadAnswer)
}

// Scope implements Request.
func (r *Read) Scope() Scope {
	if len(r.Args.Parts) == 0 {
		return Scope{}
	}
	return Scope{Stream: r.Args.Parts[0].Stream}
}

// Find looks up an offset.
type Find struct {
	Args *core.Find
	Done func(core.Found, error)
}

// Scope implements Request.
func (r *Find) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Track reads or updates named producers and stored offsets.
type Track struct {
	Args *core.TrackRequest
	Done func(core.Tracking, error)
}

// Scope implements Request.
func (r *Track) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Survey reports the state of one replica.
type Survey struct {
	Args *core.SurveyAsk
	Done func(core.Survey, error)
}

// Scope implements Request.
func (r *Survey) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Trim moves the first offset of a stream.
type Trim struct {
	Args *core.Trim
	Done func(core.Offset, error)
}

// Scope implements Request.
func (r *Trim) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// ExpireProducers removes idle producers from a stream.
type ExpireProducers struct {
	Args *core.ProducerExpiry
	Done func(error)
}

// Scope implements Request.
func (r *ExpireProducers) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Tier reads or updates the manifest of a tiered stream.
type Tier struct {
	Args *core.TierRequest
	Done func(*core.TierFigures, error)
}

// Scope implements Request.
func (r *Tier) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Limit limits the write rate of a stream.
type Limit struct {
	Args *core.WriteLimit
	Done func(delayed bool)
}

// Scope implements Request.
func (r *Limit) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Question sends a front end's request to the leader of a stream.
type Question struct {
	Args *core.Question
	Done func([]byte, error)
}

// Scope implements Request.
func (r *Question) Scope() Scope { return Scope{Stream: r.Args.Stream} }

// Answer is a front end's response to a question.
type Answer struct{ Args *Answered }

// Scope implements Request.
func (r *Answer) Scope() Scope { return Scope{Stream: r.Args.Question.Stream.ID} }

// Answered is a front end's response to a Question.
type Answered struct {
	Question step.Question
	Body     []byte
	Err      error
}
