package rocketmq_test

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

func formatNeeds(needs []auth.Need) string {
	var texts []string
	for _, n := range needs {
		texts = append(texts, strings.TrimSpace(n.Op.ACLName()+" "+n.Resource.Type.ACLName()+" "+n.Resource.Name))
	}
	return strings.Join(texts, ", ")
}

// needsOfRequest returns the permissions for a request in the cluster main. The message at offset 7 is in the topic
// stored, and the group lite is bound to the topic parent.
func needsOfRequest(user string, code int, fields, body string) string {
	s := acl.New(nil, acl.Options{Cluster: "main",
		TopicOf:    func(physical int64) string { return map[int64]string{0: "first", 7: "stored"}[physical] },
		LiteParent: func(group string) string { return map[string]string{"lite": "parent"}[group] }})
	c := &wire.Command{Code: code, Body: []byte(body)}
	for f := range strings.FieldsSeq(fields) {
		name, value, _ := strings.Cut(f, "=")
		c.Fields = append(c.Fields, wire.Field{Key: []byte(name), Value: []byte(value)})
	}
	needs, ok := s.AppendNeeds(nil, rocketmq.PermissionOf(code), c, auth.Principal{User: user})
	if !ok {
		return "invalid"
	}
	return formatNeeds(needs)
}

var (
	sendCodes    = []int{wire.SendMessage, wire.SendMessageV2, wire.SendBatch}
	consumeCodes = []int{wire.PullMessage, wire.LitePullMessage, wire.PopMessage, wire.AckMessage, wire.PeekMessage, wire.ChangeInvisible, wire.Notification,
		wire.UpdateConsumerOffset, wire.PopLite, wire.AckLite, wire.SubscribeLite}
	bodyCodes      = []int{wire.HeartBeat, wire.LockQueues, wire.UnlockQueues, wire.QueryAssignment, wire.SetRequestMode, wire.BatchAckMessage}
	progressCodes  = []int{wire.PollingInfo, wire.QueryConsumerOffset, wire.ConsumeStats, wire.QueryCQ}
	userAdminCodes = []int{wire.CreateUser, wire.UpdateUser, wire.DeleteUser, wire.CreateACL, wire.UpdateACL, wire.DeleteACL,
		wire.UpdateAccess, wire.DeleteAccess, wire.UpdateWhiteAddrs}
)

var needsCases = []struct {
	codes              []int
	fields, body, want string
}{
	{sendCodes, "a=producers b=t", "", "write topic t"},
	{sendCodes, "b=t topic=u topic=v", "", "write topic t, write topic u, write topic v"},
	{sendCodes, "b=%RETRY%g", "", "read group g"},
	{sendCodes, "b=%DLQ%g", "", "write topic %DLQ%g"},
	{sendCodes, "b=RMQ_SYS_TRACE_TOPIC", "", ""},
	{sendCodes, "b=RMQ_SYS_TRANS_HALF_TOPIC", "", "alter cluster"},
	{[]int{wire.RecallMessage}, "topic=t", "", "write topic t"},
	{[]int{wire.RecallMessage}, "topic=RMQ_SYS_TRACE_TOPIC", "", "write cluster main"},
	{[]int{wire.EndTransaction}, "topic=t", "", ""}, // the handler checks the topic

	{consumeCodes, "topic=t consumerGroup=g", "", "read topic t, read group g"},
	{consumeCodes, "topic=%RETRY%h consumerGroup=g", "", "read group h, read group g"},
	{consumeCodes, "topic=RMQ_SYS_TRACE_TOPIC consumerGroup=g", "", "read topic RMQ_SYS_TRACE_TOPIC, read group g"},
	{consumeCodes, "topic=RMQ_SYS_TRANS_HALF_TOPIC consumerGroup=RMQ_SYS_TRANS_HALF_TOPIC", "", "alter cluster, read group RMQ_SYS_TRANS_HALF_TOPIC"},
	{consumeCodes, "consumerGroup=g", "", "read cluster main, read group g"},
	{[]int{wire.UnregisterClient}, "consumerGroup=g", "", "read group g"},
	{[]int{wire.UnregisterClient}, "producerGroup=p", "", ""},

	// The topic of a stored message counts, whichever topic the client names.
	{[]int{wire.ViewMessage}, "offset=7 topic=t", "", "read topic stored"},
	{[]int{wire.ViewMessage}, "offset=8 topic=t", "", "describe cluster main"},
	{[]int{wire.SendMessageBack}, "offset=7 group=g", "", "read group g, read topic stored"},
	{[]int{wire.ConsumeDirectly}, "msgId=7F00000100002A9F0000000000000007 consumerGroup=g", "", "read group g, read topic stored"},
	{[]int{wire.ConsumeDirectly}, "msgId=invalid consumerGroup=g", "", "read group g, describe cluster main"},

	{bodyCodes, "", `{"consumerGroup":"g","topic":"t","mqSet":[{"topic":"u"},{"topic":"v"}]}`, "read group g, read topic t, read topic u, read topic v"},
	{bodyCodes, "", `{"consumerDataSet":[{"groupName":"g","subscriptionDataSet":[{"topic":"t"},{"topic":"%RETRY%g"}]}]}`, "read group g, read topic t"},
	{bodyCodes, "", `{"acks":[{"c":"g","t":"t"},{"consumerGroup":"h","topic":"u"}]}`, "read group g, read topic t, read group h, read topic u"},
	{bodyCodes, "", `{"producerDataSet":[{"groupName":"p"}]}`, ""},
	{bodyCodes, "", `{"topic":`, "invalid"},
	{[]int{wire.UpdateGroup}, "", `{"groupName":"g"}`, "create group g"},

	{progressCodes, "topic=t consumerGroup=g", "", "describe topic t, describe group g"},
	{progressCodes, "topic=%RETRY%h consumerGroup=g", "", "describe group h, describe group g"},
	{progressCodes, "consumerGroup=g", "", "describe group g"},
	{progressCodes, "", "", "describe cluster main"},
	{[]int{wire.ConsumeTimeSpan, wire.ConsumerStatus, wire.QuerySubscription}, "topic=t group=g", "", "describe topic t, describe group g"},
	{[]int{wire.QueryMessage, wire.SearchOffset, wire.MaxOffset, wire.MinOffset, wire.EarliestStamp, wire.TopicConfig, wire.TopicStats,
		wire.TopicConsumeByWho, wire.ParentTopicInfo}, "topic=t", "", "describe topic t"},
	{[]int{wire.ConsumerList, wire.ConsumerConns, wire.ConsumerRunningInfo}, "consumerGroup=g", "", "describe group g"},
	{[]int{wire.GroupConfig, wire.TopicsByConsumer}, "group=g", "", "describe group g"},
	{[]int{wire.LiteTopicInfo}, "parentTopic=t", "", "describe topic t"},
	{[]int{wire.LiteClientInfo}, "parentTopic=t group=g", "", "describe topic t, describe group g"},
	{[]int{wire.LiteGroupInfo}, "group=lite", "", "describe group lite, describe topic parent"},

	{[]int{wire.CreateTopic}, "topic=t", "", "create topic t"},
	{[]int{wire.DeleteTopic, wire.DeleteTopicNameSrv}, "topic=t", "", "delete topic t"},
	{[]int{wire.DeleteGroup}, "groupName=g", "", "delete group g"},
	{[]int{wire.ResetOffsets, wire.GroupForbidden}, "topic=t group=g", "", "alter topic t, alter group g"},
	{[]int{wire.CloneOffsets}, "topic=t srcGroup=h destGroup=g", "", "alter topic t, alter group g"},
	{[]int{wire.UpdateBrokerConfig}, "=t", "", "alter cluster main"}, // a field without a name selects nothing
	{[]int{wire.ProducerConns, wire.AllTopicConfig, wire.AllGroups, wire.GetBrokerConfig, wire.BrokerRuntimeInfo, wire.HAStatus,
		wire.BrokerStats, wire.BrokerConsumeStats, wire.GetUser, wire.ListUsers, wire.GetACL, wire.ListACLs, wire.AccessVersion,
		wire.GetAccess}, "topic=t", "", "describe cluster main"},
	{[]int{wire.TopicRoute, wire.BrokerCluster, wire.AllTopicsNameSrv, wire.TopicsByCluster, wire.SystemTopics, wire.SystemTopicsBroker,
		wire.UnitTopics, wire.UnitSubTopics, wire.NonUnitSubTopics, wire.GetKV, wire.ListKV, wire.GetNameSrvConf, wire.CheckClientConfig,
		wire.SendReply, wire.SendReplyV2}, "topic=t", "", ""},
}

func TestRequestNeedsThePermissionsForWhatItNames(t *testing.T) {
	for _, row := range needsCases {
		for _, code := range row.codes {
			if got := needsOfRequest("ann", code, row.fields, row.body); got != row.want {
				t.Errorf("request %d with %s%s needs %q, want %q", code, row.fields, row.body, got, row.want)
			}
		}
	}
}

func TestOtherRequestsNeedThePermissionToAlterTheCluster(t *testing.T) {
	listed := map[int]bool{}
	for _, row := range needsCases {
		for _, code := range row.codes {
			listed[code] = true
		}
	}
	for _, codes := range [][2]int{{0, 1000}, {3000, 3020}, {200050, 200200}} {
		for code := codes[0]; code < codes[1]; code++ {
			for _, user := range []string{"ann", ""} {
				want := "alter cluster main"
				if user == "" && slices.Contains(userAdminCodes, code) {
					want = "admin cluster main"
				}
				if got := needsOfRequest(user, code, "topic=t", ""); !listed[code] && got != want {
					t.Errorf("request %d of %q needs %q, want %q", code, user, got, want)
				}
			}
		}
	}
}
