package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/front/audit"
	"trine/internal/front/audit/audittest"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

// unauditedRequests only read, or belong to the work of producers and consumers.
var unauditedRequests = []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.OffsetCommit, kmsg.OffsetFetch,
	kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup, kmsg.DescribeGroups, kmsg.ListGroups,
	kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.ApiVersions, kmsg.InitProducerID, kmsg.OffsetForLeaderEpoch,
	kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit, kmsg.DescribeTransactions,
	kmsg.ListTransactions, kmsg.DescribeACLs, kmsg.DescribeConfigs, kmsg.DescribeLogDirs, kmsg.ListPartitionReassignments,
	kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials, kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.DescribeProducers,
	kmsg.ConsumerGroupHeartbeat, kmsg.ConsumerGroupDescribe, kmsg.ListConfigResources, kmsg.DescribeTopicPartitions,
	kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.DescribeShareGroupOffsets}

const auditSecret = "0123456789abcdef0123456789secret"

type auditSample struct {
	request kmsg.Request
	record  string // operation and object
	outcome string // for an administrator
}

func newTopicRequest(names ...string) *kmsg.CreateTopicsRequest {
	q := &kmsg.CreateTopicsRequest{}
	for _, name := range names {
		q.Topics = append(q.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
	}
	return q
}

func auditSamples() []auditSample {
	const topic = kmsg.ConfigResourceTypeTopic
	return []auditSample{
		{newTopicRequest("t"), "topic.create t", "success"},
		{&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}}, "topic.alter t", "success"},
		{&kmsg.DeleteRecordsRequest{TimeoutMillis: 30000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t",
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 7}}}}}, "topic.delete-records t", "failure"},
		{&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: topic, ResourceName: "t",
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1000")}}}}}, "topic.alter t", "success"},
		{&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: topic, ResourceName: "t",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "ssl.key.password", Value: new(auditSecret)}}}}},
			"topic.alter t", "failure"},
		{&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t",
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:bob", Host: "*", Operation: kmsg.ACLOperationRead,
			PermissionType: kmsg.ACLPermissionTypeAllow}}}, "acl.create bob", "success"},
		{&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: kmsg.ACLResourceTypeAny, Principal: new("User:bob"),
			ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}}},
			"acl.delete bob", "success"},
		{&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: "bob", Mechanism: 1,
			Iterations: 4096, Salt: []byte(auditSecret), SaltedPassword: []byte(auditSecret)}}}, "user.set bob", "success"},
		{&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new("bob")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1000}}}}}, "quota.alter user=bob", "success"},
		{&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, "group.delete g", "failure"},
		{&kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: "t"}}}, "group.delete-offsets g", "failure"},
		{&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "absent",
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}}, "group.reset-offsets g", "failure"},
		{&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "absent", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}},
			"group.delete-offsets absent", "failure"},
		{&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t",
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{9}}}}}}, "topic.reassign t", "failure"},
		{&kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/absent",
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}}}}, "topic.alter-log-dir t", "failure"},
		{&kmsg.ElectLeadersRequest{}, "topic.elect-leaders *", "success"},
		{&kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "f", MaxVersionLevel: 1, UpgradeType: 1}}},
			"feature.alter f", "failure"},
		{&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 1,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "absent", Partitions: []int32{0}}}}}}, "transaction.abort ", "failure"},
		{&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}}, "topic.delete t", "success"},
	}
}

type auditedServer struct {
	*server
	*audittest.Collector
	guest, ann *kgo.Broker // ann has no permissions
}

func newAuditedServer(t *testing.T) auditedServer {
	s := guardedServer(t, Config{AutoCreate: true}, auth.Options{})
	s.user(t, "ann", "secret")
	return auditedServer{s, audittest.Collect(t, s.events.Audit()), s.client(t, asGuest).SeedBrokers()[0],
		s.client(t, kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism())).SeedBrokers()[0]}
}

func (s auditedServer) expect(t *testing.T, client *kgo.Broker, q kmsg.Request, want ...string) []audit.Record {
	t.Helper()
	if _, err := client.Request(within(t), q); err != nil {
		t.Fatal(kmsg.NameForKey(q.Key()), err)
	}
	return s.Expect(t, kmsg.NameForKey(q.Key()), want...)
}

func TestEveryChangingRequestHasOneAuditRecord(t *testing.T) {
	s, sampled := newAuditedServer(t), map[kmsg.Key]bool{}
	for _, sample := range auditSamples() {
		sampled[kmsg.Key(sample.request.Key())] = true
		records := append(s.expect(t, s.ann, sample.request, "ann "+sample.record+" denied"),
			s.expect(t, s.guest, sample.request, "guest "+sample.record+" "+sample.outcome)...)
		for _, r := range records {
			if strings.Contains(fmt.Sprint(r), auditSecret) || !strings.HasPrefix(r.Address, "127.0.0.1:") {
				t.Errorf("the record contains a secret or lacks the address: %+v", r)
			}
		}
	}
	for i, api := range newAPIs() {
		if key := kmsg.Key(i); api != nil && sampled[key] == slices.Contains(unauditedRequests, key) {
			t.Errorf("%s must be in either auditSamples or unauditedRequests", key.Name())
		}
	}
}

func TestAuditRecordsHaveTheOutcomeOfEachObject(t *testing.T) {
	s := newAuditedServer(t)
	q := newTopicRequest("a", "in valid", "b")
	q.ValidateOnly = true
	s.expect(t, s.guest, q)
	q.ValidateOnly = false
	s.expect(t, s.guest, q, "guest topic.create a success", "guest topic.create in valid failure", "guest topic.create b success")
	s.expect(t, s.guest, &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: [16]byte{1}},
		{TopicID: s.front.topics.Get("a").ID}}}, "guest topic.delete  failure", "guest topic.delete a success")

	var names []string
	for i := range 150 {
		names = append(names, fmt.Sprint("in valid ", i))
	}
	if _, err := s.guest.Request(within(t), newTopicRequest(append(names, "last")...)); err != nil {
		t.Fatal(err)
	}
	if r := s.Take(); len(r) != 102 || r[100].Object.Name != "last" || r[101].Details["omitted"] != "50" {
		t.Errorf("got %d records, want 100 failures, the success and a summary", len(r))
	}
}

func TestAutomaticTopicCreationIsAudited(t *testing.T) {
	s := newAuditedServer(t)
	q := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("auto")}}}
	s.expect(t, s.guest, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic,
		ResourceName: "auto", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:ann", Host: "*",
		Operation: kmsg.ACLOperationDescribe, PermissionType: kmsg.ACLPermissionTypeAllow}}}, "guest acl.create ann success")
	s.expect(t, s.ann, q, "ann topic.create auto denied")
	s.expect(t, s.guest, q, "guest topic.create auto success")
	s.expect(t, s.guest, q)
}

type auditedWire struct {
	*socket.Socketless
	log *audit.Log
}

func (w auditedWire) AuditLog() (*audit.Log, string) { return w.log, Name }

func TestDisconnectingDoesNotAvoidTheAuditRecord(t *testing.T) {
	s := serve(t, Config{})
	records := audittest.Collect(t, s.events.Audit())
	w := auditedWire{socket.NewSocketless(socket.Info{}, s.front.node.Now), s.events.Audit()}
	c := s.front.Open(w)
	q := newTopicRequest("t")
	q.Version = 7
	w.Lock() // the result cannot arrive before the connection is closed
	err := c.Feed(w.Now(), kmsg.NewRequestFormatter().AppendRequest(nil, q, 1))
	c.Closed(w.Now(), nil)
	w.Unlock()
	if r := records.Expect(t, err, " topic.create t failure"); len(r) == 1 && r[0].Reason != audit.UnknownResult {
		t.Errorf("got the reason %q", r[0].Reason)
	}
}
