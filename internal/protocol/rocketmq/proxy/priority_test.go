package proxy

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

func urgent(topic string, priority int32, body string) *v2.Message {
	m := message(topic, body, body)
	m.SystemProperties.MessageType, m.SystemProperties.Priority = v2.MessageType_PRIORITY, proto.Int32(priority)
	return m
}

func TestMessagesOfAHigherPriorityComeFirst(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "PRIORITY", 4)
	c := s.dial("client")
	c.receive("group", "topic", nil) // a new group begins here
	for _, p := range []int32{1, 0, 3, 2, 9, 1, 3, 0} {
		c.send(urgent("topic", p, fmt.Sprint(p)))
	}
	got := ""
	for range 4 {
		_, ms := c.receive("group", "topic", func(ask *v2.ReceiveMessageRequest) { ask.BatchSize = 2 })
		for _, m := range ms {
			got += string(m.Body)
			if m.SystemProperties.MessageType != v2.MessageType_PRIORITY || fmt.Sprint(m.SystemProperties.GetPriority()) != string(m.Body) {
				t.Errorf("%v", m.SystemProperties)
			}
		}
	}
	if got != "39321100" { // there are four queues: what is above 3 is as urgent as that
		t.Errorf("they came as %s", got)
	}
	m := urgent("topic", -1, "less than none")
	a, err := c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{m}})
	s.is("a negative priority", a.GetStatus(), err, v2.Code_BAD_REQUEST)
}

func TestOlderProducersAndGroupsUsePrioritiesToo(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "PRIORITY", 3)
	for _, p := range []string{"0", "2", "1"} {
		s.sendOld("topic", p, 0, map[string]string{wire.PropPriority: p})
	}
	s.sendOld("topic", "in order", 0, map[string]string{wire.PropPriority: "2", wire.PropShardingKey: "orders"})
	a := s.remoting(wire.PopMessage, func(w *wire.Writer) {
		for k, v := range map[string]string{"consumerGroup": "group", "topic": "topic", "queueId": "-1", "maxMsgNums": "32",
			"invisibleTime": "10000", "pollTime": "0", "initMode": "0", "exp": "*", "expType": "TAG"} {
			w.Str(k, v)
		}
	}, nil)
	got := ""
	for b := a.Body; len(b) > 0; {
		m, n, err := wire.ParseMessage(b)
		if err != nil {
			t.Fatal(err)
		}
		b, got = b[n:], got+string(m.Body)+","
		if p := string(wire.Prop(m.Props, wire.PropPriority)); p != string(m.Body) && string(m.Body) != "in order" || p != "" && string(m.Body) == "in order" {
			t.Errorf("%s has the priority %q", m.Body, p)
		}
	}
	if got != "2,1,0,in order," {
		t.Errorf("they came as %s", got)
	}
}
