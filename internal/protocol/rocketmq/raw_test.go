package rocketmq_test

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestMessageComesBackAsItWasSentInBothForms(t *testing.T) {
	s := Serve(t, Options{})
	for _, form := range []wire.Form{wire.JSON, wire.Binary} {
		r := s.Dial(t)
		r.Form = form
		topic := fmt.Sprint("topic", form)
		a := r.Produce(topic, 1, "KEYS\x01k\x02TAGS\x01a\x02UNIQ_KEY\x01u\x02", "hello")
		WantCode(t, a, wire.Success)
		if a.Form != form || a.Int("queueId", -1) != 1 || a.Int("queueOffset", -1) != 0 ||
			a.Get("MSG_REGION") == nil {
			t.Fatalf("answer %+v", a)
		}
		c, ms := r.Pull(topic, 1, 0, nil)
		WantCode(t, c, wire.Success)
		if len(ms) != 1 || string(ms[0].Body) != "hello" || string(ms[0].Topic) != topic ||
			ms[0].Queue != 1 ||
			ms[0].BornMs != 1700000000000 || string(ms[0].Props) != "KEYS\x01k\x02TAGS\x01a\x02UNIQ_KEY\x01u\x02"+
			"MSG_REGION\x01DefaultRegion\x02TRACE_ON\x01true\x02CLUSTER\x01DefaultCluster\x02" {
			t.Fatalf("pulled %+v", ms)
		}
		if c.Int("nextBeginOffset", -1) != 1 || c.Int("minOffset", -1) != 0 || c.Int("maxOffset",
			-1) != 1 {
			t.Fatalf("header %s", c.Fields)
		}
		_, physical, err := wire.ParseMessageID(a.Get("msgId"))
		if err != nil || physical != ms[0].Physical {
			t.Fatalf("id %s is not of offset %d", a.Get("msgId"), ms[0].Physical)
		}
		v := r.Ask(wire.ViewMessage, Fields{"offset": physical}, "")
		WantCode(t, v, wire.Success)
		if m, _, err := wire.ParseMessage(v.Body); err != nil || string(m.Body) != "hello" {
			t.Fatalf("viewed %+v, %v", m, err)
		}
	}
}

func TestWhatIsWrongGetsRocketMQsOwnAnswer(t *testing.T) {
	s := Serve(t, Options{MessageMax: 1000})
	s.MakeTopic(t, "topic", 2)
	r := s.Dial(t)
	WantCode(t, r.Ask(9999, nil, ""), wire.NotSupported)
	WantCode(t, r.Produce("topic", 0, "", strings.Repeat("x", 1001)), wire.MessageIllegal)
	WantCode(t, r.Produce("no such.topic", 0, "", "x"), wire.InvalidParameter)
	WantCode(t, r.Produce("topic", 7, "", "x"), wire.TopicNotExist)
	WantCode(t, r.Ask(wire.TopicRoute, Fields{"topic": "none"}, ""), wire.TopicNotExist)
	WantCode(t, r.Ask(wire.ConsumerList, Fields{"consumerGroup": "none"}, ""), wire.SystemError)
	WantCode(t, r.Ask(wire.SendBatch, Fields{"a": "pg", "b": "topic", "e": 0, "m": "true"}, "junk"),
		wire.MessageIllegal)
	WantCode(t, r.Ask(wire.HeartBeat, nil, "{"), wire.SystemError)
	c, _ := r.Pull("topic", 0, 5, nil)
	WantCode(t, c, wire.PullOffsetMoved)
	if c.Int("nextBeginOffset", -1) != 0 {
		t.Fatalf("moved to %s", c.Get("nextBeginOffset"))
	}
	c, _ = r.Pull("topic", 0, 0, Fields{"subscription": "a ==", "expressionType": "SQL92"})
	WantCode(t, c, wire.SubscriptionParse)
	c, _ = r.Pull("topic", 0, 0, Fields{"sysFlag": 0})
	WantCode(t, c, wire.SubscriptionNotExist)
	WantCode(t, r.Ask(wire.ViewMessage, Fields{"offset": 1 << 50}, ""), wire.SystemError)
	for _, junk := range []string{"GET / HTTP/1.1\r\n\r\n", "\xff\xff\xff\xff....",
		"\x00\x00\x00\x08\x07\x00\x00\x04junk"} {
		g := s.Dial(t)
		if _, err := g.Conn.Write([]byte(junk)); err != nil {
			t.Fatal(err)
		}
		_ = g.Conn.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := io.ReadAll(g.Conn); err != nil {
			t.Errorf("%q: the connection stays open: %v", junk, err)
		}
	}
	WantCode(t, r.Produce("topic", 0, "", "still here"), wire.Success)
}

func TestOnewayIsNeverAnswered(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	r.Send(wire.SendMessageV2, wire.FlagOneway, Fields{"a": "pg", "b": "topic", "e": 0}, "one")
	r.Send(9999, wire.FlagOneway, nil, "")
	WantCode(t, r.Produce("topic", 0, "", "two"), wire.Success) // ask checks the opaque
	if _, ms := r.Pull("topic", 0, 0, nil); len(ms) != 2 || string(ms[0].Body) != "one" {
		t.Fatalf("pulled %d", len(ms))
	}
}

func TestASubscriptionBySQLGetsWhatItWants(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	for _, props := range []string{"age\x0117\x02", "age\x0118\x02", "", "age\x01old\x02", "age\x0190\x02"} {
		WantCode(t, r.Produce("topic", 0, props, props), wire.Success)
	}
	c, ms := r.Pull("topic", 0, 0, Fields{"subscription": "age >= 18", "expressionType": "SQL92"})
	WantCode(t, c, wire.Success)
	if len(ms) != 2 || string(ms[0].Body) != "age\x0118\x02" || string(ms[1].Body) != "age\x0190\x02" {
		t.Fatalf("pulled %+v", ms)
	}
	beat := func(expression string, version int) {
		t.Helper()
		WantCode(t, r.Ask(wire.HeartBeat, nil, fmt.Sprintf(`{"clientID":"c","consumerDataSet":[{"groupName":"cg",
			"subscriptionDataSet":[{"topic":"topic","subString":%q,"subVersion":%d,"expressionType":"SQL92"}]}]}`,
			expression, version)), wire.Success)
	}
	beat("age IS NULL", 1)
	if _, ms = r.Pull("topic", 0, 0, Fields{"sysFlag": 0}); len(ms) != 1 || len(ms[0].Body) != 0 {
		t.Fatalf("pulled %+v", ms)
	}
	beat("age IS", 2)
	c, _ = r.Pull("topic", 0, 0, Fields{"sysFlag": 0})
	WantCode(t, c, wire.FilterNotExist)
	check := func(expression string) wire.Command {
		return r.Ask(wire.CheckClientConfig, nil, fmt.Sprintf(`{"clientId":"c","group":"cg","subscriptionData":
			{"topic":"topic","subString":%q,"expressionType":"SQL92"}}`, expression))
	}
	WantCode(t, check("age BETWEEN 1 AND 9"), wire.Success)
	WantCode(t, check("age BETWEEN 9 AND 1"), wire.SubscriptionParse)
}

func TestPullWaitsForWhatItsFilterWants(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r, p := s.Dial(t), s.Dial(t)
	start := time.Now()
	go func() { // ends with its two sends, before the pull below is answered
		time.Sleep(50 * time.Millisecond)
		p.Produce("topic", 0, "TAGS\x01other\x02", "not this")
		time.Sleep(50 * time.Millisecond)
		p.Produce("topic", 0, "TAGS\x01b\x02", "this")
	}()
	c, ms := r.Pull("topic", 0, 0, Fields{"sysFlag": wire.PullSubscription | wire.PullSuspend,
		"suspendTimeoutMillis": 60000, "subscription": "a || b"})
	WantCode(t, c, wire.Success)
	if len(ms) != 1 || string(ms[0].Body) != "this" || time.Since(start) > 50*time.Second {
		t.Fatalf("pulled %+v after %v", ms, time.Since(start))
	}
	c, _ = r.Pull("topic", 0, 2, Fields{"sysFlag": wire.PullSubscription | wire.PullSuspend,
		"suspendTimeoutMillis": 100})
	WantCode(t, c, wire.PullNotFound)
	c, _ = r.Pull("topic", 0, 0, Fields{"subscription": "nobody"})
	WantCode(t, c, wire.PullNotFound)
	if c.Int("nextBeginOffset", -1) != 2 {
		t.Fatalf("next %s", c.Get("nextBeginOffset"))
	}
}

func TestMembersAreToldOfEachOther(t *testing.T) {
	s := Serve(t, Options{})
	a, b := s.Dial(t), s.Dial(t)
	h := a.Ask(wire.HeartBeat, nil, Heartbeat("a", "cg", "topic"))
	WantCode(t, h, wire.Success)
	if !h.Bool("IS_SUPPORT_HEART_BEAT_V2") {
		t.Fatalf("fields %s", h.Fields)
	}
	WantCode(t, b.Ask(wire.HeartBeat, nil, Heartbeat("b", "cg", "topic")), wire.Success)
	l := a.Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "")
	if string(l.Body) != `{"consumerIdList":["a","b"]}` {
		t.Fatalf("list %s", l.Body)
	}
	told := 0
	for _, p := range a.Pushed {
		if p.Code == wire.IdsChanged && p.Str("consumerGroup") == "cg" && p.IsOneway() {
			told++
		}
	}
	if told != 2 {
		t.Fatalf("a was told %d times", told)
	}
	b.Conn.Close()
	for c := a.Next(); ; c = a.Next() {
		if c.Code == wire.IdsChanged {
			break
		}
	}
	l = a.Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "")
	if string(l.Body) != `{"consumerIdList":["a"]}` {
		t.Fatalf("list %s", l.Body)
	}
}

func TestQueueIsLockedByOneClient(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	body := func(client string) string {
		return `{"consumerGroup":"cg","clientId":"` + client + `","onlyThisBroker":false,"mqSet":[` +
			`{"topic":"t","brokerName":"broker-1","queueId":0},{"topic":"t","brokerName":"broker-1","queueId":1}]}`
	}
	count := func(c wire.Command) int {
		var got struct{ LockOKMQSet []any }
		WantCode(t, c, wire.Success)
		if err := json.Unmarshal(c.Body, &got); err != nil {
			t.Fatal(err)
		}
		return len(got.LockOKMQSet)
	}
	for _, want := range []struct {
		client string
		n      int
	}{{"a", 2}, {"b", 0}, {"a", 2}} {
		if n := count(r.Ask(wire.LockQueues, nil, body(want.client))); n != want.n {
			t.Fatalf("%s holds %d, want %d", want.client, n, want.n)
		}
	}
	WantCode(t, r.Ask(wire.UnlockQueues, nil, body("a")), wire.Success)
	if n := count(r.Ask(wire.LockQueues, nil, body("b"))); n != 2 {
		t.Fatalf("b holds %d after a let go", n)
	}
}

func TestMessageGivenBackComesAgainAndThenDies(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	r := s.Dial(t)
	WantCode(t, r.Ask(wire.HeartBeat, nil, Heartbeat("a", "cg", "topic")), wire.Success)
	WantCode(t, r.Produce("topic", 0, "UNIQ_KEY\x01u\x02", "again"), wire.Success)
	_, ms := r.Pull("topic", 0, 0, nil)
	back := func(m wire.Message, level int) {
		WantCode(t, r.Ask(wire.SendMessageBack, Fields{"offset": m.Physical, "group": "cg",
			"delayLevel":  level,
			"originMsgId": "origin", "originTopic": "topic", "maxReconsumeTimes": 16}, ""), wire.Success)
	}
	back(ms[0], 1)
	c, again := r.Pull("%RETRY%cg", 0, 0, Fields{"sysFlag": wire.PullSubscription | wire.PullSuspend,
		"suspendTimeoutMillis": 15000})
	WantCode(t, c, wire.Success)
	m := again[0]
	if m.Reconsumed != 1 || string(m.Body) != "again" || string(wire.Prop(m.Props,
		"RETRY_TOPIC")) != "topic" ||
		string(wire.Prop(m.Props, "ORIGIN_MESSAGE_ID")) != "origin" || string(wire.Prop(m.Props,
		"DELAY")) != "1" {
		t.Fatalf("came again as %+v, %q", m, m.Props)
	}
	if d := m.StoreMs - ms[0].StoreMs; d < 1000 {
		t.Fatalf("came again after %d ms", d)
	}
	back(m, -1)
	_, dead := r.Pull("%DLQ%cg", 0, 0, nil)
	if len(dead) != 1 || string(dead[0].Body) != "again" {
		t.Fatalf("dead letters %+v", dead)
	}
}

func TestTopicMakesItselfWhileANodeIsAway(t *testing.T) {
	s := Serve(t, Options{})
	nodes := s.Broker.Cluster().Nodes()
	nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: 2, Disk: 2, Incarnation: 2},
		Addresses: map[string]string{topology.AddressName: "127.0.0.1:1"}})
	s.Broker.SetNodes(nodes)
	r := s.Dial(t)
	WantCode(t, r.Produce("topic", 0, "", "x"), wire.Success)
	topic := s.Node.View.Topic([]byte("topic"))
	if len(topic.Parts) != 1 || topic.Parts[0].Group != topology.HomeGroup(1) {
		t.Fatalf("parts %+v", topic.Doc)
	}
}
