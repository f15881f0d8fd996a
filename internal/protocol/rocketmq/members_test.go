package rocketmq

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// beat sends a heartbeat, and checks whether the broker has processed it, or has recognized it as a repetition.
func (r *raw) beat(body string, processed bool) {
	r.t.Helper()
	c := r.ask(wire.HeartBeat, nil, body)
	equal(r.t, "response to the heartbeat", []any{c.Code, c.Str("IS_SUPPORT_HEART_BEAT_V2"), c.Str("IS_SUB_CHANGE")},
		[]any{wire.Success, "true", fmt.Sprint(processed)})
}

func (s *served) memberDocument(group, client string) (m *consumer) {
	d, _ := s.broker.Cluster().Get(memberKey(group, client, 1))
	_ = json.Unmarshal(d.Value, &m) // a missing document leaves nil
	return m
}

func TestHeartbeatRegistersTheClientAndCreatesRetryTopics(t *testing.T) {
	s := simulate(t, Options{})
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
		r := s.raw(t)
		p := r.pipe()
		_, _ = p.Write(w.B)
		r.ask(wire.GetBrokerConfig, nil, "") // collects a notification for each group
		equal(t, "member", s.memberDocument("cg", "a/b"), &consumer{"T", "M", "F",
			[]admin.Subscription{{Topic: "t", Expression: "x", Kind: "TAG", Version: 3, Tags: []string{"x"}}}, "127.0.0.1:10911", name, 9})
		equal(t, "producers", s.members.producers["pg"][p.conn], producerInfo{"a/b", name, 9})
		equal(t, "connection", []any{p.conn.lang, p.conn.Language, p.conn.beatAt.Load(), len(s.members.byID["a/b"]), len(r.pushed)},
			[]any{name, language, int64(s.broker.Now().Wall), 1, 4})
		equal(t, "groups", []int{len(s.members.groups), len(s.clients("cg")), len(s.clients(long))}, []int{4, 1, 1})
		p.Close()
		equal(t, "state after the connection", s.members.producers, connsIn[producerInfo]{})
	}
	flags := map[string]int{}
	for _, name := range s.view.Topics() {
		if group, ok := strings.CutPrefix(name, topology.RetryPrefix); ok {
			flags[group] = s.view.Topic([]byte(name)).Doc.SysFlag
		}
	}
	equal(t, "flags of the retry topics", flags, map[string]int{"cg": 0, "unit": topology.FlagUnitSub})

	r := s.raw(t)
	r.beat(body, true)
	wantCode(t, r.ask(wire.HeartBeat, nil, "{}"), wire.SystemError)
	equal(t, "open requests", r.pipe().conn.Open, 0)
}

func TestHeartbeatIsProcessedAgainOnlyIfSomethingHasChanged(t *testing.T) {
	s := simulate(t, Options{})
	r, full := s.raw(t), heartbeat("a", "cg", "t")
	s.failOn("put", topology.RetryPrefix)
	r.beat(full, true)
	s.broker.Fail(nil)
	r.beat(full, true)
	r.beat(full, false)

	before, _ := s.broker.Cluster().Get(memberKey("cg", "a", 1))
	r.beat(`{"clientID":"a","withoutSub":true,"heartbeatFingerprint":7,"consumerDataSet":[{"groupName":"cg"},{"groupName":"new"}]}`, true)
	after, _ := s.broker.Cluster().Get(memberKey("cg", "a", 1))
	equal(t, "member and producers after a short heartbeat", []any{after, s.clients("new"), len(s.producersOf("pg"))}, []any{before, []string{"a"}, 1})
	r.beat(heartbeat("a", "cg", "other"), true)
	equal(t, "topic", s.memberDocument("cg", "a").Subs[0].Topic, "other")

	renamed := heartbeat("b", "cg", "t")
	r.beat(renamed, true)
	equal(t, "members", [][]string{s.clients("cg"), s.clients("new")}, [][]string{{"b"}, nil})
	for _, c := range []struct {
		fields               fields
		producers, consumers int
	}{{fields{"producerGroup": "other", "consumerGroup": "other"}, 1, 1}, {fields{"producerGroup": "pg"}, 0, 1}, {fields{"consumerGroup": "cg"}, 1, 0}} {
		wantCode(t, r.ask(wire.UnregisterClient, c.fields, ""), wire.Success)
		conn := r.pipe().conn
		equal(t, fmt.Sprint("registrations after ", c.fields), []int{len(s.producersOf("pg")), len(conn.producers), len(s.clients("cg")), len(conn.reg)},
			[]int{c.producers, c.producers, c.consumers, c.consumers})
		r.beat(renamed, true)
	}
	s.failOn("put", memberPrefix)
	wantCode(t, r.ask(wire.UnregisterClient, fields{"consumerGroup": "other"}, ""), wire.Success)
	equal(t, "a write was attempted for an unknown group", s.members.retrying, false)
}

func TestShortHeartbeatKeepsSubscriptionsAndRequestsThemOnANewConnection(t *testing.T) {
	const short = `{"clientID":"a","heartbeatFingerprint":7,"withoutSub":true,"consumerDataSet":[{"groupName":"cg","subscriptionDataSet":[]}]}`
	s := simulate(t, Options{})
	first, second := s.raw(t), s.raw(t)
	first.beat(`{"heartbeatFingerprint":7,`+heartbeat("a", "cg", "t")[1:], true)
	first.beat(short, false)
	second.beat(short, true)
	second.beat(short, true)
	for topic, want := range map[string]bool{"t": true, "other": false} {
		response := first.ask(wire.QuerySubscription, fields{"group": "cg", "topic": topic}, "")
		wantCode(t, response, wire.Success)
		equal(t, "subscribed to "+topic, strings.Contains(string(response.Body), `"subString"`), want)
	}
}

func TestGroupIsNotifiedWhenAMemberBecomesReachableOrUnreachable(t *testing.T) {
	f := &Front{members: newMembers()}
	f.members.suspended = []core.NodeID{3}
	for i, step := range []struct {
		key, value string
		notified   bool
		members    int
	}{
		{"g/a/1", "", false, 0}, {"g/a", "{}", false, 0}, {"%/a/1", "{}", false, 0}, {"g/%/1", "{}", false, 0}, {"g/a/x", "{}", false, 0},
		{"g/a/1", "{", false, 0}, {"g/a/1", "{}", true, 1}, {"g/b/1", "", false, 1}, {"g/a/2", "{}", false, 1}, {"g/a/1", "", false, 1},
		{"g/a/3", "{}", false, 1}, {"g/a/2", "", true, 1}, {"g/a/1", "{}", true, 1}, {"g/a/3", "", false, 1}, {"g/b/2", "{}", true, 2},
		{"g/a/1", "", true, 1}, {"g/b/2", "", true, 0},
	} {
		d := core.Document{Key: memberPrefix + step.key}
		if step.value != "" {
			d.Value = []byte(step.value)
		}
		equal(t, fmt.Sprint("notification in step ", i), f.memberChanged(&d) != "", step.notified)
		if equal(t, "groups", len(f.members.groups), min(step.members, 1)); step.members > 0 {
			equal(t, "members", len(f.members.groups["g"].clients), step.members)
		}
	}
}

func TestNewestSubscriptionOfAGroupCounts(t *testing.T) {
	f := &Front{members: newMembers()}
	for _, step := range []struct {
		version          int64
		expression, want string
	}{{2, "x", "x"}, {1, "y", "x"}, {2, "y", "x"}, {3, "y", "y"}} {
		f.memberJoined("g", "a", 1, &consumer{Subs: []admin.Subscription{{Topic: "t", Expression: step.expression, Version: step.version}}})
		filter, known, err := f.subscription("g", "t")
		equal(t, fmt.Sprint(step), []any{known, err, filter.Matches(wire.AppendProp(nil, "TAGS", step.want)), filter.Matches(nil)},
			[]any{true, nil, true, false})
	}
	for _, names := range [][2]string{{"g", "other"}, {"other", "t"}} {
		_, known, _ := f.subscription(names[0], names[1])
		equal(t, fmt.Sprint("subscription ", names), known, false)
	}
}

func TestConsumerListOmitsStrandedMembersUnlessAllAre(t *testing.T) {
	s := simulate(t, Options{}, fronttest.Nodes(3))
	r := s.raw(t)
	list := func(want string) {
		t.Helper()
		equal(t, "consumers", string(r.ask(wire.ConsumerList, fields{"consumerGroup": "cg"}, "").Body), want)
	}
	list("")
	s.memberOn(2, "b")
	s.broker.Suspend(2)
	s.sim.advance(0)
	list(`{"consumerIdList":["b"]}`)
	s.memberOn(3, "c")
	s.memberOn(3, "a")
	list(`{"consumerIdList":["a","c"]}`)

	for reach, want := range map[*front.Reach]int{{Isolated: true}: wire.SystemError, {Isolated: true, QuorumLost: true}: wire.Success, {}: wire.Success} {
		var w wire.Writer
		w.Begin(wire.JSON, wire.ConsumerList, 0, 0, "")
		w.Str("consumerGroup", "cg")
		w.End()
		s.reach.Store(reach) // until the next tick
		r.pipe().wire.Feed(r.pipe().conn, w.B)
		wantCode(t, r.next(), want)
	}
}

func TestConnectionsAreOrderedByAge(t *testing.T) {
	in, want := connsIn[int]{}, []*Conn{}
	for id := range uint64(20) {
		want = append(want, &Conn{id: id})
		in.add("g", want[id], 0)
		equal(t, "newest and all", []any{newest(in["g"]).id, in.sorted("g")}, []any{id, want})
	}
	in.remove("g", want[0])
	equal(t, "the others", in.sorted("g"), want[1:])
}
