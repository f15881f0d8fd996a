//go:build full

package workloads

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"trine/tests/support/nodes"
)

// sample is the default of WORKLOAD_SEEDS. These seeds have large fetches, a wide fanout, a retained message, a failed
// node and a compaction. Choose them again after a change to newWorkload.
const sample = "40,47,57,65,87"

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

func TestWorkloadsStayWithinLimits(t *testing.T) {
	seeds := parseSeeds(t, cmp.Or(os.Getenv("WORKLOAD_SEEDS"), sample))
	// A run waits for most of its time, so more of them run at once than go test would allow.
	parallel := nodes.Must(strconv.Atoi(cmp.Or(os.Getenv("WORKLOAD_PARALLEL"), "6")))(t)
	if parallel < 1 {
		t.Fatalf("invalid WORKLOAD_PARALLEL %d: the minimum is 1", parallel)
	}
	pending := make(chan int)
	var workers sync.WaitGroup
	for worker := range parallel {
		workers.Go(func() {
			for seed := range pending {
				w := newWorkload(seed)
				t.Run(strconv.Itoa(seed), func(t *testing.T) { testWorkload(t, w, nodes.Hosts(clusterSize*worker, w.nodes)) })
			}
		})
	}
	for _, seed := range seeds {
		pending <- seed
	}
	close(pending)
	workers.Wait()
}

// parseSeeds expands a list such as "3,10-20".
func parseSeeds(t *testing.T, list string) (seeds []int) {
	for item := range strings.SplitSeq(list, ",") {
		from, to, _ := strings.Cut(item, "-")
		first, last := nodes.Must(strconv.Atoi(from))(t), nodes.Must(strconv.Atoi(cmp.Or(to, from)))(t)
		if last < first {
			t.Fatalf("invalid WORKLOAD_SEEDS: the range %s is empty", item)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}
