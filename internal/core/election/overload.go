package election

import "trine/internal/core"

const (
	electionHops    = 4 // the requests and responses of a pre-vote and a vote
	overloadWaitMax = 10 * core.Second
)

// overloadWait returns how long a campaign needs on overloaded nodes, where a retry would only queue behind it. The
// time doubles with each campaign. The messages of an urgent group do not queue.
func overloadWait[G any](a *attempt[G], host Host[G]) core.Time {
	if a.urgent {
		return 0
	}
	return min(electionHops*host.Delay()<<min(a.campaigns, doublingsMax), overloadWaitMax)
}
