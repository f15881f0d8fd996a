package sim

import (
	"os"
	"strconv"
	"testing"
)

// eachSeed calls play for the seeds 1 to count, and returns how often each fault occurred.
// With ciSeeds or more, all lastingKinds must occur.
// SIM_SEEDS sets another count, SIM_SEED the first seed, and SIM_TRACE prints what happens.
func eachSeed(t *testing.T, count int, play func(uint64, Variant) *Report) (fired map[string]int, played int) {
	return eachSeedWith(t, count, lastingKinds, play)
}

// eachSeedWith is like eachSeed, but specifies the faults that must occur.
func eachSeedWith(t *testing.T, count int, required []string, play func(uint64, Variant) *Report) (fired map[string]int, played int) {
	first := uint64(1)
	if s := os.Getenv("SIM_SEED"); s != "" {
		var err error
		if first, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("invalid SIM_SEED: %v", err)
		}
		count = 1
	}
	var v Variant
	if os.Getenv("SIM_TRACE") != "" {
		v.Trace = os.Stdout
	}
	fired, played = map[string]int{}, seeds(t, count)
	playSeed := func(seed uint64, fault string) {
		v.Fault = fault
		rep := play(mixedSeed(seed), v)
		if len(rep.Broken) > 0 {
			t.Errorf("SIM_SEED=%d (%s, fault %q): %d findings, first: %s", rep.Seed, rep.Topology, fault,
				len(rep.Broken), rep.Broken[0])
		}
		for name, times := range rep.Fired {
			fired[name] += times
		}
	}
	for seed := first; seed < first+uint64(played); seed++ {
		playSeed(seed, "")
	}
	if played < ciSeeds {
		return fired, played
	}
	for _, kind := range required {
		for seed := first; seed < first+3 && fired[kind] == 0; seed++ { // no seed has drawn this kind
			playSeed(seed, kind)
		}
		if fired[kind] == 0 {
			t.Errorf("the fault %q never occurred", kind)
		}
	}
	return fired, played
}

// ciSeeds covers every topology twice.
const ciSeeds = 46

func TestSeedsStayAvailableUnderPermanentFaults(t *testing.T) {
	t.Parallel()
	fired, played := eachSeed(t, ciSeeds, RunLiveness)
	t.Logf("%d seeds, %d streams had to survive, %d flapping nodes", played, fired[mustSurvive], fired[flapping])
	if played >= ciSeeds && (fired[mustSurvive] < 2*played || fired[flapping] == 0) {
		t.Error("the check demands too little")
	}
}

func TestRareCombinationsOfFaultsStayAvailable(t *testing.T) {
	t.Parallel()
	for seed, what := range map[uint64]string{
		132:      "a leader that hears only a witness and a voter with a stalled disk",
		143:      "a new leader that waits for a replica without space before it uses the witness",
		1187:     "a witness that hears the leader, but is not heard",
		1704:     "two nodes that notice the same flapping link one after the other",
		6375783:  "a plan that is due just before four stalled disks are detected",
		70131781: "retransmissions that delay data and heartbeats at once, until TCP times out",
	} {
		if rep := RunLiveness(seed, Variant{}); len(rep.Broken) > 0 {
			t.Errorf("%s (seed %d): %s", what, seed, rep.Broken[0])
		}
	}
}

func TestSeedsConfirmWhatStatusPredicts(t *testing.T) {
	t.Parallel()
	var all Accuracy
	_, played := eachSeed(t, ciSeeds, func(seed uint64, v Variant) *Report {
		rep, accuracy := RunStatus(seed, v)
		all.Add(accuracy)
		return rep
	})
	t.Logf("%d seeds: %+v", played, all)
	if played >= scaled(ciSeeds) && (all.AsyncLost == 0 || all.LagStopped == 0) {
		t.Error("no asynchronous leader lost a message, or no lagging follower stopped a stream")
	}
	if played < ciSeeds {
		return
	}
	// Status must not pass by always warning, or by never knowing.
	if 4*all.FalseStops > all.Served || 20*(all.FalseStops-all.AfterRepair) > all.Served ||
		4*all.FalseLosses > all.Kept || 2*all.Unknown > all.Served {
		t.Error("status gives too many false alarms, or knows too little")
	}
	if all.Stopped == 0 || all.Lost == 0 {
		t.Error("no failure stopped a stream, or none lost a message")
	}
}
