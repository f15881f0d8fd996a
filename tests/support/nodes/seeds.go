package nodes

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// RunSeeds runs a subtest for each seed in the variable PREFIX_SEEDS, which is a list such as "3,10-20".
// PREFIX_PARALLEL of them run at once, each with its own worker number from 0. The arguments seeds and parallel are the
// defaults. It does not use t.Parallel, whose limit is the number of cores: a seed mostly waits.
func RunSeeds(t *testing.T, prefix, seeds string, parallel int, test func(t *testing.T, seed, worker int)) {
	all := parseSeeds(t, cmp.Or(os.Getenv(prefix+"_SEEDS"), seeds))
	parallel = Must(strconv.Atoi(cmp.Or(os.Getenv(prefix+"_PARALLEL"), strconv.Itoa(parallel))))(t)
	if parallel < 1 {
		t.Fatalf("invalid %s_PARALLEL %d: the minimum is 1", prefix, parallel)
	}
	pending := make(chan int)
	var workers sync.WaitGroup
	for worker := range parallel {
		workers.Go(func() {
			for seed := range pending {
				t.Run(strconv.Itoa(seed), func(t *testing.T) { test(t, seed, worker) })
			}
		})
	}
	for _, seed := range all {
		pending <- seed
	}
	close(pending)
	workers.Wait()
}

func parseSeeds(t *testing.T, list string) (seeds []int) {
	for item := range strings.SplitSeq(list, ",") {
		from, to, _ := strings.Cut(item, "-")
		first, last := Must(strconv.Atoi(from))(t), Must(strconv.Atoi(cmp.Or(to, from)))(t)
		if last < first {
			t.Fatalf("invalid seeds %q: the range %s is empty", list, item)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}
