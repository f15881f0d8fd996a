package monitor

import (
	"testing"

	"trine/internal/core"
)

func TestPromiseNamesATopicThatDoesNotFlush(t *testing.T) {
	partition := func(f core.Flush) *core.Stream {
		return &core.Stream{Definition: core.Definition{Policy: core.InSync(3, 2, f)}}
	}
	flushed, lazy := partition(core.FlushEach), partition(core.FlushLazy)
	if got, want := wording(flushed, flushed), "3 replicas, at least 2 in sync"; got != want {
		t.Errorf("by default: got %q, want %q", got, want)
	}
	if got, want := wording(flushed, lazy), "3 replicas, at least 2 in sync, flushed in the background"; got != want {
		t.Errorf("with an unflushed partition: got %q, want %q", got, want)
	}
}

func TestSettingsReportEachFlushOnlyIfAllPartitionsFlush(t *testing.T) {
	for want, second := range map[string]core.Flush{"each": core.FlushEach, "lazy": core.FlushLazy} {
		parts := []*core.Stream{
			{Definition: core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}},
			{Definition: core.Definition{Policy: core.InSync(3, 2, second)}},
		}
		if got := settingsOf(parts)["flush"]; got != want {
			t.Errorf("got flush=%v, want %s", got, want)
		}
	}
}
