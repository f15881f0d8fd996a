package standby_test

import (
	"testing"

	"trine/internal/service/monitor"
	. "trine/tests/support/rocketmqtest"
)

func TestPromotionMovesOffsetsBackToTheEndOfTheirQueues(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	r.Fill("topic", 1, 2)
	r.CommitOffset(5)
	if err := s.Survey().(monitor.Replicator).TakeOver(t.Context(), WholeLink, true); err != nil {
		t.Fatal(err)
	}
	if at := r.CommittedOffset(); at != 2 {
		t.Errorf("got offset %d, want 2", at)
	}
}
