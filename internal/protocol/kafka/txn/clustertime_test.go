package txn

import (
	"testing"

	"trine/internal/core"
)

func TestLoadedTransactionAndIDKeepTheirDurationAfterAStep(t *testing.T) {
	for _, step := range []core.Stamp{-600_000, 600_000} {
		for state, wantMs := range map[State]int{Ongoing: 1000, CompleteAbort: 90_000} {
			b := newBench(Config{})
			s := status{state: state, producer: 200, last: -1, previous: -1, next: -1, nextEpoch: -1,
				timeoutMs: 1000, started: b.now.Wall, updated: b.now.Wall}
			b.log = []core.Record{{Key: keyOf("x"), Value: s.append(nil)}}
			b.now = b.now.Stepped(step)
			b.load(Config{ExpirationMs: 90_000})
			b.expectTimer(t, wantMs, 1, 0)
		}
	}
}
