package rocketmq_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// readable sends request 353 for the group cg and the topic t, and returns its result. An empty value only queries.
func setReadable(r *Client, value string) bool {
	r.T.Helper()
	response := r.Ask(wire.GroupForbidden, Fields{"group": "cg", "topic": "t", "readable": value}, "")
	WantCode(r.T, response, wire.Success)
	return strings.Contains(string(response.Body), `"readable":true`)
}

type groupList struct {
	SubscriptionGroupTable map[string]any
	ForbiddenTable         map[string]map[string]int
}

func allGroups(r *Client) (list groupList) {
	r.T.Helper()
	err := json.Unmarshal(r.Ask(wire.AllGroups, nil, "").Body, &list)
	if err != nil {
		r.T.Fatal(err)
	}
	return list
}

func TestForbiddenGroupReceivesNothingFromItsTopic(t *testing.T) {
	for _, code := range []int{wire.PullMessage, wire.LitePullMessage, wire.PopMessage} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			request := func(group, topic string) Fields {
				return Fields{"consumerGroup": group, "topic": topic, "queueId": 0, "queueOffset": 0, "subscription": "*",
					"sysFlag": wire.PullSubscription | wire.PullSuspend, "suspendTimeoutMillis": 20000, "pollTime": 20000}
			}
			s := Simulate(t, Options{})
			s.MakeTopic(t, "t", 1)
			r, waiting := s.Dial(t), []*Client{s.Dial(t), s.Dial(t)}
			for _, w := range waiting {
				w.Send(code, 0, request("cg", "t"), "")
			}
			s.Sleep(time.Second)
			Equal(t, "readable", setReadable(r, "false"), false)
			WantCode(t, r.Produce("t", 0, "", "x"), wire.Success)
			for _, w := range waiting {
				WantCode(t, w.Next(), wire.NoPermission)
			}
			WantCode(t, s.Beside(t, Options{}).Dial(t).Ask(code, request("cg", "t"), ""), wire.NoPermission)

			WantCode(t, r.Produce("other", 0, "", "x"), wire.Success)
			WantCode(t, r.Ask(code, request("cg", "other"), ""), wire.Success)
			WantCode(t, r.Ask(code, request("other", "t"), ""), wire.Success)
			Equal(t, "readable", setReadable(r, "true"), true)
			WantCode(t, r.Ask(code, request("cg", "t"), ""), wire.Success)
		})
	}
}

func TestTopicStaysForbiddenUntilTheGroupIsDeleted(t *testing.T) {
	r := Simulate(t, Options{}).Dial(t)
	setReadable(r, "false")
	WantCode(t, r.Ask(wire.GroupForbidden, Fields{"group": "cg", "topic": "%RETRY%cg", "readable": false}, ""), wire.Success)
	WantCode(t, r.Ask(wire.GroupForbidden, Fields{"group": "cg", "readable": false}, ""), wire.InvalidParameter)
	WantCode(t, r.Ask(wire.UpdateGroup, nil, `{"groupName":"cg"}`), wire.Success)
	Equal(t, "readable after an update", setReadable(r, ""), false)
	Equal(t, "forbidden topics", allGroups(r).ForbiddenTable["cg"], map[string]int{"t": wire.PermRead, "%RETRY%cg": wire.PermRead})
	WantCode(t, r.Ask(wire.DeleteGroup, Fields{"groupName": "cg"}, ""), wire.Success)
	Equal(t, "readable after the deletion", setReadable(r, ""), true)
	Equal(t, "groups with forbidden topics", len(allGroups(r).ForbiddenTable), 0)
}

func TestGroupWithoutOffsetsIsListedUntilItIsDeleted(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "t", 1)
	s.FailOn("put", "rocket/recorded/")
	s.Dial(t).Pull("t", 0, 0, nil)
	s.Broker.Fail(nil)
	consumer := s.Dial(t)
	consumer.Pull("t", 0, 0, nil)
	consumer.Beat(Heartbeat("a", "member", "t"), true)
	consumer.Conn.Close()
	s.Sleep(time.Second)
	r := s.Beside(t, Options{}).Dial(t)
	for _, group := range []string{"cg", "member"} {
		Equal(t, group+" is listed", allGroups(r).SubscriptionGroupTable[group] != nil, true)
		WantCode(t, r.Ask(wire.DeleteGroup, Fields{"groupName": group}, ""), wire.Success)
		Equal(t, group+" is listed after its deletion", allGroups(r).SubscriptionGroupTable[group] != nil, false)
	}
}
