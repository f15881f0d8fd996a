package store_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestPutCreatesItsTopicAndFetchReturnsTheMessage(t *testing.T) {
	const topic = topology.DlqPrefix + "cg"
	s := Simulate(t, Options{})
	result := error(ErrInjected)
	s.Store.Put(topic, "broker-1", 0, &message.Message{Body: []byte("body")}, func(err error) { result = err })
	s.Sim.Advance(0)
	Equal(t, "result of Put", result, nil)

	q, offset := s.Store.QueueAt(wire.PhysicalOf(s.BrokerQueue(topic).Number, 0))
	var body string
	s.Store.Fetch(q.Stream.Load(), offset, func(m *message.Message, _ core.Stamp, err error) {
		if result = err; err == nil {
			body = string(m.Body)
		}
	})
	s.Sim.Advance(0)
	Equal(t, "result of Fetch", result, nil)
	Equal(t, "body", body, "body")
}

func TestPutFailsUnlessTheMessageIsStored(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	put := func(m *message.Message) (result error) {
		s.Store.Put("t", "broker-1", 0, m, func(err error) { result = err })
		s.Sim.Advance(0)
		return result
	}
	Equal(t, "oversized properties", core.KindOf(put(&message.Message{Props: make([]byte, wire.PropsBytesMax+1)})), core.TooLarge)
	s.FailOn("append", "rocket/t/")
	Equal(t, "failed append", core.KindOf(put(&message.Message{})), core.Unavailable)
	s.Dial(t).WantPulled(0, 0)
}
