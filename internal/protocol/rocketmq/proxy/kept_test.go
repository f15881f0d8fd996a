package proxy

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/proxy/v2"
)

// pushed takes messages as a push consumer does: the server keeps them invisible.
func (c *calls) pushed(group, topic string) []*v2.Message {
	_, ms := c.receive(group, topic, func(ask *v2.ReceiveMessageRequest) { ask.AutoRenew, ask.InvisibleDuration = true, nil })
	return ms
}

func TestMessagesOfAConnectedConsumerStayHisByAnyOfTheirReceipts(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	c := s.dial("client")
	c.send(message("topic", "id", "body"))
	got := c.pushed("group", "topic")
	if len(got) != 1 {
		t.Fatalf("%d messages", len(got))
	}
	who := s.clients[identity{"client", "", s.clientFrom()}]
	first, _ := parseReceipt(got[0].SystemProperties.GetReceiptHandle())
	awaitCondition(t, "the next millisecond", func() bool { return s.now() > first.PopMs })
	now := s.o.Clock()
	now.Wall += core.Stamp((keepFor - renewAhead + time.Second).Milliseconds())
	who.kept.look(now, false)
	if newest, _ := who.kept.get("group", "topic", &first); newest == first {
		t.Error("the message is not renewed")
	}
	if a := c.ack("group", got...); a.Status.Code != v2.Code_OK {
		t.Errorf("the first receipt: %v", a)
	}
	if len(who.kept.at) != 0 {
		t.Errorf("%d messages are kept that were acknowledged", len(who.kept.at))
	}
}

func TestMessagesOfAConsumerThatStopsGoToOthers(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	c, other := s.dial("client"), s.dial("other")
	c.send(message("topic", "id", "body"))
	if got := c.pushed("group", "topic"); len(got) != 1 {
		t.Fatalf("%d messages", len(got))
	}
	a, err := c.NotifyClientTermination(c.ctx, &v2.NotifyClientTerminationRequest{Group: &v2.Resource{Name: "group"}})
	s.is("the end", a.GetStatus(), err, v2.Code_OK)
	for end := time.Now().Add(30 * time.Second); ; {
		if got := other.pushed("group", "topic"); len(got) == 1 {
			if n := got[0].SystemProperties.GetDeliveryAttempt(); n != 2 {
				t.Errorf("delivery %d", n)
			}
			return
		}
		if time.Now().After(end) {
			t.Fatal("nobody gets it")
		}
	}
}

func TestAFailedMessageComesAgainWhenItsConsumerSays(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "NORMAL", 1)
	c := s.dial("client")
	c.send(message("topic", "id", "body"))
	got := c.pushed("group", "topic")
	if len(got) != 1 {
		t.Fatalf("%d messages", len(got))
	}
	a, err := c.ChangeInvisibleDuration(c.ctx, &v2.ChangeInvisibleDurationRequest{Group: &v2.Resource{Name: "group"},
		Topic: got[0].Topic, ReceiptHandle: got[0].SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(time.Millisecond)})
	s.is("a change", a.GetStatus(), err, v2.Code_OK)
	for end := time.Now().Add(30 * time.Second); len(c.pushed("group", "topic")) == 0; {
		if time.Now().After(end) {
			t.Fatal("it does not come again")
		}
	}
}
