package rocketmq

import (
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
)

func TestConsumersContinueBeforeTheirFirstHeartbeatAfterLosingAllConnections(t *testing.T) {
	s := simulate(t, Options{})
	members := func(r *raw) string { return string(r.ask(wire.ConsumerList, fields{"consumerGroup": "cg"}, "").Body) }
	s.makeTopic(t, "t", 1)
	pull := func(r *raw) int {
		response, _ := r.get("t", 0, 0, fields{"consumerGroup": "cg", "sysFlag": 0}) // without a subscription of its own
		return response.Code
	}
	connections := map[string]*raw{}
	for _, client := range []string{"early", "a", "b"} {
		connections[client] = s.raw(t)
		connections[client].beat(heartbeat(client, "cg", "t"), true)
	}
	connections["early"].pipe().Close()
	s.sleep(time.Duration(2 * departureGapMax))
	connections["a"].pipe().Close()
	connections["b"].pipe().Close()

	reconnected := s.raw(t)
	equal(t, "members for a connection without a heartbeat", members(reconnected), `{"consumerIdList":["a","b"]}`)
	equal(t, "response to its pull", pull(reconnected), wire.PullNotFound)
	other := s.raw(t)
	other.beat(heartbeat("other", "another-group", "t"), true)
	equal(t, "members for a connection with a heartbeat", members(other), "")
	s.sleep(time.Duration(interruptionMax))
	equal(t, "members after the next heartbeat was due", members(reconnected), "")
	equal(t, "response to a pull at that time", pull(reconnected), wire.SubscriptionNotExist)
}

func TestGroupForgetsOldDeparturesWhileMembersKeepLeaving(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	last := s.raw(t)
	last.beat(heartbeat("last", "cg", "t"), true)
	for _, client := range []string{"a", "b", "c", "d"} {
		r := s.raw(t)
		r.beat(heartbeat(client, "cg", "t"), true)
		r.pipe().Close()
		s.sleep(time.Duration(departureGapMax) * 2 / 3)
	}
	last.pipe().Close()
	members := s.raw(t).ask(wire.ConsumerList, fields{"consumerGroup": "cg"}, "").Body
	equal(t, "remembered members", string(members), `{"consumerIdList":["d","last"]}`)
}
