package rocketmq_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"trine/internal/front/audit/audittest"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// unauditedRequests only read, have no effect in Trine, or belong to the work of producers and consumers.
var unauditedRequests = []int{wire.TopicRoute, wire.BrokerCluster, wire.AllTopicsNameSrv, wire.TopicsByCluster, wire.SystemTopics,
	wire.SystemTopicsBroker, wire.UnitTopics, wire.UnitSubTopics, wire.NonUnitSubTopics, wire.GetKV, wire.ListKV, wire.GetNameSrvConf,
	wire.QueryDataVersion, wire.BrokerHeartbeat, wire.BrokerMembers, wire.PopMessage, wire.PeekMessage, wire.Notification,
	wire.PollingInfo, wire.ExportPopRecord, wire.AckMessage, wire.BatchAckMessage, wire.ChangeInvisible, wire.QueryAssignment,
	wire.PopLite, wire.AckLite, wire.SubscribeLite, wire.ParentTopicInfo, wire.LiteTopicInfo, wire.LiteClientInfo, wire.LiteGroupInfo,
	wire.HeartBeat, wire.UnregisterClient, wire.ConsumerList, wire.CheckClientConfig, wire.EndTransaction, wire.ViewMessage,
	wire.QueryMessage, wire.SendReply, wire.SendReplyV2, wire.RecallMessage, wire.QueryConsumerOffset, wire.UpdateConsumerOffset,
	wire.MaxOffset, wire.MinOffset, wire.SearchOffset, wire.EarliestStamp, wire.SendMessageBack, wire.LockQueues, wire.UnlockQueues,
	wire.AllTopicConfig, wire.TopicConfig, wire.GetBrokerConfig, wire.BrokerRuntimeInfo, wire.BrokerStats, wire.HAStatus,
	wire.AllGroups, wire.GroupConfig, wire.ConsumerConns, wire.ProducerConns, wire.ConsumerStatus, wire.TopicConsumeByWho,
	wire.TopicsByConsumer, wire.ConsumeTimeSpan, wire.TopicStats, wire.ConsumeStats, wire.BrokerConsumeStats, wire.QueryCQ,
	wire.AllProducers, wire.ConsumerRunningInfo, wire.ConsumeDirectly, wire.CleanExpiredQueues, wire.CleanExpiredLog,
	wire.CleanUnusedTopics, wire.GetUser, wire.ListUsers, wire.GetACL, wire.ListACLs, wire.GetAccess, wire.AccessVersion,
	wire.QuerySubscription, wire.SendMessage, wire.SendMessageV2, wire.SendBatch, wire.PullMessage, wire.LitePullMessage}

const (
	auditSecret = "top-secret-value"
	auditPolicy = `{"policies":[{"entries":[{"resource":"Topic:t","actions":["Pub"],"decision":"Allow"}]}]}`
)

var auditSamples = []struct {
	code    int
	fields  Fields
	body    string
	record  string // operation and object; "REQUEST>EFFECT" if a success has another record than a denial
	outcome string // for an administrator
}{
	{wire.CreateTopic, Fields{"topic": "t"}, "", "topic.set t>topic.create t", "success"},
	{wire.CreateTopics, nil, `{"topicConfigList":[{"topicName":"u"}]}`, "topic.set u>topic.create u", "success"},
	{wire.UpdateGroup, nil, `{"groupName":"g"}`, "group.alter g>group.create g", "success"},
	{wire.UpdateGroups, nil, `{"groupConfigList":[{"groupName":"h"}]}`, "group.alter h>group.create h", "success"},
	{wire.SetRequestMode, nil, `{"topic":"t","consumerGroup":"g","mode":"POP"}`, "group.alter g", "success"},
	{wire.GroupForbidden, Fields{"topic": "t", "group": "g", "readable": false}, "", "group.alter g", "success"},
	{wire.ResetOffsets, Fields{"topic": "absent", "group": "g"}, "", "group.reset-offsets g", "failure"},
	{wire.CloneOffsets, Fields{"topic": "t", "srcGroup": "g", "destGroup": "h"}, "", "group.reset-offsets h", "success"},
	{wire.DeleteGroup, Fields{"groupName": "g"}, "", "group.delete g", "success"},
	{wire.DeleteTopic, Fields{"topic": "u"}, "", "topic.delete u", "success"},
	{wire.UpdateBrokerConfig, nil, "tls.server.keyPassword=" + auditSecret, "broker.alter ", "failure"},
	{wire.ResumeCheck, Fields{"msgId": "m"}, "", "transaction.resume-check m", "failure"},
	{wire.CreateUser, Fields{"username": "bob"}, `{"password":"` + auditSecret + `"}`, "user.set bob", "success"},
	{wire.UpdateUser, Fields{"username": "bob"}, `{"userStatus":"disable"}`, "user.set bob", "success"},
	{wire.CreateACL, Fields{"subject": "User:bob"}, auditPolicy, "acl.create bob", "success"},
	{wire.UpdateACL, Fields{"subject": "User:absent"}, auditPolicy, "acl.create absent", "failure"},
	{wire.DeleteACL, Fields{"subject": "User:bob"}, "", "acl.delete bob", "success"},
	{wire.DeleteUser, Fields{"username": "bob"}, "", "user.delete bob", "success"},
	{wire.UpdateAccess, Fields{"accessKey": "charlotte", "secretKey": auditSecret}, "", "user.set charlotte", "success"},
	{wire.DeleteAccess, Fields{"accessKey": "charlotte"}, "", "user.delete charlotte", "success"},
	{wire.UpdateWhiteAddrs, Fields{"globalWhiteAddrs": "10.*"}, "", "acl.create ", "failure"},
	{wire.PutKV, Fields{"namespace": "n", "key": "k", "value": auditSecret}, "", "kv.set k", "success"},
	{wire.DeleteKV, Fields{"namespace": "n", "key": "k"}, "", "kv.delete k", "success"},
	{wire.RegisterBroker, Fields{"clusterName": "c", "brokerName": "b", "brokerAddr": "127.0.0.1:1", "haServerAddr": "127.0.0.1:2",
		"brokerId": 0}, "", "broker.register b", "success"},
	{wire.WipeWritePerm, Fields{"brokerName": "b"}, "", "broker.disable-writes b", "success"},
	{wire.AddWritePerm, Fields{"brokerName": "b"}, "", "broker.enable-writes b", "success"},
	{wire.RegisterTopic, Fields{"topic": "r"}, "invalid", "route.set r", "failure"},
	{wire.DeleteTopicNameSrv, Fields{"topic": "r"}, "", "route.delete r", "success"},
	{wire.UpdateNameSrvConf, nil, "tls.server.keyPassword=" + auditSecret, "nameserver.alter ", "failure"},
	{wire.UnregisterBroker, Fields{"brokerName": "b", "brokerAddr": "127.0.0.1:1"}, "", "broker.unregister b", "success"},
}

func TestEveryChangingRequestHasOneAuditRecord(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	admin, ann := s.Dial(t), s.Dial(t)
	admin.AsAdmin(wire.CreateUser, Fields{"username": "ann"}, `{"password":"ann's own"}`)
	log, sampled := audittest.Collect(t, s.Events.Audit()), map[int]bool{}
	for _, c := range auditSamples {
		sampled[c.code] = true
		ann.Ask(c.code, Signed("rocketmq", "wrong password", c.fields, c.body), c.body) // only a failed login
		ann.AsAnn(false, c.code, c.fields, c.body)
		admin.Ask(c.code, Signed("rocketmq", "12345678", c.fields, c.body), c.body)
		request, effect, _ := strings.Cut(c.record, ">")
		for _, r := range log.Expect(t, c.code, "ann "+request+" denied", "rocketmq "+cmp.Or(effect, request)+" "+c.outcome) {
			if strings.Contains(fmt.Sprint(r), auditSecret) || !strings.HasPrefix(r.Address, "127.0.0.1:") {
				t.Errorf("the record contains a secret or lacks the address: %+v", r)
			}
		}
		if c.code == wire.RegisterBroker {
			admin.AsAdmin(c.code, c.fields, c.body)
			log.Expect(t, "repeated registration")
		}
	}
	admin.AsAdmin(wire.GroupForbidden, Fields{"topic": "t", "group": "g"}, "")
	log.Expect(t, "query of a forbidden topic")
	for code, row := range rocketmq.Rows {
		if sampled[code] == slices.Contains(unauditedRequests, code) || sampled[code] != (row.Audit != nil) {
			t.Errorf("request %d must be in either auditSamples or unauditedRequests", code)
		}
	}
}

func TestOnewayRequestsAndAutomaticTopicCreationAreAudited(t *testing.T) {
	s := Guarded(t, []netip.Prefix{})
	r, log := s.Dial(t), audittest.Collect(t, s.Events.Audit())
	r.AsAdmin(wire.SendMessageV2, puts("auto"), "x")
	r.AsAdmin(wire.SendMessageV2, puts("auto"), "x")
	log.Expect(t, "send", "rocketmq topic.create auto success")

	r.Send(wire.DeleteTopic, wire.FlagOneway, Signed("rocketmq", "12345678", Fields{"topic": "auto"}, ""), "")
	Await(t, "the record", func() bool { return log.Len() > 0 })
	log.Expect(t, "oneway", "rocketmq topic.delete auto success")
}
