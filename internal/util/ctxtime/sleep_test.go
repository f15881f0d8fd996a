package ctxtime

import (
	"context"
	"testing"
	"time"
)

func TestSleepWaitsForTheDuration(t *testing.T) {
	const d = 5 * time.Millisecond
	start := time.Now()
	if err := Sleep(t.Context(), d); err != nil || time.Since(start) < d {
		t.Errorf("Sleep returned %v after %v, want nil after %v", err, time.Since(start), d)
	}
}

func TestSleepFailsIfTheContextHasEnded(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, d := range []time.Duration{-time.Second, 0, time.Hour} {
		if err := Sleep(ctx, d); err != context.Canceled {
			t.Errorf("Sleep(%v) = %v, want %v", d, err, context.Canceled)
		}
	}
}
