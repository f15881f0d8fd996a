package rocketmq

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/wire"
)

// readable sends request 353 for the group cg and the topic t, and returns its result. An empty value only queries.
func (r *raw) readable(value string) bool {
	r.t.Helper()
	response := r.ask(wire.GroupForbidden, fields{"group": "cg", "topic": "t", "readable": value}, "")
	wantCode(r.t, response, wire.Success)
	return strings.Contains(string(response.Body), `"readable":true`)
}

type groupList struct {
	SubscriptionGroupTable map[string]any
	ForbiddenTable         map[string]map[string]int
}

func (r *raw) allGroups() (list groupList) {
	r.t.Helper()
	err := json.Unmarshal(r.ask(wire.AllGroups, nil, "").Body, &list)
	if err != nil {
		r.t.Fatal(err)
	}
	return list
}

func TestForbiddenGroupReceivesNothingFromItsTopic(t *testing.T) {
	for _, code := range []int{wire.PullMessage, wire.LitePullMessage, wire.PopMessage} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			request := func(group, topic string) fields {
				return fields{"consumerGroup": group, "topic": topic, "queueId": 0, "queueOffset": 0, "subscription": "*",
					"sysFlag": wire.PullSubscription | wire.PullSuspend, "suspendTimeoutMillis": 20000, "pollTime": 20000}
			}
			s := simulate(t, Options{})
			s.makeTopic(t, "t", 1)
			r, waiting := s.raw(t), []*raw{s.raw(t), s.raw(t)}
			for _, w := range waiting {
				w.send(code, 0, request("cg", "t"), "")
			}
			s.sleep(time.Second)
			equal(t, "readable", r.readable("false"), false)
			wantCode(t, r.put("t", 0, "", "x"), wire.Success)
			for _, w := range waiting {
				wantCode(t, w.next(), wire.NoPermission)
			}
			wantCode(t, s.beside(t, Options{}).raw(t).ask(code, request("cg", "t"), ""), wire.NoPermission)

			wantCode(t, r.put("other", 0, "", "x"), wire.Success)
			wantCode(t, r.ask(code, request("cg", "other"), ""), wire.Success)
			wantCode(t, r.ask(code, request("other", "t"), ""), wire.Success)
			equal(t, "readable", r.readable("true"), true)
			wantCode(t, r.ask(code, request("cg", "t"), ""), wire.Success)
		})
	}
}

func TestTopicStaysForbiddenUntilTheGroupIsDeleted(t *testing.T) {
	r := simulate(t, Options{}).raw(t)
	r.readable("false")
	wantCode(t, r.ask(wire.GroupForbidden, fields{"group": "cg", "topic": "%RETRY%cg", "readable": false}, ""), wire.Success)
	wantCode(t, r.ask(wire.GroupForbidden, fields{"group": "cg", "readable": false}, ""), wire.InvalidParameter)
	wantCode(t, r.ask(wire.UpdateGroup, nil, `{"groupName":"cg"}`), wire.Success)
	equal(t, "readable after an update", r.readable(""), false)
	equal(t, "forbidden topics", r.allGroups().ForbiddenTable["cg"], map[string]int{"t": wire.PermRead, "%RETRY%cg": wire.PermRead})
	wantCode(t, r.ask(wire.DeleteGroup, fields{"groupName": "cg"}, ""), wire.Success)
	equal(t, "readable after the deletion", r.readable(""), true)
	equal(t, "groups with forbidden topics", len(r.allGroups().ForbiddenTable), 0)
}

func TestGroupDocumentsRequireTheirClusterVersion(t *testing.T) {
	s := simulate(t, Options{})
	s.broker.SetVersion(15)
	s.makeTopic(t, "t", 1)
	r := s.raw(t)
	response := r.ask(wire.GroupForbidden, fields{"group": "cg", "topic": "t", "readable": false}, "")
	if !strings.Contains(string(response.Remark), "requires cluster version 16") {
		t.Errorf("got code %d and remark %q", response.Code, response.Remark)
	}
	response, _ = r.get("t", 0, 0, nil)
	wantCode(t, response, wire.PullNotFound)
	equal(t, "listed groups", len(r.allGroups().SubscriptionGroupTable), 0)
}

func TestGroupWithoutOffsetsIsListedUntilItIsDeleted(t *testing.T) {
	s := simulate(t, Options{})
	s.makeTopic(t, "t", 1)
	s.failOn("put", "rocket/recorded/")
	s.raw(t).get("t", 0, 0, nil)
	s.broker.Fail(nil)
	consumer := s.raw(t)
	consumer.get("t", 0, 0, nil)
	consumer.beat(heartbeat("a", "member", "t"), true)
	consumer.c.Close()
	s.sleep(time.Second)
	r := s.beside(t, Options{}).raw(t)
	for _, group := range []string{"cg", "member"} {
		equal(t, group+" is listed", r.allGroups().SubscriptionGroupTable[group] != nil, true)
		wantCode(t, r.ask(wire.DeleteGroup, fields{"groupName": group}, ""), wire.Success)
		equal(t, group+" is listed after its deletion", r.allGroups().SubscriptionGroupTable[group] != nil, false)
	}
}
