package gateway_test

import (
	"testing"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestLookupsSeeWhatRemotingClientsHaveChanged(t *testing.T) {
	s := Simulate(t, Options{})
	if s.Gateway.Topic(t.Context(), "topic") != nil || s.Gateway.HasGroup("cg") {
		t.Fatal("a new broker has the topic or the group")
	}
	client := s.Dial(t)
	sent := client.Produce("topic", 0, "", "message")
	client.CommitOffset(1)
	_, physical, err := wire.ParseMessageID(sent.Get("msgId"))
	Equal(t, "error of the message ID", err, nil)
	Equal(t, "broker of the message", s.Gateway.BrokerOf(physical), "broker-1")
	Equal(t, "the topic exists", s.Gateway.Topic(t.Context(), "topic") != nil, true)
	Equal(t, "the group exists", s.Gateway.HasGroup("cg"), true)
	Equal(t, "brokers in the route", len(s.Gateway.Route("topic", s.Addr).Queues), 1)
}
