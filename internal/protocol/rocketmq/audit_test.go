package rocketmq

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"trine/internal/front/audit/audittest"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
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
	wire.QuerySubscription}

const (
	auditSecret = "top-secret-value"
	auditPolicy = `{"policies":[{"entries":[{"resource":"Topic:t","actions":["Pub"],"decision":"Allow"}]}]}`
)

var auditSamples = []struct {
	code    int
	fields  fields
	body    string
	record  string // operation and object; "REQUEST>EFFECT" if a success has another record than a denial
	outcome string // for an administrator
}{
	{wire.CreateTopic, fields{"topic": "t"}, "", "topic.set t>topic.create t", "success"},
	{wire.CreateTopics, nil, `{"topicConfigList":[{"topicName":"u"}]}`, "topic.set u>topic.create u", "success"},
	{wire.UpdateGroup, nil, `{"groupName":"g"}`, "group.alter g>group.create g", "success"},
	{wire.UpdateGroups, nil, `{"groupConfigList":[{"groupName":"h"}]}`, "group.alter h>group.create h", "success"},
	{wire.SetRequestMode, nil, `{"topic":"t","consumerGroup":"g","mode":"POP"}`, "group.alter g", "success"},
	{wire.GroupForbidden, fields{"topic": "t", "group": "g", "readable": false}, "", "group.alter g", "success"},
	{wire.ResetOffsets, fields{"topic": "absent", "group": "g"}, "", "group.reset-offsets g", "failure"},
	{wire.CloneOffsets, fields{"topic": "t", "srcGroup": "g", "destGroup": "h"}, "", "group.reset-offsets h", "success"},
	{wire.DeleteGroup, fields{"groupName": "g"}, "", "group.delete g", "success"},
	{wire.DeleteTopic, fields{"topic": "u"}, "", "topic.delete u", "success"},
	{wire.UpdateBrokerConfig, nil, "tls.server.keyPassword=" + auditSecret, "broker.alter ", "failure"},
	{wire.ResumeCheck, fields{"msgId": "m"}, "", "transaction.resume-check m", "failure"},
	{wire.CreateUser, fields{"username": "bob"}, `{"password":"` + auditSecret + `"}`, "user.set bob", "success"},
	{wire.UpdateUser, fields{"username": "bob"}, `{"userStatus":"disable"}`, "user.set bob", "success"},
	{wire.CreateACL, fields{"subject": "User:bob"}, auditPolicy, "acl.create bob", "success"},
	{wire.UpdateACL, fields{"subject": "User:absent"}, auditPolicy, "acl.create absent", "failure"},
	{wire.DeleteACL, fields{"subject": "User:bob"}, "", "acl.delete bob", "success"},
	{wire.DeleteUser, fields{"username": "bob"}, "", "user.delete bob", "success"},
	{wire.UpdateAccess, fields{"accessKey": "charlotte", "secretKey": auditSecret}, "", "user.set charlotte", "success"},
	{wire.DeleteAccess, fields{"accessKey": "charlotte"}, "", "user.delete charlotte", "success"},
	{wire.UpdateWhiteAddrs, fields{"globalWhiteAddrs": "10.*"}, "", "acl.create ", "failure"},
	{wire.PutKV, fields{"namespace": "n", "key": "k", "value": auditSecret}, "", "kv.set k", "success"},
	{wire.DeleteKV, fields{"namespace": "n", "key": "k"}, "", "kv.delete k", "success"},
	{wire.RegisterBroker, fields{"clusterName": "c", "brokerName": "b", "brokerAddr": "127.0.0.1:1", "haServerAddr": "127.0.0.1:2",
		"brokerId": 0}, "", "broker.register b", "success"},
	{wire.WipeWritePerm, fields{"brokerName": "b"}, "", "broker.disable-writes b", "success"},
	{wire.AddWritePerm, fields{"brokerName": "b"}, "", "broker.enable-writes b", "success"},
	{wire.RegisterTopic, fields{"topic": "r"}, "invalid", "route.set r", "failure"},
	{wire.DeleteTopicNameSrv, fields{"topic": "r"}, "", "route.delete r", "success"},
	{wire.UpdateNameSrvConf, nil, "tls.server.keyPassword=" + auditSecret, "nameserver.alter ", "failure"},
	{wire.UnregisterBroker, fields{"brokerName": "b", "brokerAddr": "127.0.0.1:1"}, "", "broker.unregister b", "success"},
}

func TestEveryChangingRequestHasOneAuditRecord(t *testing.T) {
	s := guarded(t, []netip.Prefix{})
	admin, ann := s.raw(t), s.raw(t)
	admin.admin(wire.CreateUser, fields{"username": "ann"}, `{"password":"ann's own"}`)
	log, sampled := audittest.Collect(t, s.events.Audit()), map[int]bool{}
	for _, c := range auditSamples {
		sampled[c.code] = true
		ann.ask(c.code, signed("rocketmq", "wrong password", c.fields, c.body), c.body) // only a failed login
		ann.as(false, c.code, c.fields, c.body)
		admin.ask(c.code, signed("rocketmq", "12345678", c.fields, c.body), c.body)
		request, effect, _ := strings.Cut(c.record, ">")
		for _, r := range log.Expect(t, c.code, "ann "+request+" denied", "rocketmq "+cmp.Or(effect, request)+" "+c.outcome) {
			if strings.Contains(fmt.Sprint(r), auditSecret) || !strings.HasPrefix(r.Address, "127.0.0.1:") {
				t.Errorf("the record contains a secret or lacks the address: %+v", r)
			}
		}
		if c.code == wire.RegisterBroker {
			admin.admin(c.code, c.fields, c.body)
			log.Expect(t, "repeated registration")
		}
	}
	admin.admin(wire.GroupForbidden, fields{"topic": "t", "group": "g"}, "")
	log.Expect(t, "query of a forbidden topic")
	for code := range handlers {
		if sampled[code] == slices.Contains(unauditedRequests, code) || sampled[code] != remoting.IsChange(code) {
			t.Errorf("request %d must be in either auditSamples or unauditedRequests", code)
		}
	}
}

func TestOnewayRequestsAndAutomaticTopicCreationAreAudited(t *testing.T) {
	s := guarded(t, []netip.Prefix{})
	r, log := s.raw(t), audittest.Collect(t, s.events.Audit())
	r.admin(wire.SendMessageV2, puts("auto"), "x")
	r.admin(wire.SendMessageV2, puts("auto"), "x")
	log.Expect(t, "send", "rocketmq topic.create auto success")

	r.send(wire.DeleteTopic, wire.FlagOneway, signed("rocketmq", "12345678", fields{"topic": "auto"}, ""), "")
	await(t, "the record", func() bool { return log.Len() > 0 })
	log.Expect(t, "oneway", "rocketmq topic.delete auto success")
}
