package core

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestAgesIgnoreForwardSteps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	now, ages := Now{Wall: 1000}, map[Stamp]int64{}
	for range 60 {
		ages[now.Wall] = 0
		if r.IntN(3) == 0 {
			now = now.Stepped(1 << r.IntN(45))
		}
		passed := 1 + r.Int64N(50)
		now.Wall += Stamp(passed)
		for stamp := range ages {
			ages[stamp] += passed
			age := ages[stamp]
			if left := now.Remaining(stamp, 500); left != max(500-age, 0) {
				t.Fatalf("%d of 500 ms remain at the age %d", left, age)
			}
			if stamp > now.Cutoff(age) || stamp <= now.Cutoff(age+1) {
				t.Fatalf("timestamp %d has the age %d, but the cutoffs are %d and %d", stamp, age, now.Cutoff(age), now.Cutoff(age+1))
			}
		}
	}
}

func TestDoubtPostponesDeletion(t *testing.T) {
	for doubt := range ClockDowntime + 1 {
		now := Now{Wall: 1000, Clock: &Clock{Doubt: doubt}}
		expired, old, retained := now.Remaining(0, 10) == 0, now.Cutoff(10) >= 0, now.RetentionCutoff(10) < 0
		if expired != (doubt != ClockUnknown) || old != expired || retained != (doubt != ClockTrusted) {
			t.Errorf("%s: expired %t, before the cutoff %t, retained %t", doubt, expired, old, retained)
		}
	}
}

func TestGapExpiresMessagesButKeepsHistory(t *testing.T) {
	now := Now{Wall: 1000, Clock: &Clock{Doubt: ClockDowntime, KeepHistory: true}}
	if left, cutoff := now.Remaining(0, 10), now.Cutoff(10); left != 0 || cutoff >= 0 {
		t.Errorf("%d ms of a TTL remain, and history is deleted up to %d", left, cutoff)
	}
}

func TestExtremeTimesAreBounded(t *testing.T) {
	now := Now{Mono: Hour, Wall: 1000}.Stepped(1 << 50)
	if left := now.Remaining(1<<60, 500); left != 500 {
		t.Errorf("%d of 500 ms remain after a timestamp in the future", left)
	}
	if cutoff, wake := now.Cutoff(math.MaxInt64), now.After(math.MaxInt64); cutoff >= 0 || wake <= now.Mono {
		t.Errorf("the longest duration has the cutoff %d and ends at %d", cutoff, wake)
	}
}
