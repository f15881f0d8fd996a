package health

import (
	"trine/internal/core"
	"trine/internal/core/forecast"
)

// Promise is what a stream does now and what one more failure means for it.
type Promise struct {
	State        string        `json:"state"`               // see stateOf
	Survives     int           `json:"survives"`            // so many more nodes may fail, whichever they are
	Next         string        `json:"next"`                // what it is after one more node failed, at worst
	LosesNothing bool          `json:"loses_nothing"`       // of what was acknowledged, if that node never comes back
	Short        int           `json:"short,omitempty"`     // copies that are away, behind or not made
	WaitsFor     []core.NodeID `json:"waits_for,omitempty"` // while it is down: some of these have to come back
}

// The states of a stream.
const (
	stateOK       = "ok"        // it survives the failure of any node
	stateAtRisk   = "at_risk"   // it serves, and does not survive that of some node
	stateElecting = "electing"  // it serves as soon as one of its copies leads
	stateReadOnly = "read_only" // it can be read, and refuses what is to be replicated
	stateDown     = "down"
	stateUnknown  = "unknown" // it seems to survive, but the asked node lacks the information to be sure
)

func promise(p forecast.Promise) Promise {
	j := Promise{State: stateOf(p.Now), Survives: p.Survives, Next: stateOf(p.Next), LosesNothing: p.Loses == forecast.LosesNothing,
		Short: p.Short, WaitsFor: p.WaitsFor}
	switch {
	case p.Now != forecast.Serving:
	case p.Survives == 0:
		j.State = stateAtRisk
	case uncertain(&p):
		j.State, j.Next, j.Survives = stateUnknown, stateUnknown, 0
	}
	return j
}

func stateOf(s forecast.Service) string {
	return [...]string{forecast.Stopped: stateDown, forecast.ReadOnly: stateReadOnly, forecast.Electing: stateElecting,
		forecast.Serving: stateOK}[s]
}

// uncertain reports whether a promise rests on information that the asked node does not have.
func uncertain(p *forecast.Promise) bool { return p.Unknown || p.Loses == forecast.LosesUnknown }
