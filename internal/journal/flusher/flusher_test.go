package flusher

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
)

func TestWaitingStreamsAreVisitedInTurnAndInBoundedSteps(t *testing.T) {
	fl := &Flusher{index: &index.Index{}}
	for id := range core.StreamID(ChecksPerStep + 20) {
		fl.EnqueueLocked(&index.Stream{ID: id})
		if id >= ChecksPerStep {
			fl.queue[id].PendingCheckpoint = journaltest.CheckpointAt(1)
		}
	}
	for i, want := range []string{"0 532 512", "16 516 528", "4 512 508"} {
		due := fl.takeDue(0, false)
		journaltest.Expect(t, fmt.Sprint("due, waiting and next in step ", i), fmt.Sprint(len(due), len(fl.queue), fl.queue[0].ID), want)
	}
	journaltest.Expect(t, "due at Close", len(fl.takeDue(0, true)), flushesAtClose)
}
