package flusher

import (
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
)

func TestSegmentLocksWaitOnlyIfAllStreamsAreLocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, got := newSegmentLocks(), make(chan []core.StreamID, 1)
		locks.Lock(1)
		journaltest.Expect(t, "free streams", locks.lockAvailable([]core.StreamID{1, 2, 3}), "[2 3]")
		go func() { got <- locks.lockAvailable([]core.StreamID{1, 2}) }()
		locks.Unlock(3)
		synctest.Wait()
		journaltest.Expect(t, "results while both are locked", len(got), 0)
		locks.Unlock(2)
		journaltest.Expect(t, "released streams", <-got, "[2]")
	})
}
