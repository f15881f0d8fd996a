package kafka

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
)

// Lists of error codes that several requests share.
const (
	leaderCodes      = "UNKNOWN_TOPIC_OR_PARTITION NOT_LEADER_OR_FOLLOWER TOPIC_AUTHORIZATION_FAILED "
	lookupCodes      = leaderCodes + "REPLICA_NOT_AVAILABLE FENCED_LEADER_EPOCH UNKNOWN_LEADER_EPOCH KAFKA_STORAGE_ERROR "
	coordinatorCodes = "NOT_COORDINATOR COORDINATOR_NOT_AVAILABLE COORDINATOR_LOAD_IN_PROGRESS "
	groupCodes       = coordinatorCodes + "GROUP_AUTHORIZATION_FAILED INVALID_GROUP_ID "
	memberCodes      = "UNKNOWN_MEMBER_ID FENCED_INSTANCE_ID ILLEGAL_GENERATION "
	commitCodes      = groupCodes + memberCodes + "UNKNOWN_TOPIC_OR_PARTITION TOPIC_AUTHORIZATION_FAILED REQUEST_TIMED_OUT " +
		"OFFSET_METADATA_TOO_LARGE INVALID_COMMIT_OFFSET_SIZE GROUP_ID_NOT_FOUND REBALANCE_IN_PROGRESS STALE_MEMBER_EPOCH " +
		"UNSUPPORTED_VERSION "
	// classicMemberCodes lacks COORDINATOR_LOAD_IN_PROGRESS, which the Java consumer treats as fatal in these requests.
	classicMemberCodes = memberCodes + "NOT_COORDINATOR COORDINATOR_NOT_AVAILABLE GROUP_AUTHORIZATION_FAILED INVALID_GROUP_ID " +
		"REBALANCE_IN_PROGRESS "
	heartbeatCodes = groupCodes + "INVALID_REQUEST UNKNOWN_MEMBER_ID FENCED_MEMBER_EPOCH GROUP_MAX_SIZE_REACHED " +
		"GROUP_ID_NOT_FOUND TOPIC_AUTHORIZATION_FAILED "
	shareCodes = leaderCodes + "GROUP_AUTHORIZATION_FAILED UNKNOWN_TOPIC_ID INVALID_RECORD_STATE KAFKA_STORAGE_ERROR " +
		"INVALID_REQUEST SHARE_SESSION_NOT_FOUND INVALID_SHARE_SESSION_EPOCH "
	shareOffsetCodes = groupCodes + "GROUP_ID_NOT_FOUND TOPIC_AUTHORIZATION_FAILED UNKNOWN_TOPIC_OR_PARTITION "
	producerCodes    = coordinatorCodes + "TRANSACTIONAL_ID_AUTHORIZATION_FAILED INVALID_PRODUCER_EPOCH PRODUCER_FENCED " +
		"CONCURRENT_TRANSACTIONS INVALID_REQUEST "
	transactionCodes = producerCodes + "INVALID_TXN_STATE INVALID_PRODUCER_ID_MAPPING TRANSACTION_ABORTABLE "
	// controllerCodes are those of every request that a Kafka broker forwards to the controller.
	controllerCodes = "REQUEST_TIMED_OUT NOT_CONTROLLER INVALID_REQUEST POLICY_VIOLATION CLUSTER_AUTHORIZATION_FAILED "
	topicCodes      = controllerCodes + "TOPIC_AUTHORIZATION_FAILED INVALID_TOPIC_EXCEPTION "
	creationCodes   = "INVALID_PARTITIONS INVALID_REPLICATION_FACTOR INVALID_REPLICA_ASSIGNMENT INVALID_CONFIG "
	configCodes     = topicCodes + "UNKNOWN_TOPIC_OR_PARTITION INVALID_CONFIG GROUP_AUTHORIZATION_FAILED "
)

// allowedCodes lists the error codes that Kafka returns for each request, in addition to UNKNOWN_SERVER_ERROR. A suffix
// gives the first version of the request that may get the code. The sources are the comments of Kafka's response
// classes, its request handlers, and the handlers of the Java client. Do not add a code only because a test fails.
var allowedCodes = map[kmsg.Key]string{
	kmsg.Produce: leaderCodes + "CORRUPT_MESSAGE MESSAGE_TOO_LARGE INVALID_TOPIC_EXCEPTION RECORD_LIST_TOO_LARGE " +
		"NOT_ENOUGH_REPLICAS NOT_ENOUGH_REPLICAS_AFTER_APPEND INVALID_REQUIRED_ACKS REQUEST_TIMED_OUT KAFKA_STORAGE_ERROR " +
		"INVALID_PRODUCER_EPOCH OUT_OF_ORDER_SEQUENCE_NUMBER CLUSTER_AUTHORIZATION_FAILED TRANSACTIONAL_ID_AUTHORIZATION_FAILED " +
		"INVALID_RECORD INVALID_TIMESTAMP UNSUPPORTED_COMPRESSION_TYPE INVALID_TXN_STATE INVALID_PRODUCER_ID_MAPPING " +
		"TRANSACTION_ABORTABLE/11 CONCURRENT_TRANSACTIONS/12 UNKNOWN_TOPIC_ID/13",
	kmsg.Fetch: lookupCodes + "OFFSET_OUT_OF_RANGE UNSUPPORTED_COMPRESSION_TYPE CORRUPT_MESSAGE UNKNOWN_TOPIC_ID/13 " +
		"FETCH_SESSION_ID_NOT_FOUND INVALID_FETCH_SESSION_EPOCH FETCH_SESSION_TOPIC_ID_ERROR",
	kmsg.ListOffsets:          lookupCodes + "LEADER_NOT_AVAILABLE UNSUPPORTED_VERSION",
	kmsg.OffsetForLeaderEpoch: lookupCodes,
	kmsg.DeleteRecords: leaderCodes + "OFFSET_OUT_OF_RANGE REQUEST_TIMED_OUT KAFKA_STORAGE_ERROR POLICY_VIOLATION " +
		"INVALID_TOPIC_EXCEPTION",
	kmsg.DescribeProducers: leaderCodes + "INVALID_TOPIC_EXCEPTION",
	// Metadata includes the reasons for which a topic cannot be created automatically.
	kmsg.Metadata: creationCodes + "UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_ID LEADER_NOT_AVAILABLE REPLICA_NOT_AVAILABLE " +
		"INVALID_TOPIC_EXCEPTION TOPIC_AUTHORIZATION_FAILED POLICY_VIOLATION INVALID_REQUEST",
	kmsg.DescribeTopicPartitions: "UNKNOWN_TOPIC_OR_PARTITION INVALID_TOPIC_EXCEPTION TOPIC_AUTHORIZATION_FAILED",

	kmsg.FindCoordinator: "COORDINATOR_NOT_AVAILABLE COORDINATOR_LOAD_IN_PROGRESS GROUP_AUTHORIZATION_FAILED INVALID_REQUEST " +
		"TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
	kmsg.OffsetCommit: commitCodes,
	kmsg.OffsetFetch: groupCodes + "UNKNOWN_TOPIC_OR_PARTITION TOPIC_AUTHORIZATION_FAILED UNSTABLE_OFFSET_COMMIT/7 " +
		"UNKNOWN_MEMBER_ID/9 STALE_MEMBER_EPOCH/9",
	kmsg.JoinGroup: groupCodes + "UNKNOWN_MEMBER_ID FENCED_INSTANCE_ID INCONSISTENT_GROUP_PROTOCOL INVALID_SESSION_TIMEOUT " +
		"GROUP_MAX_SIZE_REACHED MEMBER_ID_REQUIRED/4 REBALANCE_IN_PROGRESS",
	kmsg.SyncGroup:      classicMemberCodes + "INCONSISTENT_GROUP_PROTOCOL",
	kmsg.Heartbeat:      classicMemberCodes,
	kmsg.LeaveGroup:     groupCodes + "UNKNOWN_MEMBER_ID FENCED_INSTANCE_ID",
	kmsg.DescribeGroups: groupCodes + "GROUP_ID_NOT_FOUND/6",
	kmsg.ListGroups:     "COORDINATOR_NOT_AVAILABLE COORDINATOR_LOAD_IN_PROGRESS",
	kmsg.DeleteGroups:   groupCodes + "NON_EMPTY_GROUP GROUP_ID_NOT_FOUND",
	kmsg.OffsetDelete: groupCodes + "NON_EMPTY_GROUP GROUP_ID_NOT_FOUND GROUP_SUBSCRIBED_TO_TOPIC TOPIC_AUTHORIZATION_FAILED " +
		"UNKNOWN_TOPIC_OR_PARTITION",
	kmsg.ConsumerGroupHeartbeat: heartbeatCodes + "UNSUPPORTED_ASSIGNOR UNRELEASED_INSTANCE_ID FENCED_INSTANCE_ID " +
		"INVALID_REGULAR_EXPRESSION",
	kmsg.ConsumerGroupDescribe: groupCodes + "INVALID_REQUEST GROUP_ID_NOT_FOUND TOPIC_AUTHORIZATION_FAILED",

	kmsg.ShareGroupHeartbeat: heartbeatCodes,
	kmsg.ShareGroupDescribe:  groupCodes + "INVALID_REQUEST GROUP_ID_NOT_FOUND TOPIC_AUTHORIZATION_FAILED",
	kmsg.ShareFetch:          shareCodes + "CORRUPT_MESSAGE SHARE_SESSION_LIMIT_REACHED",
	kmsg.ShareAcknowledge:    shareCodes + "COORDINATOR_NOT_AVAILABLE",
	// The lag in DescribeShareGroupOffsets comes from the partition's leader.
	kmsg.DescribeShareGroupOffsets: shareOffsetCodes + leaderCodes,
	kmsg.AlterShareGroupOffsets:    shareOffsetCodes + "NON_EMPTY_GROUP",
	kmsg.DeleteShareGroupOffsets:   shareOffsetCodes + "NON_EMPTY_GROUP",

	kmsg.InitProducerID: producerCodes + "CLUSTER_AUTHORIZATION_FAILED INVALID_TRANSACTION_TIMEOUT",
	kmsg.AddPartitionsToTxn: transactionCodes + "TOPIC_AUTHORIZATION_FAILED UNKNOWN_TOPIC_OR_PARTITION OPERATION_NOT_ATTEMPTED " +
		"CLUSTER_AUTHORIZATION_FAILED/4",
	kmsg.AddOffsetsToTxn: transactionCodes + "GROUP_AUTHORIZATION_FAILED",
	kmsg.EndTxn:          transactionCodes,
	kmsg.TxnOffsetCommit: commitCodes + "TRANSACTIONAL_ID_AUTHORIZATION_FAILED INVALID_PRODUCER_EPOCH INVALID_TXN_STATE " +
		"INVALID_PRODUCER_ID_MAPPING CONCURRENT_TRANSACTIONS TRANSACTION_ABORTABLE/4",
	kmsg.WriteTxnMarkers: "UNKNOWN_TOPIC_OR_PARTITION NOT_LEADER_OR_FOLLOWER NOT_ENOUGH_REPLICAS REQUEST_TIMED_OUT " +
		"INVALID_PRODUCER_EPOCH TRANSACTION_COORDINATOR_FENCED CLUSTER_AUTHORIZATION_FAILED",
	kmsg.DescribeTransactions: coordinatorCodes + "TRANSACTIONAL_ID_AUTHORIZATION_FAILED TRANSACTIONAL_ID_NOT_FOUND INVALID_REQUEST",
	kmsg.ListTransactions:     "COORDINATOR_NOT_AVAILABLE COORDINATOR_LOAD_IN_PROGRESS INVALID_REGULAR_EXPRESSION/2",

	kmsg.CreateTopics: topicCodes + creationCodes + "TOPIC_ALREADY_EXISTS THROTTLING_QUOTA_EXCEEDED/6",
	kmsg.DeleteTopics: topicCodes + "UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_ID THROTTLING_QUOTA_EXCEEDED/5",
	kmsg.CreatePartitions: topicCodes + "UNKNOWN_TOPIC_OR_PARTITION INVALID_PARTITIONS INVALID_REPLICATION_FACTOR " +
		"INVALID_REPLICA_ASSIGNMENT THROTTLING_QUOTA_EXCEEDED/3",
	kmsg.DescribeConfigs: "UNKNOWN_TOPIC_OR_PARTITION INVALID_TOPIC_EXCEPTION INVALID_REQUEST TOPIC_AUTHORIZATION_FAILED " +
		"GROUP_AUTHORIZATION_FAILED CLUSTER_AUTHORIZATION_FAILED",
	kmsg.AlterConfigs:            configCodes,
	kmsg.IncrementalAlterConfigs: configCodes,
	kmsg.ListConfigResources:     "CLUSTER_AUTHORIZATION_FAILED UNSUPPORTED_VERSION",
	kmsg.ElectLeaders: controllerCodes + "UNKNOWN_TOPIC_OR_PARTITION INVALID_TOPIC_EXCEPTION ELECTION_NOT_NEEDED " +
		"PREFERRED_LEADER_NOT_AVAILABLE ELIGIBLE_LEADERS_NOT_AVAILABLE",
	kmsg.AlterPartitionAssignments: controllerCodes + "UNKNOWN_TOPIC_OR_PARTITION INVALID_REPLICA_ASSIGNMENT " +
		"INVALID_REPLICATION_FACTOR NO_REASSIGNMENT_IN_PROGRESS",
	kmsg.ListPartitionReassignments: controllerCodes,
	kmsg.AlterReplicaLogDirs:        "LOG_DIR_NOT_FOUND KAFKA_STORAGE_ERROR REPLICA_NOT_AVAILABLE CLUSTER_AUTHORIZATION_FAILED",
	kmsg.DescribeLogDirs:            "KAFKA_STORAGE_ERROR CLUSTER_AUTHORIZATION_FAILED",
	kmsg.DescribeQuorum:             controllerCodes + "UNKNOWN_TOPIC_OR_PARTITION NOT_LEADER_OR_FOLLOWER",
	kmsg.DescribeCluster:            "MISMATCHED_ENDPOINT_TYPE UNSUPPORTED_ENDPOINT_TYPE",
	kmsg.UpdateFeatures:             controllerCodes + "INVALID_UPDATE_VERSION",

	kmsg.ApiVersions:                  "UNSUPPORTED_VERSION INVALID_REQUEST",
	kmsg.SASLHandshake:                "UNSUPPORTED_SASL_MECHANISM ILLEGAL_SASL_STATE",
	kmsg.SASLAuthenticate:             "SASL_AUTHENTICATION_FAILED ILLEGAL_SASL_STATE",
	kmsg.DescribeACLs:                 "CLUSTER_AUTHORIZATION_FAILED SECURITY_DISABLED INVALID_REQUEST",
	kmsg.CreateACLs:                   controllerCodes + "SECURITY_DISABLED",
	kmsg.DeleteACLs:                   controllerCodes + "SECURITY_DISABLED",
	kmsg.DescribeClientQuotas:         "CLUSTER_AUTHORIZATION_FAILED INVALID_REQUEST UNSUPPORTED_VERSION",
	kmsg.AlterClientQuotas:            controllerCodes,
	kmsg.DescribeUserSCRAMCredentials: "CLUSTER_AUTHORIZATION_FAILED RESOURCE_NOT_FOUND DUPLICATE_RESOURCE",
	kmsg.AlterUserSCRAMCredentials: controllerCodes + "RESOURCE_NOT_FOUND DUPLICATE_RESOURCE UNACCEPTABLE_CREDENTIAL " +
		"UNSUPPORTED_SASL_MECHANISM",
}

// additionalCodes lists the exceptions, which docs/kafka/COMPATIBILITY.md also lists.
var additionalCodes = map[kmsg.Key]string{
	// Only franz-go gets this code, which makes it look for new leaders: see handshakeCode.
	kmsg.ApiVersions: "BROKER_NOT_AVAILABLE",
	// A node that cannot synchronize its metadata does not know whether a topic exists. Kafka would say that it does not.
	kmsg.DescribeTopicPartitions: "LEADER_NOT_AVAILABLE",
	kmsg.DescribeConfigs:         "REQUEST_TIMED_OUT",
	// A name is too long to be stored, so the client must give up.
	kmsg.JoinGroup: "INVALID_REQUEST",
}

// parseCodes returns the first version that may get each code in a list.
func parseCodes(list string) map[int16]int16 {
	byName := map[string]int16{"NOT_LEADER_OR_FOLLOWER": errcode.NotLeaderForPartition} // kerr has its former name
	for code := range int16(200) {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Code == code {
			byName[e.Message] = code
		}
	}
	from := map[int16]int16{errcode.UnknownServerError: 0}
	for _, entry := range strings.Fields(list) {
		name, suffix, _ := strings.Cut(entry, "/")
		code, known := byName[name]
		var version int16
		if _, err := fmt.Sscan(suffix, &version); !known || suffix != "" && err != nil {
			panic("invalid entry in a list of error codes: " + entry)
		}
		from[code] = version
	}
	return from
}

var firstVersions = sync.OnceValue(func() map[kmsg.Key]map[int16]int16 {
	all := map[kmsg.Key]map[int16]int16{}
	for key, list := range allowedCodes {
		all[key] = parseCodes(list + " " + additionalCodes[key])
	}
	return all
})

// checkCode returns an error if a response to this version of a request must not have the code.
func checkCode(key kmsg.Key, version, code int16) error {
	if code == errcode.None {
		return nil
	}
	if from, allowed := firstVersions()[key][code]; allowed && version >= from {
		return nil
	}
	return fmt.Errorf("version %d of %s got %s, which Kafka does not return for it", version, key.Name(),
		kerr.TypedErrorForCode(code).Message)
}

// checkResponse passes the result of checkCode for each code in a response to report.
func checkResponse(key kmsg.Key, version int16, response conn.Response, report func(error)) {
	if response == nil { // the request was abandoned
		return
	}
	found := false
	visitCodes(reflect.ValueOf(response).Elem(), func(field string, code int16) {
		if found = true; field == "ackCode" {
			report(checkCode(kmsg.ShareAcknowledge, version, code))
		} else {
			report(checkCode(key, version, code))
		}
	})
	if _, decoded := response.(kmsg.Response); !decoded && !found && key != kmsg.Produce {
		report(fmt.Errorf("cannot check the error codes in a response of type %T", response))
	}
}

// visitCodes calls visit for all error codes in a response, or in a part of one. The names in lower case belong to the
// responses with their own codecs.
func visitCodes(v reflect.Value, visit func(field string, code int16)) {
	for i := range v.NumField() {
		switch field, name := v.Field(i), v.Type().Field(i).Name; {
		case field.Kind() == reflect.Int16 && (name == "ErrorCode" || name == "Code" || name == "code" || name == "ackCode"):
			visit(name, int16(field.Int()))
		case name == "Got":
			visitCodes(field, visit)
		case field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct:
			for k := range field.Len() {
				visitCodes(field.Index(k), visit)
			}
		}
	}
}

// TestMain fails if any test has caused a response with a code that is not allowed for its request.
func TestMain(m *testing.M) {
	var mu sync.Mutex
	var violations []string
	report := func(err error) {
		if err != nil {
			mu.Lock()
			defer mu.Unlock()
			violations = append(violations, err.Error())
		}
	}
	conn.ObserveResponse = func(r *conn.Request, response conn.Response) { checkResponse(r.Key, r.Version, response, report) }
	status := m.Run()
	mu.Lock()
	slices.Sort(violations)
	for _, text := range slices.Compact(violations) {
		fmt.Println("FAIL:", text)
		status = 1
	}
	os.Exit(status)
}

func TestEveryServedRequestHasAListOfCodes(t *testing.T) {
	for i, served := range newAPIs() {
		key := kmsg.Key(i)
		if _, listed := firstVersions()[key]; listed != (served != nil) {
			t.Errorf("%s: served is %t, but listed in allowedCodes is %t", key.Name(), served != nil, listed)
		}
	}
}
