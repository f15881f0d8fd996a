package membership_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func memberDocument(s *Server, group, client string) (m *membership.MemberDocument) {
	d, _ := s.Broker.Cluster().Get(membership.MemberKey(group, client, 1))
	_ = json.Unmarshal(d.Value, &m) // a missing document leaves nil
	return m
}

func TestHeartbeatRegistersTheClientAndCreatesRetryTopics(t *testing.T) {
	s := Simulate(t, Options{})
	long := strings.Repeat("g", 200)
	body := `{"clientID":"a/b","producerDataSet":[{"groupName":"pg"}],"consumerDataSet":[{"groupName":""},{"groupName":"` + long + `"},
		{"groupName":"unit","unitMode":true},{"groupName":"all","messageModel":"BROADCASTING"},
		{"groupName":"cg","consumeType":"T","messageModel":"M","consumeFromWhere":"F","subscriptionDataSet":[
			{"topic":"t","subString":"x","tagsSet":["x"],"subVersion":3}]}]}`
	for language, name := range map[byte]string{1: "CPP", byte(len(wire.Languages)): ""} {
		var w wire.Writer
		w.Begin(wire.Binary, wire.HeartBeat, 0, wire.FlagOneway, "")
		w.B[10], w.B[11], w.B[12] = language, 0, 9 // and the version
		w.Body()
		w.B = append(w.B, body...)
		w.End()
		r := s.Dial(t)
		p := r.Pipe()
		_, _ = p.Write(w.B)
		r.Ask(wire.GetBrokerConfig, nil, "") // collects a notification for each group
		Equal(t, "member", memberDocument(s, "cg", "a/b"), &membership.MemberDocument{Type: "T", Model: "M", From: "F",
			Subscriptions: []membership.Subscription{{Topic: "t", Expression: "x", Kind: "TAG", Version: 3, Tags: []string{"x"}}},
			Addr:          "127.0.0.1:10911", Language: name, Version: 9})
		Equal(t, "producers", s.Members.Producers(), map[string][]membership.Producer{"pg": {{Client: "a/b", Language: name,
			Addr: "127.0.0.1:10911", Version: 9, Stamp: int64(s.Broker.Now().Wall)}}})
		var entry socket.Client
		p.Served.Tell(&entry)
		Equal(t, "connection", []any{entry.Software, p.Served.Language, len(s.Members.Sessions("a/b")), len(r.Pushed)}, []any{name, language, 1, 4})
		Equal(t, "groups", []int{len(s.Members.Groups("")), len(s.Members.ClientIDs("cg")), len(s.Members.ClientIDs(long))}, []int{4, 1, 1})
		p.Close()
		Equal(t, "producers after the connection", s.Members.Producers(), map[string][]membership.Producer{})
	}
	flags := map[string]int{}
	for _, name := range s.Node.View.Topics() {
		if group, ok := strings.CutPrefix(name, topology.RetryPrefix); ok {
			flags[group] = s.Node.View.Topic([]byte(name)).Doc.SysFlag
		}
	}
	Equal(t, "flags of the retry topics", flags, map[string]int{"cg": 0, "unit": topology.FlagUnitSub})

	r := s.Dial(t)
	r.Beat(body, true)
	WantCode(t, r.Ask(wire.HeartBeat, nil, "{}"), wire.SystemError)
	Equal(t, "open requests", r.Pipe().Served.Open, 0)
}

func TestHeartbeatIsProcessedAgainOnlyIfSomethingHasChanged(t *testing.T) {
	s := Simulate(t, Options{})
	r, full := s.Dial(t), Heartbeat("a", "cg", "t")
	s.FailOn("put", topology.RetryPrefix)
	r.Beat(full, true)
	s.Broker.Fail(nil)
	r.Beat(full, true)
	r.Beat(full, false)

	before, _ := s.Broker.Cluster().Get(membership.MemberKey("cg", "a", 1))
	r.Beat(`{"clientID":"a","withoutSub":true,"heartbeatFingerprint":7,"consumerDataSet":[{"groupName":"cg"},{"groupName":"new"}]}`, true)
	after, _ := s.Broker.Cluster().Get(membership.MemberKey("cg", "a", 1))
	Equal(t, "member and producers after a short heartbeat", []any{after, s.Members.ClientIDs("new"), len(s.Members.ProducerSessions("pg"))}, []any{before, []string{"a"}, 1})
	r.Beat(Heartbeat("a", "cg", "other"), true)
	Equal(t, "topic", memberDocument(s, "cg", "a").Subscriptions[0].Topic, "other")

	renamed := Heartbeat("b", "cg", "t")
	r.Beat(renamed, true)
	Equal(t, "members", [][]string{s.Members.ClientIDs("cg"), s.Members.ClientIDs("new")}, [][]string{{"b"}, nil})
	for _, c := range []struct {
		fields               Fields
		producers, consumers int
	}{{Fields{"producerGroup": "other", "consumerGroup": "other"}, 1, 1}, {Fields{"producerGroup": "pg"}, 0, 1}, {Fields{"consumerGroup": "cg"}, 1, 0}} {
		WantCode(t, r.Ask(wire.UnregisterClient, c.fields, ""), wire.Success)
		producers, consumers := s.Members.Sessions("b")[0].GroupCounts()
		Equal(t, fmt.Sprint("registrations after ", c.fields), []int{len(s.Members.ProducerSessions("pg")), producers, len(s.Members.ClientIDs("cg")), consumers},
			[]int{c.producers, c.producers, c.consumers, c.consumers})
		r.Beat(renamed, true)
	}
	s.FailOn("put", membership.MemberPrefix)
	WantCode(t, r.Ask(wire.UnregisterClient, Fields{"consumerGroup": "other"}, ""), wire.Success)
	Equal(t, "a write was attempted for an unknown group", s.Members.RestoreScheduled(), false)
}

func TestShortHeartbeatKeepsSubscriptionsAndRequestsThemOnANewConnection(t *testing.T) {
	const short = `{"clientID":"a","heartbeatFingerprint":7,"withoutSub":true,"consumerDataSet":[{"groupName":"cg","subscriptionDataSet":[]}]}`
	s := Simulate(t, Options{})
	first, second := s.Dial(t), s.Dial(t)
	first.Beat(`{"heartbeatFingerprint":7,`+Heartbeat("a", "cg", "t")[1:], true)
	first.Beat(short, false)
	second.Beat(short, true)
	second.Beat(short, true)
	for topic, want := range map[string]bool{"t": true, "other": false} {
		response := first.Ask(wire.QuerySubscription, Fields{"group": "cg", "topic": topic}, "")
		WantCode(t, response, wire.Success)
		Equal(t, "subscribed to "+topic, strings.Contains(string(response.Body), `"subString"`), want)
	}
}

func TestConsumerListOmitsStrandedMembersUnlessAllAre(t *testing.T) {
	s := Simulate(t, Options{}, fronttest.Nodes(3))
	r := s.Dial(t)
	list := func(want string) {
		t.Helper()
		Equal(t, "consumers", string(r.Ask(wire.ConsumerList, Fields{"consumerGroup": "cg"}, "").Body), want)
	}
	list("")
	memberOn(s, 2, "b")
	s.Broker.Suspend(2)
	s.Sim.Advance(0)
	list(`{"consumerIdList":["b"]}`)
	memberOn(s, 3, "c")
	memberOn(s, 3, "a")
	list(`{"consumerIdList":["a","c"]}`)

	for reach, want := range map[*front.Reach]int{{Isolated: true}: wire.SystemError, {Isolated: true, QuorumLost: true}: wire.Success, {}: wire.Success} {
		var w wire.Writer
		w.Begin(wire.JSON, wire.ConsumerList, 0, 0, "")
		w.Str("consumerGroup", "cg")
		w.End()
		s.Members.SetReach(reach)
		r.Pipe().Wire.Feed(r.Pipe().Served, w.B)
		WantCode(t, r.Next(), want)
	}
}
