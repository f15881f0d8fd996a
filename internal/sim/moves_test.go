package sim

import (
	"io"
	"os"
	"strconv"
	"testing"
)

func TestSeedsMoveReplicasSafely(t *testing.T) {
	t.Parallel()
	const usual = 32
	from, n, trace := 1, seeds(t, usual), io.Writer(nil)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	fired := map[string]int{}
	for seed := from; seed < from+n; seed++ {
		r := RunMoves(mixedSeed(uint64(seed)), trace)
		if len(r.Broken) > 0 {
			t.Errorf("SIM_SEED=%d go test -run SeedsMoveReplicas ./internal/sim: %q", r.Seed, r.Broken[:min(3, len(r.Broken))])
		}
		for name, count := range r.Fired {
			fired[name] += count
		}
	}
	t.Logf("%d seeds: %v", n, fired)
	for _, name := range []string{nodeRepaired, nodeDrained, nodeReplaced, diskReplaced, metadataStale, spaceTaken, targetRestarted,
		objectLost, objectForbidden, bucketDown, repairNoSpace, replicaPartial} {
		if fired[name] == 0 && n >= usual {
			t.Errorf("%s: never", name)
		}
	}
}
