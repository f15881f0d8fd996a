package tier

import (
	"testing"

	"trine/internal/core"
)

func TestHistoryExpiresOnlyByTrustedTime(t *testing.T) {
	for _, clock := range []*core.Clock{{Doubt: core.ClockJumped}, {Skipped: []core.Interval{{From: 1, To: startStamp}}}} {
		w := start(t, Options{})
		w.clock = clock
		l := w.addLog(core.Keep{MsMax: 60_000, Tier: uploading().Tier})
		l.store(startStamp, newBatch(0))
		w.until(5 * sec)
		equal(t, "start before the time is trusted", l.start, core.Offset(0))
		w.clock = nil
		w.until(10 * sec)
		equal(t, "start afterward", l.start, core.Offset(2))
	}
}
