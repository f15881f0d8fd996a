package proxy

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

func TestForbiddenGroupReceivesItsMessagesOnlyAfterItIsAllowed(t *testing.T) {
	c := serveLite(t)
	c.subscribe(v2.Code_OK, "a")
	c.makeTopic("normal", "NORMAL", 1)
	for group, topic := range map[string]string{"group": "topic", "simple": "normal"} {
		setReadable := func(readable bool) {
			c.remoting(wire.GroupForbidden, func(w *wire.Writer) {
				w.Str("group", group)
				w.Str("topic", topic)
				w.Bool("readable", readable)
			}, nil)
		}
		waiting := make(chan *v2.Status, 1)
		go func() {
			result, _ := c.receive(group, topic, func(r *v2.ReceiveMessageRequest) { r.LongPollingTimeout = durationpb.New(20 * time.Second) })
			waiting <- result
		}()
		c.receive(group, topic, nil) // the other call begins to wait meanwhile
		setReadable(false)
		if topic == "normal" {
			c.send(message(topic, "id", "body"))
		} else {
			c.sendLite("a", "body")
		}
		c.is("waiting call for "+topic, <-waiting, nil, v2.Code_FORBIDDEN)
		result, _ := c.receive(group, topic, nil)
		c.is("receive from "+topic, result, nil, v2.Code_FORBIDDEN)
		setReadable(true)
		attempt := c.await(group, topic)[0].SystemProperties.GetDeliveryAttempt()
		if attempt != 1 {
			t.Errorf("%s: delivery attempt %d, want 1", topic, attempt)
		}
	}
}
