package sim

import (
	"os"
	"strconv"
	"testing"
)

// eachNetworkSeed is like eachSeed for the seeds from networkSeeds on. In three of five, the nodes have data shards.
// It requires that each of the situations occurs in a full run.
func eachNetworkSeed(t *testing.T, count int, play func(uint64, Variant) *Report, situations ...string) {
	var v Variant
	if os.Getenv("SIM_TRACE") != "" {
		v.Trace = os.Stdout
	}
	var all []uint64
	for n := range uint64(seeds(t, count)) {
		if all = append(all, networkSeeds+n); n%5 < 3 {
			all[n] += shardedSeeds
		}
	}
	if s := os.Getenv("SIM_SEED"); s != "" {
		seed, err := strconv.ParseUint(s, 10, 64)
		if err != nil {
			t.Fatalf("invalid SIM_SEED: %v", err)
		}
		all = []uint64{seed}
	}
	fired := map[string]int{}
	for _, seed := range all {
		rep := play(seed, v)
		if len(rep.Broken) > 0 {
			t.Errorf("SIM_SEED=%d: %d findings, first: %s", seed, len(rep.Broken), rep.Broken[0])
		}
		for name, times := range rep.Fired {
			fired[name] += times
		}
	}
	for _, name := range situations {
		if t.Logf("%s: %d times", name, fired[name]); len(all) >= count && fired[name] == 0 {
			t.Errorf("%q never occurred", name)
		}
	}
}

// The large size combines every aim with every topology.
func TestSeedsStayAvailableUnderAimedFaults(t *testing.T) {
	t.Parallel()
	eachNetworkSeed(t, len(aims)*len(topologies), RunLiveness, longLinks, lossyLinks, packetLost, faultStalled, faultCut,
		faultLarge, faultConnection, faultLossy, linkStalled)
}

func TestSeedsCatchUpOnSaturatedLinks(t *testing.T) {
	t.Parallel()
	eachNetworkSeed(t, 30, RunSaturated, fullLink, longLinks, lossyLinks)
}

func TestSaturationSeedsThatFoundBugs(t *testing.T) {
	t.Parallel()
	for seed, bug := range map[uint64]string{
		6375684:  "the pauses between checkpoints use up the free bandwidth",
		70131637: "Raft sends the entries of a divided probe twice",
		70131655: "a distant node's outdated report makes a crash look like a broken link",
		70131690: "the window mistakes the transmission of large appends for a queue",
	} {
		if rep := RunSaturated(seed, Variant{}); len(rep.Broken) > 0 {
			t.Errorf("SIM_SEED=%d (%s): %s", seed, bug, rep.Broken[0])
		}
	}
}
