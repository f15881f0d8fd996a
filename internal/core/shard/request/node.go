package request

import "trine/internal/core"

// Figures reports the state of all streams that this node leads. Add is optional, and may complete each part of the result
// before Done is called.
type Figures struct {
	Add  func([]core.Figures)
	Done func([]core.Figures)
}

// Scope implements Request.
func (*Figures) Scope() Scope { return Scope{Independent: true, Report: true} }

// SurveyLed calls Each for every stream that this node leads. The survey has only the fields on the progress of replicas,
// and is valid only during the call.
type SurveyLed struct {
	Each func(*core.Stream, *core.Survey)
	Done func(error)
}

// Scope implements Request.
func (*SurveyLed) Scope() Scope { return Scope{Independent: true, Report: true} }

// Progress reports the streams that have changed since a cursor.
type Progress struct {
	Args *core.ProgressAsk
	Done func(core.ProgressReport)
}

// Scope implements Request.
func (*Progress) Scope() Scope { return Scope{Independent: true, Report: true} }

// ListTiered reports the tiered streams that this node leads.
type ListTiered struct {
	Args *core.TierPoll
	Done func([]*core.TierFigures)
}

// Scope implements Request.
func (*ListTiered) Scope() Scope { return Scope{Independent: true, Report: true} }

// Leaving reports what is left on a draining node.
type Leaving struct {
	Node core.NodeID
	Done func(core.Leaving, error)
}

// Scope implements Request.
func (*Leaving) Scope() Scope { return Scope{} }

// Remains reports what this node's replica has of a stream.
type Remains struct {
	Name string
	Done func(core.Remains, error)
}

// Scope implements Request.
func (*Remains) Scope() Scope { return Scope{} }

// KeepSettled keeps acknowledged messages on the disk for some time.
type KeepSettled struct {
	For  core.Time
	Done func(error)
}

// Scope implements Request.
func (*KeepSettled) Scope() Scope { return Scope{} }

// LimitCopying sets the rate limits for replicas that are catching up.
type LimitCopying struct{ Args *core.Copying }

// Scope implements Request.
func (*LimitCopying) Scope() Scope { return Scope{} }

// SetDiskRuns records that the disk has begun another run.
type SetDiskRuns struct{ Args *core.DiskRuns }

// Scope implements Request.
func (*SetDiskRuns) Scope() Scope { return Scope{} }

// Resume ends the pause at the start. See shard.Options.PauseKey.
type Resume struct{}

// Scope implements Request.
func (*Resume) Scope() Scope { return Scope{} }

// Stop transfers all leaderships before a shutdown.
type Stop struct{ Done func(error) }

// Scope implements Request.
func (*Stop) Scope() Scope { return Scope{} }
