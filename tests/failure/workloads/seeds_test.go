//go:build full

package workloads

import (
	"os"
	"testing"

	"trine/tests/support/nodes"
)

// sample is the default of WORKLOAD_SEEDS. These seeds have large fetches, a wide fanout, a retained message, a failed
// node and a compaction. Choose them again after a change to newWorkload.
const sample = "40,47,57,65,87"

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func TestWorkloadsStayWithinLimits(t *testing.T) {
	nodes.RunSeeds(t, "WORKLOAD", sample, 6, func(t *testing.T, seed, worker int) {
		w := newWorkload(seed)
		testWorkload(t, w, nodes.Hosts(clusterSize*worker, w.nodes))
	})
}
