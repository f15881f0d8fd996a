package proxy

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

func TestAMessageArrivesWithAllThatWasSentWithIt(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 4)
	c := s.dial("client")
	c.receive("group", "topic", nil) // where a new group begins
	sent := message("topic", "id", "body")
	sent.UserProperties = map[string]string{"colour": "blue", "empty": ""}
	sent.SystemProperties.Tag, sent.SystemProperties.Keys = proto.String("tag"), []string{"a", "b"}
	sent.SystemProperties.TraceContext = proto.String("trace")
	if r := c.send(sent)[0]; r.MessageId != "id" || r.RecallHandle != "" {
		t.Errorf("the sender is told %v", r)
	}
	st, got := c.receive("group", "topic", nil)
	if st.GetCode() != v2.Code_OK || len(got) != 1 {
		t.Fatalf("%v and %d messages", st, len(got))
	}
	sys := got[0].SystemProperties
	if string(got[0].Body) != "body" || got[0].UserProperties["colour"] != "blue" || len(got[0].UserProperties) != 3 ||
		sys.GetTag() != "tag" || len(sys.Keys) != 2 || sys.MessageId != "id" || sys.GetDeliveryAttempt() != 1 ||
		sys.GetTraceContext() != "trace" || sys.BodyDigest.GetChecksum() != "841A2D689AD86BD1611447453C22C6FC" {
		t.Errorf("what arrived: %v", got[0])
	}
	if a := c.ack("group", got...); a.Status.Code != v2.Code_OK {
		t.Errorf("acknowledged: %v", a)
	}
	if st, got := c.receive("group", "topic", nil); st.Code != v2.Code_MESSAGE_NOT_FOUND || len(got) != 0 {
		t.Errorf("after that: %v and %d messages", st, len(got))
	}
}
