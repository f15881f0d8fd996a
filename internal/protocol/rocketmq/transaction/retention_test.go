package transaction_test

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func firstOffset(t *testing.T, s *Server, topic string) (first core.Offset) {
	s.Broker.Log().Find(core.Find{Stream: s.BrokerQueue(topic).Stream.Load().ID, Kind: core.FindStart}, func(found core.Found, err error) {
		Equal(t, "error", err, nil)
		first = found.Offset
	})
	s.Sleep(time.Second)
	return first
}

func TestTransactionWithoutAProducerOutlivesTheRetentionOfEndedOnes(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 2)
	r := s.Dial(t)
	r.Decide(r.Prepare("before", ""), nil, wire.Success)
	open := r.Prepare("open", "")
	r.Decide(r.Prepare("after", ""), nil, wire.Success)
	s.Sleep(time.Minute)
	Equal(t, "first half message after a minute", firstOffset(t, s, topology.HalfTopic), core.Offset(0))
	Equal(t, "warnings after a minute", len(s.Warnings(t)), 0)

	s.Broker.Advance(7 * 24 * time.Hour)
	s.Sleep(time.Minute)
	Equal(t, "age limit", s.BrokerQueue(topology.HalfTopic).Stream.Load().Keep.MsMax, int64(0))
	Equal(t, "first half message after a week", firstOffset(t, s, topology.HalfTopic), core.Offset(1))
	if text := s.Warnings(t)["rocketmq_open_transactions"]; !strings.Contains(text, `"open"`) || !strings.Contains(text, "trine transaction abort") {
		t.Errorf("got the warning %q", text)
	}

	s.Transactions.RemoveCheckers()
	s.Sleep(time.Minute)
	Equal(t, "open transactions after a failover", s.Transactions.State().Open, 1)
	s.Dial(t).Decide(open, nil, wire.Success)
	s.Broker.Advance(time.Hour)
	s.Sleep(time.Minute)
	Equal(t, "first half message after the commit", firstOffset(t, s, topology.HalfTopic), core.Offset(3))
	Equal(t, "first op after the commit", firstOffset(t, s, topology.OpTopic), core.Offset(2))
	_, delivered := s.Dial(t).Pull("t", 1, 0, nil)
	Equal(t, "delivered messages", len(delivered), 3)
	Equal(t, "warnings after the commit", len(s.Warnings(t)), 0)
}

func TestTransactionIsKeptAndReportedAfterItsLastCheck(t *testing.T) {
	s, r := Transactional(t)
	WantCode(t, r.Ask(wire.UpdateBrokerConfig, nil, quickChecks), wire.Success)
	r.Prepare("unresolved", "")
	awaitAbandoned(t, s)
	Equal(t, "age limit", s.BrokerQueue(topology.CheckMaxTopic).Stream.Load().Keep.MsMax, int64(0))
	if text := s.Warnings(t)["rocketmq_dead_letters"]; !strings.Contains(text, topology.CheckMaxTopic) {
		t.Errorf("got the warning %q", text)
	}
}
