package socket

import (
	"strings"
	"sync/atomic"
	"testing"

	"trine/internal/core"
)

func TestRatesCoverTheLastCompletePeriod(t *testing.T) {
	var seconds atomic.Int64
	h := serve(t, Options{Clock: func() core.Now { return core.Now{Mono: core.Second, Wall: core.Stamp(seconds.Load() * 1000)} }})
	c := h.dial(t)
	s := (<-h.conns).w.(*socket)
	traffic := func() Traffic {
		s.Lock()
		defer s.Unlock()
		return s.Traffic()
	}
	var want Traffic
	for _, step := range []struct {
		second, received, sent int // received bytes are echoed
		receiveRate, sendRate  float64
	}{{100, 10, 0, 0, 0}, {104, 20, 5, 0, 0}, {105, 50, 0, 6, 7}, {110, 0, 15, 10, 10}, {119, 0, 0, 0, 3}, {119, 5, 0, 0, 3},
		{125, 0, 0, 0, 0}} {
		seconds.Store(int64(step.second))
		say(t, c, strings.Repeat("x", step.received))
		s.Lock()
		s.out.B = append(s.out.B, strings.Repeat("x", step.sent)...)
		s.Wake()
		s.Unlock()
		hear(t, c, strings.Repeat("x", step.received+step.sent))
		want = Traffic{want.Received + uint64(step.received), want.Sent + uint64(step.received+step.sent), step.receiveRate, step.sendRate}
		until(t, "the write is counted", func() bool {
			s.Lock()
			defer s.Unlock()
			return s.sent == want.Sent
		})
		if got := traffic(); got != want {
			t.Errorf("at second %d, Traffic() = %+v, want %+v", step.second, got, want)
		}
	}
}
