package membership_test

import (
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestConsumersContinueBeforeTheirFirstHeartbeatAfterLosingAllConnections(t *testing.T) {
	s := Simulate(t, Options{})
	members := func(r *Client) string {
		return string(r.Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "").Body)
	}
	s.MakeTopic(t, "t", 1)
	pull := func(r *Client) int {
		response, _ := r.Pull("t", 0, 0, Fields{"consumerGroup": "cg", "sysFlag": 0}) // without a subscription of its own
		return response.Code
	}
	connections := map[string]*Client{}
	for _, client := range []string{"early", "a", "b"} {
		connections[client] = s.Dial(t)
		connections[client].Beat(Heartbeat(client, "cg", "t"), true)
	}
	connections["early"].Pipe().Close()
	s.Sleep(time.Duration(2 * membership.DepartureGapMax))
	connections["a"].Pipe().Close()
	connections["b"].Pipe().Close()

	reconnected := s.Dial(t)
	Equal(t, "members for a connection without a heartbeat", members(reconnected), `{"consumerIdList":["a","b"]}`)
	Equal(t, "response to its pull", pull(reconnected), wire.PullNotFound)
	other := s.Dial(t)
	other.Beat(Heartbeat("other", "another-group", "t"), true)
	Equal(t, "members for a connection with a heartbeat", members(other), "")
	s.Sleep(time.Duration(membership.InterruptionMax))
	Equal(t, "members after the next heartbeat was due", members(reconnected), "")
	Equal(t, "response to a pull at that time", pull(reconnected), wire.SubscriptionNotExist)
}

func TestGroupForgetsOldDeparturesWhileMembersKeepLeaving(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	last := s.Dial(t)
	last.Beat(Heartbeat("last", "cg", "t"), true)
	for _, client := range []string{"a", "b", "c", "d"} {
		r := s.Dial(t)
		r.Beat(Heartbeat(client, "cg", "t"), true)
		r.Pipe().Close()
		s.Sleep(time.Duration(membership.DepartureGapMax) * 2 / 3)
	}
	last.Pipe().Close()
	members := s.Dial(t).Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "").Body
	Equal(t, "remembered members", string(members), `{"consumerIdList":["d","last"]}`)
}
