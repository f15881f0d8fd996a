package sim

import (
	"io"
	"os"
	"strconv"
	"testing"
)

// eachSeed calls play for the seeds 1 to count. SIM_SEEDS sets another count, SIM_SEED the first
// seed, and SIM_TRACE prints what happens.
func eachSeed(t *testing.T, count int, play func(seed uint64, trace io.Writer) *Report) map[string]int {
	first := uint64(1)
	if s := os.Getenv("SIM_SEED"); s != "" {
		var err error
		if first, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatalf("invalid SIM_SEED: %v", err)
		}
		count = 1
	}
	var trace io.Writer
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	fired := map[string]int{}
	for i := range uint64(seeds(t, count)) {
		rep := play(first+i, trace)
		if len(rep.Broken) > 0 {
			t.Errorf("SIM_SEED=%d (%s): %d findings, first: %s", first+i, topologyOf(first+i).name, len(rep.Broken), rep.Broken[0])
		}
		for class := range classesOf(rep) {
			fired["seeds with: "+string(class)]++
		}
		for name, times := range rep.Fired {
			fired[name] += times
		}
	}
	return fired
}

func classesOf(rep *Report) map[Class]bool {
	classes := map[Class]bool{}
	for _, f := range rep.Broken {
		classes[f.Class] = true
	}
	return classes
}

func TestSeedsStayAvailableUnderPermanentFaults(t *testing.T) {
	t.Parallel()
	fired := eachSeed(t, 69, func(seed uint64, trace io.Writer) *Report { return RunLiveness(seed, "", trace) })
	t.Log(fired)
}

func TestSeedsConfirmWhatStatusPredicts(t *testing.T) {
	t.Parallel()
	var all Accuracy
	fired := eachSeed(t, 92, func(seed uint64, trace io.Writer) *Report {
		rep, accuracy := RunStatus(seed, "", trace)
		all.Add(accuracy)
		return rep
	})
	t.Logf("%+v %v", all, fired)
}
