package proxy

import (
	"strings"
	"testing"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

func TestFullLiteIndexRefusesProducersAndStillServesConsumers(t *testing.T) {
	s := serveBroker(t, fronttest.New(fronttest.RealTime()), Options{}, rocketmq.Options{LiteBytes: 2000})
	s.makeTopic("topic", "LITE", 1)
	s.makeTopic("other", "LITE", 1)
	s.bind()
	c := s.dial("client")
	names := 0
	sendUntil := func(topic string, want v2.Code) *v2.Status {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			m, name := message(topic, "id", "body"), "same"
			if topic == "topic" {
				name = itoa(int64(names))
				names++
			}
			m.SystemProperties.MessageType, m.SystemProperties.LiteTopic = v2.MessageType_LITE, &name
			if a, _ := c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{m}}); a.GetStatus().GetCode() == want {
				return a.Status
			}
		}
		t.Fatalf("no message to %s was answered with %v", topic, want)
		return nil
	}
	if st := sendUntil("topic", v2.Code_LITE_TOPIC_QUOTA_EXCEEDED); !strings.Contains(st.Message, "--memory-max") {
		t.Errorf("the refusal names no remedy: %v", st)
	}
	c.subscribe(v2.Code_OK, itoa(int64(names-2))) // the last one that was accepted
	c.await("group", "topic")
	sendUntil("other", v2.Code_LITE_TOPIC_QUOTA_EXCEEDED) // the limit is the node's
	s.remoting(wire.DeleteTopic, func(w *wire.Writer) { w.Str("topic", "topic") }, nil)
	sendUntil("other", v2.Code_OK)
}

func TestPullAndLiteIndexReportAnUndecodableBatch(t *testing.T) {
	for _, kind := range []string{"NORMAL", "LITE"} {
		c := serve(t, Options{}).dial("client")
		c.makeTopic("topic", kind, 1)
		c.broker.Garble("rocket/topic/broker-1/0")
		if kind == "LITE" {
			c.sendLite("a", "body")
		} else {
			c.send(message("topic", "id", "body"))
			c.remoting(wire.PullMessage, func(w *wire.Writer) {
				for k, v := range map[string]string{"consumerGroup": "group", "topic": "topic", "queueId": "0", "queueOffset": "0",
					"maxMsgNums": "1", "sysFlag": "4", "subscription": "*", "expressionType": "TAG"} {
					w.Str(k, v)
				}
			}, nil)
		}
		for end := time.Now().Add(10 * time.Second); c.broker.Undecodable() == 0; time.Sleep(5 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%s: the batch was not reported", kind)
			}
		}
	}
}
