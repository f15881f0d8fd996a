package delay_test

import (
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestDelayLevelContinuesAfterTheTimeSteppedBack(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	send := func() { WantCode(t, r.Produce("t", 0, wire.PropDelay+"\x012\x02", "waits for 5 s"), wire.Success) }
	deliveredAfter := func(seconds int) int {
		for range 10 * seconds {
			s.Sleep(100 * time.Millisecond)
		}
		_, messages := r.Pull("t", 0, 0, nil)
		return len(messages)
	}
	send()
	send()
	Equal(t, "before the step", deliveredAfter(1), 0)
	s.Broker.StepClock(-time.Hour)
	send()
	Equal(t, "before the delay has passed", deliveredAfter(3), 0)
	Equal(t, "after the delay", deliveredAfter(3), 3)
}
