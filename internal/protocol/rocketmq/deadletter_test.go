package rocketmq_test

import (
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestExhaustedMessageBecomesOneDeadLetter(t *testing.T) {
	for _, order := range []bool{false, true} {
		s := Simulate(t, Options{})
		s.MakeTopic(t, "t", 1)
		r := s.Dial(t)
		WantCode(t, r.Ask(wire.UpdateGroup, nil, `{"groupName":"cg","retryMaxTimes":1}`), wire.Success)
		r.Fill("t", 1, 1)
		request := Fields{"invisibleTime": 1, "pollTime": 10000, "order": order}
		for n := range 2 {
			if _, ms := popFrom(r, "t", request); len(ms) != 1 {
				t.Fatalf("order %v, delivery %d: %v", order, n+1, texts(ms))
			}
		}
		request["pollTime"], request["attemptId"] = 600, "same"
		if _, ms := popFrom(r, "t", request); len(ms) != 0 {
			t.Errorf("order %v: delivered a third time", order)
		}
		WantCode(t, r.Produce("t", 0, "", "next"), wire.Success)
		request["pollTime"] = 10000
		if _, ms := popFrom(r, "t", request); len(ms) != 1 || string(ms[0].Body) != "next" {
			t.Errorf("order %v: got %v, want the next message", order, texts(ms))
		}
		if _, ms := r.Pull("%DLQ%cg", 0, 0, nil); len(ms) != 1 {
			t.Errorf("order %v: %d dead letters", order, len(ms))
		}
	}
}

func TestSuspendedDeliveryIsNotCounted(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 1)
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.UpdateGroup, nil, `{"groupName":"cg","retryMaxTimes":0}`), wire.Success)
	r.Fill("t", 1, 1)
	for n := range 3 {
		_, ms := popFrom(r, "t", Fields{"pollTime": 5000})
		if len(ms) != 1 || ms[0].Reconsumed != 0 {
			t.Fatalf("delivery %d: %+v", n+1, ms)
		}
		WantCode(t, settleMessage(r, wire.ChangeInvisible, "t", ms[0], Fields{"invisibleTime": 1, "suspend": true}), wire.Success)
	}
}
