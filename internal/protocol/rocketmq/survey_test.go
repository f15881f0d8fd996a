package rocketmq_test

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
	. "trine/tests/support/rocketmqtest"
)

// TestOperatorsSeeGroupsAndMoveThem: members that are connected hear where they go on.
func TestOperatorsSeeGroupsAndMoveThem(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 2)
	r, m := s.Dial(t), s.Dial(t)
	for range 3 {
		WantCode(t, r.Produce("topic", 0, "", "message"), wire.Success)
	}
	WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0,
		"commitOffset": 1}, ""), wire.Success)
	WantCode(t, m.Ask(wire.HeartBeat, nil, Heartbeat("m", "cg", "topic")), wire.Success)
	all := monitor.New(s.Broker, auth.NewNodes(s.Broker.Cluster(), nil), []monitor.Source{s.Survey()}, nil)
	defer all.Close()
	g, err := all.Group(t.Context(), "rocketmq", "cg")
	if err != nil || g.MemberCount != 1 || g.Members[0].Client != "m" || g.Lag == nil || *g.Lag != 2 || g.LagMs == nil ||
		len(g.Partitions) != 2 {
		t.Fatalf("%+v, %v", g, err)
	}
	reset, err := all.PlanReset(t.Context(), &monitor.Reset{Protocol: "rocketmq", Name: "cg", Topic: "topic", To: "last",
		Partitions: []int{0}}, func(string) error { return nil })
	Equal(t, "error of the plan", err, nil)
	err = reset.Apply(t.Context())
	if moved := reset.Result; err != nil || !moved.Applied || len(moved.Partitions) != 1 || moved.Partitions[0].Skipped != 2 || moved.Partitions[0].To != 3 {
		t.Errorf("%+v, %v", moved, err)
	}
	c := m.Next()
	for c.Code != wire.ResetClientOffsets {
		c = m.Next()
	}
	if !strings.Contains(string(c.Body), `"queueId":0`) {
		t.Errorf("the member is told %s", c.Body)
	}
	if c := r.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0}, ""); c.Int("offset", -1) != 3 {
		t.Errorf("it goes on at %s", c.Get("offset"))
	}
	if _, err := all.PlanGroupDeletion(t.Context(), "rocketmq", "cg"); core.KindOf(err) != core.Conflict {
		t.Errorf("a group with members: %v", err)
	}
	WantCode(t, m.Ask(wire.UnregisterClient, Fields{"clientID": "m", "consumerGroup": "cg"}, ""), wire.Success)
	deletion, err := all.PlanGroupDeletion(t.Context(), "rocketmq", "cg")
	Equal(t, "error of the plan", err, nil)
	if err := deletion.Apply(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := all.Group(t.Context(), "rocketmq", "cg"); core.KindOf(err) != core.NotExist {
		t.Errorf("it is there yet: %v", err)
	}
}
