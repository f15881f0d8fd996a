package proxy

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// TestASimpleConsumerIsGivenMessagesOfEveryBroker at once, though it asks them one after the other.
func TestASimpleConsumerIsGivenMessagesOfEveryBroker(t *testing.T) {
	s := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(3)), Options{})
	for _, one := range []struct {
		topic   string
		ordered bool
	}{{"normal", false}, {"fifo", true}} {
		t.Run(one.topic, func(t *testing.T) {
			kind := v2.MessageType_NORMAL
			if one.ordered {
				kind = v2.MessageType_FIFO
				s.orderly("fifo")
			}
			for node := core.NodeID(1); node <= 3; node++ {
				s.makeTopicAt(topology.HomeGroup(node), one.topic, kind.String(), 2)
			}
			c := s.dial("client of " + one.topic)
			for i := range 12 { // about two for each queue
				got := make(chan []*v2.Message, 1)
				go func() {
					_, ms := c.receive(one.topic, one.topic, func(ask *v2.ReceiveMessageRequest) {
						ask.MessageQueue.Id, ask.LongPollingTimeout = 1, durationpb.New(pollMax)
					})
					got <- ms
				}()
				time.Sleep(10 * time.Millisecond) // it waits
				m := message(one.topic, "id", "body")
				if m.SystemProperties.MessageType = kind; one.ordered {
					m.SystemProperties.MessageGroup = proto.String(string(rune('a' + i)))
				}
				c.send(m)
				ms := <-got
				if len(ms) != 1 {
					t.Fatalf("message %d: %d came in %v", i, len(ms), pollMax)
				}
				if a := c.ack(one.topic, ms...); a.Status.Code != v2.Code_OK {
					t.Errorf("it is acknowledged: %v", a)
				}
			}
			if st, ms := c.receive(one.topic, one.topic, nil); len(ms) > 0 {
				t.Errorf("after all: %v %v", st, ms)
			}
		})
	}
}

func TestAPopOfOneQueueStaysAtItsBroker(t *testing.T) {
	s := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(2)), Options{})
	s.makeTopicAt("broker-1", "topic", "NORMAL", 8)
	s.makeTopicAt("broker-2", "topic", "NORMAL", 1)
	if a := s.remoting(wire.PopMessage, func(w *wire.Writer) {
		w.Str("consumerGroup", "group")
		w.Str("topic", "topic")
		w.Int("queueId", 7)
		w.Bool(pop.Everywhere, true)
	}, nil); a.Code != wire.PollingTimeout {
		t.Errorf("%d %s", a.Code, a.Remark)
	}
}
