package proxy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	v2 "trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

// serveLite has a topic "topic" with two queues, and a group "group" that retries once.
func serveLite(t *testing.T) *calls {
	s := serve(t, Options{})
	s.makeTopic("topic", "LITE", 2)
	s.bind()
	return s.dial("client")
}

func (s *served) bind() {
	s.remoting(wire.UpdateGroup, func(*wire.Writer) {},
		[]byte(`{"groupName":"group","retryMaxTimes":1,"attributes":{"+lite.bind.topic":"topic"}}`))
}

func (c *calls) subscribe(want v2.Code, names ...string) {
	c.t.Helper()
	a, err := c.SyncLiteSubscription(c.ctx, &v2.SyncLiteSubscriptionRequest{Topic: &v2.Resource{Name: "topic"},
		Group: &v2.Resource{Name: "group"}, LiteTopicSet: names})
	c.is("subscribe", a.GetStatus(), err, want)
}

func (c *calls) sendLite(name, body string) {
	c.t.Helper()
	m := message("topic", "id", body)
	m.SystemProperties.MessageType, m.SystemProperties.LiteTopic = v2.MessageType_LITE, &name
	c.send(m)
}

// await receives until there are messages.
func (c *calls) await(group, topic string) []*v2.Message {
	c.t.Helper()
	for range 50 {
		if _, ms := c.receive(group, topic, nil); len(ms) > 0 {
			return ms
		}
	}
	c.t.Fatalf("%s gets nothing of %s", group, topic)
	return nil
}

func TestALiteMessageThatFailsTooOftenBecomesADeadLetter(t *testing.T) {
	c := serveLite(t)
	c.subscribe(v2.Code_OK, "a")
	c.sendLite("a", "poison")
	for range 2 {
		m := c.await("group", "topic")[0]
		a, err := c.ChangeInvisibleDuration(c.ctx, &v2.ChangeInvisibleDurationRequest{Group: &v2.Resource{Name: "group"},
			Topic: m.Topic, ReceiptHandle: m.SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(0)})
		c.is("retry", a.GetStatus(), err, v2.Code_OK)
	}
	for _, body := range []string{"next", "last"} { // the last one comes only once the dead letter is settled
		c.sendLite("a", body)
		ms := c.await("group", "topic")
		if c.ack("group", ms...); len(ms) != 1 || string(ms[0].Body) != body {
			t.Fatalf("instead of %s: %v", body, ms)
		}
	}
	if ms := c.await("other", "%DLQ%group"); len(ms) != 1 || string(ms[0].Body) != "poison" {
		t.Errorf("dead letters: %v", ms)
	}
}

func TestLargeLiteMessagesOfRemotingProducersComeOneByOneInOrder(t *testing.T) {
	c := serveLite(t)
	for i := range 4 {
		c.sendOld("topic", fmt.Sprint(i)+strings.Repeat("x", 300<<10), 0, map[string]string{wire.PropLiteTopic: "a"})
	}
	c.subscribe(v2.Code_OK, "a")
	for i := range 4 {
		ms := c.await("group", "topic")
		if sys := ms[0].SystemProperties; len(ms) != 1 || ms[0].Body[0] != byte('0'+i) || sys.GetDeliveryAttempt() != 1 || sys.QueueId != 1 {
			t.Fatalf("%d messages, the first is %.1s: %v", len(ms), ms[0].Body, sys)
		}
		c.ack("group", ms...)
	}
}

func TestAQueueThatCannotBeReadDelaysOnlyItsLiteTopics(t *testing.T) {
	c := serveLite(t)
	c.sendLite("a", "in queue 1")
	c.sendLite("b", "in queue 0")
	a, err := c.SyncLiteSubscription(c.ctx, &v2.SyncLiteSubscriptionRequest{Topic: &v2.Resource{Name: "topic"},
		Group: &v2.Resource{Name: "group"}, LiteTopicSet: []string{"a", "b"},
		OffsetOption: &v2.OffsetOption{OffsetType: &v2.OffsetOption_Offset{}}}) // answered once both are in the index
	c.is("subscribe", a.GetStatus(), err, v2.Code_OK)
	c.broker.Fail(func(verb, name string) error {
		if verb == "read" && name == "rocket/topic/broker-1/1" {
			return core.Fail(verb, core.NoLeader, "its node is down")
		}
		return nil
	})
	for _, want := range []string{"b", "a"} {
		if ms := c.await("group", "topic"); len(ms) != 1 || ms[0].SystemProperties.GetLiteTopic() != want ||
			ms[0].SystemProperties.GetDeliveryAttempt() != 1 {
			t.Fatalf("instead of %s: %v", want, ms)
		}
		c.broker.Fail(nil)
	}
}

func TestOperatorsSeeLiteTopicsAndDeleteAGroupsPositions(t *testing.T) {
	c := serveLite(t)
	c.subscribe(v2.Code_OK, "a")
	c.sendLite("a", "one")
	c.ack("group", c.await("group", "topic")...)
	c.sendLite("a", "two")
	c.await("group", "topic")
	fields := func(w *wire.Writer) {
		for k, v := range map[string]string{"topic": "topic", "parentTopic": "topic", "group": "group", "groupName": "group",
			"clientId": "client", "liteTopic": "a"} {
			w.Str(k, v)
		}
	}
	for code, want := range map[int]string{wire.ParentTopicInfo: `"groups":["group"],"liteTopicCount":1`,
		wire.LiteTopicInfo: `"maxOffset":2`, wire.LiteClientInfo: `"liteTopicSet":["a"]`, wire.LiteGroupInfo: `"totalLagCount":1`} {
		if a := c.remoting(code, fields, nil); !strings.Contains(string(a.Body), want) {
			t.Errorf("%d: %s%s", code, a.Remark, a.Body)
		}
	}
	c.remoting(wire.DeleteGroup, fields, nil)
	c.bind()
	if ms := c.await("group", "topic"); len(ms) != 2 {
		t.Errorf("the new group gets %v", ms)
	}
}

func TestAClientsOpenPollsAreLimited(t *testing.T) {
	c := serveLite(t)
	c.subscribe(v2.Code_OK, "a")
	known, refused := c.client(identity{id: c.id, from: c.clientFrom()}, socket.Info{}, "")
	if refused != nil {
		t.Fatal(refused)
	}
	session := known.remote()
	for range 2 { // those that have ended leave room
		var polls []*request
		for range 1025 {
			polls = append(polls, session.popLite(&taking{ask: &v2.ReceiveMessageRequest{}, group: "group", topic: "topic"}, pollFor))
		}
		if err := session.ask(c.ctx, polls...); err != nil {
			t.Fatal(err)
		}
		if first, last := polls[0].answer.Code, polls[1024].answer.Code; first != wire.PollingTimeout || last != wire.PollingFull {
			t.Fatalf("the first is answered with %d, the last with %d", first, last)
		}
	}
}

func TestAMessageThatCannotBeDecodedIsNotSettled(t *testing.T) {
	for _, kind := range []string{"NORMAL", "LITE"} {
		t.Run(kind, func(t *testing.T) {
			c := serve(t, Options{}).dial("client")
			if c.makeTopic("topic", kind, 1); kind == "LITE" {
				c.bind()
				c.subscribe(v2.Code_OK, "a")
				c.sendLite("a", "kept")
			} else {
				c.send(message("topic", "id", "kept"))
			}
			m := c.await("group", "topic")[0]
			c.broker.Garble("rocket/topic/broker-1/0")
			a, err := c.ChangeInvisibleDuration(c.ctx, &v2.ChangeInvisibleDurationRequest{Group: &v2.Resource{Name: "group"},
				Topic: m.Topic, ReceiptHandle: m.SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(0)})
			c.is("retry", a.GetStatus(), err, v2.Code_OK)
			if _, ms := c.receive("group", "topic", nil); len(ms) > 0 {
				t.Fatalf("from a garbled batch: %v", ms)
			}
			if c.broker.Undecodable() == 0 {
				t.Error("the batch was not reported")
			}
			c.broker.Garble("")
			if m = c.await("group", "topic")[0]; string(m.Body) != "kept" || m.SystemProperties.GetDeliveryAttempt() != 2 {
				t.Errorf("afterwards: %v", m)
			}
		})
	}
}

func TestALiteMessageThatOnlyAnAbsentMasterHasIsNotSettled(t *testing.T) {
	c := serveOn(t, fronttest.New(fronttest.RealTime(), fronttest.Nodes(2)), Options{}).dial("client")
	c.remoting(wire.UpdateBrokerConfig, func(*wire.Writer) {}, []byte("brokerRole=SYNC_MASTER"))
	c.makeTopic("topic", "LITE", 1)
	c.makeTopic("other", "NORMAL", 1)
	c.bind()
	c.subscribe(v2.Code_OK, "a")
	c.sendLite("a", "kept")
	c.send(message("other", "id", "what the slave has there"))
	c.broker.Diverge("rocket/topic/broker-1/0", "rocket/other/broker-1/0")
	m := c.await("group", "topic")[0]
	a, err := c.ChangeInvisibleDuration(c.ctx, &v2.ChangeInvisibleDurationRequest{Group: &v2.Resource{Name: "group"},
		Topic: m.Topic, ReceiptHandle: m.SystemProperties.GetReceiptHandle(), InvisibleDuration: durationpb.New(0)})
	c.is("retry", a.GetStatus(), err, v2.Code_OK)
	master := func(alive bool) {
		nodes := slices.Clone(c.broker.Cluster().Nodes())
		nodes[0].Alive = alive
		c.broker.SetNodes(nodes)
		for { // until the front end knows
			a, err := c.SendMessage(c.ctx, &v2.SendMessageRequest{Messages: []*v2.Message{message("other", "id", "probe")}})
			if err != nil {
				t.Fatal(err)
			}
			if alive == (a.GetStatus().GetCode() == v2.Code_OK) {
				return
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	master(false)
	if _, ms := c.receive("group", "topic", nil); len(ms) > 0 {
		t.Fatalf("from the slave: %v", ms)
	}
	master(true)
	if m = c.await("group", "topic")[0]; string(m.Body) != "kept" {
		t.Errorf("afterwards: %v", m)
	}
}

func TestLiteConsumerResumesWhereItsQueueWasTruncated(t *testing.T) {
	s := serve(t, Options{})
	s.makeTopic("topic", "LITE", 1)
	s.bind()
	c := s.dial("client")
	c.subscribe(v2.Code_OK, "a", "b", "c")
	for _, name := range []string{"a", "b", "c"} { // each message gets the offset 0
		c.sendLite(name, name)
		if m := c.await("group", "topic")[0]; string(m.Body) != name {
			t.Fatalf("got %q, want %q", m.Body, name)
		}
		c.broker.Truncate("rocket/topic/broker-1/0", 0)
	}
}
