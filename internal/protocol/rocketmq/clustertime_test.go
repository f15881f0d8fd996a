package rocketmq

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
)

func TestDelayLevelContinuesAfterTheTimeSteppedBack(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	send := func() { wantCode(t, r.put("t", 0, wire.PropDelay+"\x012\x02", "waits for 5 s"), wire.Success) }
	deliveredAfter := func(seconds int) int {
		for range 10 * seconds {
			s.sleep(100 * time.Millisecond)
		}
		_, messages := r.get("t", 0, 0, nil)
		return len(messages)
	}
	send()
	send()
	equal(t, "before the step", deliveredAfter(1), 0)
	s.broker.StepClock(-time.Hour)
	send()
	equal(t, "before the delay has passed", deliveredAfter(3), 0)
	equal(t, "after the delay", deliveredAfter(3), 3)
}

func TestLockLastsAMinuteAfterTheTimeStepped(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		s := simulate(t, Options{})
		r := s.raw(t)
		r.wantLocked("a", "0", "0")
		s.broker.StepClock(step)
		r.wantLocked("b", "0", "")
		s.sim.advance(time.Minute)
		r.wantLocked("b", "0", "0")
	}
}

func TestTransactionIsCheckedAndKeptAfterTheTimeStepped(t *testing.T) {
	for _, step := range []time.Duration{-1000 * time.Hour, 1000 * time.Hour} {
		s := simulate(t, Options{})
		s.makeTopic(t, "t", 1)
		wantCode(t, s.raw(t).put("t", 0, "TRAN_MSG\x01true\x02PGROUP\x01absent\x02UNIQ_KEY\x01u\x02", "open"), wire.Success)
		s.broker.StepClock(step)
		began := s.broker.Now().Mono
		s.await(t, "a check that leaves the transaction open", func() bool {
			s.trans.mu.Lock()
			defer s.trans.mu.Unlock()
			h := s.trans.at["broker-1"]
			if h == nil || h.open[0] == nil {
				return false
			}
			if h.open[0].checked == 0 && s.broker.Now().Mono-began > 2*core.Minute {
				t.Fatalf("no check within two minutes of a step by %v", step)
			}
			return h.open[0].checked != 0 && !h.open[0].busy
		})
	}
}
