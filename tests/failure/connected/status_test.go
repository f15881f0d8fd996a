//go:build full

package connected

import (
	"slices"

	"trine/internal/admin/health/healthtest"
	"trine/internal/core"
	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
)

func (r *run) expectHealthyStatus(when string) {
	matrix.AwaitStatus(r.T, when, r.cluster(r.healthy).Hosts, site.Timeout, healthtest.CheckHealthy)
}

// expectStatusToNameTheDisturbance checks the status of every running node during a lasting disturbance. Each fault that
// a column records blocks some clients for as long as it lasts, such as those of the disturbed node's classic queues.
func (r *run) expectStatusToNameTheDisturbance() {
	check := r.faults.CheckBlocked
	if len(r.faults.Stopped)+len(r.faults.FullDisks)+len(r.faults.Links) == 0 {
		check = r.faults.CheckCauses // a drain or a short delay blocks no client
	}
	running := slices.DeleteFunc(from(r.healthy), func(node int) bool { return slices.Contains(r.faults.Stopped, core.NodeID(node)) })
	matrix.AwaitStatus(r.T, "during the disturbance", matrix.Describe(running, r.host), healthtest.BlockedLimit, check)
}

// recordCut records that the disturbed node cannot reach some peers.
func (r *run) recordCut(peers ...int) {
	for _, peer := range peers {
		r.faults.Links = append(r.faults.Links, healthtest.Link{core.NodeID(r.disturbed), core.NodeID(peer)})
	}
}

func (r *run) recordStopped(node int, stopped bool) {
	r.faults.Stopped = slices.DeleteFunc(r.faults.Stopped, func(n core.NodeID) bool { return n == core.NodeID(node) })
	if stopped {
		r.faults.Stopped = append(r.faults.Stopped, core.NodeID(node))
	}
}
