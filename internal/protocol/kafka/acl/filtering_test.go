package acl

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// filterCase is a request of which only a part may be authorized.
type filterCase struct {
	key         kmsg.Key
	versions    versions
	permissions string // separated by commas
	request     string // for decode
	passed      string // the outline of what the handler gets
	response    string // of the handler, for decode
	want        string // the outline of what the client gets
}

func (row filterCase) run(t *testing.T, a *Asker, permissions []string) {
	t.Helper()
	for _, v := range row.versions.of(row.key) {
		q := newRequest(t, row.key, v, row.request)
		r := decode(t, q.ResponseKind(), row.response)
		refused, then := screen(a, q)
		if refused != nil {
			r = refused
		} else if then != nil {
			then(r)
		}
		if passed, got := outline(q), outline(r); refused != nil || passed != row.passed || got != row.want {
			t.Errorf("%s v%d {%s} with %q:\nthe handler got %s\n           want %s\n the client got %s\n           want %s",
				row.key.Name(), v, row.request, permissions, passed, row.passed, got, row.want)
		}
	}
}

const (
	openTopic    = "Topics:[{Topic:open}]"
	bothTopics   = "Topics:[{Topic:secret},{Topic:open}]"
	withNumbers  = "Topics:[{Topic:secret,Partitions:[1,2]},{Topic:open}]"
	withObjects  = "Topics:[{Topic:secret,Partitions:[{Partition:1},{Partition:2}]},{Topic:open}]"
	bothGroups   = "Groups:[{Group:secret},{Group:open}]"
	topicConfigs = "Resources:[{ResourceType:TOPIC,ResourceName:secret},{ResourceType:TOPIC,ResourceName:open}]"
	groupConfigs = "Resources:[{ResourceType:GROUP_CONFIG,ResourceName:secret},{ResourceType:GROUP_CONFIG,ResourceName:open}]"
	openConfigs  = "Resources:[{ResourceName:open}]"

	noOffset    = topicError + " Offset=-1 LeaderEpoch=-1"
	hiddenTopic = topicError + " (The group has described topic(s) that the client is not authorized to describe.)"
)

// eachPartition returns the outline of a response that has the same result for both partitions of the topic secret.
func eachPartition(result string) string {
	return "[open, secret [1 " + result + ", 2 " + result + "]]"
}

// perResourceCases are requests for the resources open and secret. The user has each permission only for open.
var perResourceCases = []filterCase{
	{kmsg.Metadata, everyVersion, "describe topic", bothTopics, "[open]", openTopic, "[open, secret error=29]"},
	{kmsg.Metadata, since(10), "describe topic", "Topics:[{TopicID:[2]},{TopicID:[1]},{TopicID:[3]}]", "[id1, id3]", openTopic, "[open, id2 error=29]"},
	{kmsg.Metadata, everyVersion, "describe topic", "", "", bothTopics, "[open]"},
	{kmsg.Metadata, upTo(0), "describe topic", "Topics:[]", "", bothTopics, "[open]"},
	{kmsg.Metadata, since(1), "describe topic", "Topics:[]", "", bothTopics, ""},
	{kmsg.Metadata, everyVersion, "describe topic", "Topics:[{Topic:secret}]", "", bothTopics, "[secret error=29]"},
	{kmsg.CreateTopics, everyVersion, "create topic", bothTopics, "[open]", "Topics:[{Topic:open,ErrorCode:36}]",
		"[open error=36, secret error=29 (Authorization failed.) NumPartitions=-1 ReplicationFactor=-1]"},
	{kmsg.DeleteTopics, upTo(5), "delete topic", "TopicNames:[secret,open]", "[open]", openTopic, "[open, secret " + topicFailure + "]"},
	{kmsg.DeleteTopics, since(6), "delete topic", bothTopics, "[open]", openTopic, "[open, secret " + topicFailure + "]"},
	{kmsg.CreatePartitions, everyVersion, "alter topic", bothTopics, "[open]", openTopic, "[open, secret error=29]"},
	{kmsg.ListOffsets, everyVersion, "describe topic", withObjects, "[open]", openTopic, eachPartition("error=29 Timestamp=-1 Offset=-1 LeaderEpoch=-1")},
	{kmsg.OffsetForLeaderEpoch, everyVersion, "describe topic", withObjects, "[open]", openTopic, eachPartition("error=29 LeaderEpoch=-1 EndOffset=-1")},
	{kmsg.DeleteRecords, everyVersion, "delete topic", withObjects, "[open]", openTopic, eachPartition("error=29 LowWatermark=-1")},
	{kmsg.DescribeProducers, everyVersion, "read topic", withNumbers, "[open]", openTopic, eachPartition(topicFailure)},

	{kmsg.OffsetCommit, everyVersion, "read group, read topic", "Group:open," + withObjects, "open [open]", openTopic, eachPartition(topicError)},
	{kmsg.OffsetCommit, everyVersion, "read group, read topic", "Group:secret,Topics:[{Topic:open,Partitions:[{Partition:1}]}]", "secret", "",
		"[open [1 error=30]]"},
	{kmsg.OffsetDelete, everyVersion, "delete group, read topic", "Group:open," + withObjects, "open [open]", openTopic, eachPartition(topicError)},
	{kmsg.OffsetFetch, upTo(7), "describe group, describe topic", "Group:open," + withNumbers, "open [open]", openTopic, eachPartition(noOffset)},
	{kmsg.OffsetFetch, upTo(7), "describe group, describe topic", "Group:open", "open", bothTopics, "[open]"},
	{kmsg.OffsetFetch, since(8), "describe group, describe topic", "Groups:[{Group:secret},{Group:open," + withNumbers + "}]", "[open [open]]",
		"Groups:[{Group:open," + openTopic + "}]", "[open " + eachPartition(noOffset) + ", secret error=30]"},
	{kmsg.OffsetFetch, since(8), "describe group, describe topic", "Groups:[{Group:open}]", "[open]",
		"Groups:[{Group:open," + bothTopics + "}]", "[open [open]]"},
	{kmsg.FindCoordinator, since(4), "describe group", "CoordinatorKeys:[secret,open]", "[open]", "Coordinators:[{Key:open}]",
		"[open, secret error=30 NodeID=-1 Port=-1 (Group authorization failed.)]"},
	{kmsg.FindCoordinator, since(4), "describe transactional-id", "CoordinatorType:1,CoordinatorKeys:[secret,open]", "CoordinatorType=1 [open]",
		"Coordinators:[{Key:open}]", "[open, secret error=53 NodeID=-1 Port=-1 (Transactional Id authorization failed.)]"},
	{kmsg.ListGroups, everyVersion, "describe group", "", "", bothGroups, "[open]"},
	{kmsg.DeleteGroups, everyVersion, "delete group", "Groups:[secret,open]", "[open]", "Groups:[{Group:open}]", "[open, secret error=30]"},
	{kmsg.DescribeGroups, everyVersion, "describe group", "Groups:[secret,open]", "[open]", "Groups:[{Group:open}]", "[open, secret error=30]"},
	{kmsg.ConsumerGroupDescribe, everyVersion, "describe group, describe topic", "Groups:[secret,open]", "[open]",
		"Groups:[{Group:open,Members:[{MemberID:m,Assignment:{TopicPartitions:[{Topic:open}]}}]}]", "[open [m [open]], secret error=30]"},
	{kmsg.ConsumerGroupDescribe, everyVersion, "describe group, describe topic", "Groups:[open]", "[open]",
		"Groups:[{Group:open,Members:[{},{Assignment:{TopicPartitions:[{Topic:secret}]}}]}]", "[open " + hiddenTopic + "]"},
	{kmsg.ConsumerGroupDescribe, everyVersion, "describe group, describe topic", "Groups:[open]", "[open]",
		"Groups:[{Group:open,Members:[{},{TargetAssignment:{TopicPartitions:[{Topic:secret}]}}]}]", "[open " + hiddenTopic + "]"},

	{kmsg.ShareGroupDescribe, everyVersion, "describe group, describe topic", "GroupIDs:[secret,open]", "[open]",
		"Groups:[{GroupID:open,Members:[{MemberID:m,Assignment:{TopicPartitions:[{Topic:open}]}}]}]", "[open [m [open]], secret error=30]"},
	{kmsg.ShareGroupDescribe, everyVersion, "describe group, describe topic", "GroupIDs:[open]", "[open]",
		"Groups:[{GroupID:open,Members:[{},{Assignment:{TopicPartitions:[{Topic:secret}]}}]}]", "[open " + hiddenTopic + "]"},
	{kmsg.DescribeShareGroupOffsets, everyVersion, "describe group, describe topic", "Groups:[{GroupID:secret},{GroupID:open," + withNumbers + "}]",
		"[open [open]]", "Groups:[{GroupID:open," + openTopic + "}]",
		"[open " + eachPartition("error=29 StartOffset=-1 Lag=-1 (Topic authorization failed.)") + ", secret error=30]"},
	{kmsg.DescribeShareGroupOffsets, everyVersion, "describe group, describe topic", "Groups:[{GroupID:open}]", "[open]",
		"Groups:[{GroupID:open," + bothTopics + "}]", "[open [open]]"},
	{kmsg.AlterShareGroupOffsets, everyVersion, "read group, read topic", "GroupID:open," + withObjects, "open [open]", openTopic, eachPartition(topicFailure)},
	{kmsg.DeleteShareGroupOffsets, everyVersion, "delete group, read topic", "GroupID:open," + bothTopics, "open [open]", openTopic,
		"[open, secret " + topicFailure + "]"},

	{kmsg.TxnOffsetCommit, everyVersion, "write transactional-id, read group, read topic", "TransactionalID:open,Group:open," + withObjects,
		"open open [open]", openTopic, eachPartition(topicError)},
	{kmsg.DescribeTransactions, everyVersion, "describe transactional-id, describe topic", "TransactionalIDs:[secret,open]", "[open]",
		"TransactionStates:[{TransactionalID:open," + bothTopics + "}]", "[open [open], secret error=53]"},
	{kmsg.ListTransactions, everyVersion, "describe transactional-id", "", "", "TransactionStates:[{TransactionalID:secret},{TransactionalID:open}]", "[open]"},

	{kmsg.DescribeConfigs, everyVersion, "describe-configs topic", topicConfigs, "[open ResourceType=TOPIC]", openConfigs,
		"[open, secret " + topicFailure + " ResourceType=TOPIC]"},
	{kmsg.DescribeConfigs, everyVersion, "describe-configs group", groupConfigs, "[open ResourceType=GROUP_CONFIG]", openConfigs,
		"[open, secret " + groupFailure + " ResourceType=GROUP_CONFIG]"},
	{kmsg.AlterConfigs, everyVersion, "alter-configs topic", topicConfigs, "[open ResourceType=TOPIC]", openConfigs,
		"[open, secret " + topicFailure + " ResourceType=TOPIC]"},
	{kmsg.IncrementalAlterConfigs, everyVersion, "alter-configs topic", topicConfigs, "[open ResourceType=TOPIC]", openConfigs,
		"[open, secret " + topicFailure + " ResourceType=TOPIC]"},
}

// Each case runs with the fewest permissions, and with the most, so that neither another operation nor another
// resource type can be checked by mistake.
func TestUnauthorizedResourcesAreRemovedAndReported(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	for _, row := range perResourceCases {
		var fewest []string
		most := []string{"all topic *", "all group *", "all transactional-id *"}
		for p := range strings.SplitSeq(row.permissions, ", ") {
			fewest, most = append(fewest, p+" open"), append(most, "not "+p+" secret")
		}
		row.run(t, askerWith(c, fewest...), fewest)
		row.run(t, askerWith(c, most...), most)
	}
}

const (
	newTopic     = "Topics:[{Topic:new}]"
	autoCreation = "AllowAutoTopicCreation:true," + newTopic
	createdTopic = "Topics:[{Topic:new,NumPartitions:3,ReplicationFactor:2,Configs:[{Name:key}]}]"
	brokerConfig = "Resources:[{ResourceType:BROKER,ResourceName:one}]"

	everyTopicOperation   = "may=READ|WRITE|CREATE|DELETE|ALTER|DESCRIBE|DESCRIBE_CONFIGS|ALTER_CONFIGS"
	everyGroupOperation   = "may=READ|DELETE|DESCRIBE|DESCRIBE_CONFIGS|ALTER_CONFIGS"
	everyClusterOperation = "may=CREATE|ALTER|DESCRIBE|CLUSTER_ACTION|DESCRIBE_CONFIGS|ALTER_CONFIGS|IDEMPOTENT_WRITE"
)

// specialCases are requests whose result depends on several permissions. The user has exactly those that are listed.
var specialCases = []filterCase{
	// Automatic creation needs a permission. Versions before 4 always request it.
	{kmsg.Metadata, upTo(3), "describe topic *", newTopic, "", "", "[new error=29]"},
	{kmsg.Metadata, since(4), "describe topic *", newTopic, "[new]", newTopic, "[new]"},
	{kmsg.Metadata, since(4), "describe topic *", autoCreation, "AllowAutoTopicCreation=true", "", "[new error=29]"},
	{kmsg.Metadata, since(4), "describe topic *, create topic new", autoCreation, "AllowAutoTopicCreation=true [new]", newTopic, "[new]"},
	{kmsg.Metadata, since(4), "describe topic *, create cluster", autoCreation, "AllowAutoTopicCreation=true [new]", newTopic, "[new]"},
	{kmsg.Metadata, since(4), "create cluster", autoCreation, "AllowAutoTopicCreation=true", "", "[new error=29]"},

	// The permission to create a topic does not reveal its settings.
	{kmsg.CreateTopics, everyVersion, "create cluster", newTopic, "[new]", createdTopic, "[new ConfigErrorCode=29 NumPartitions=-1 ReplicationFactor=-1]"},
	{kmsg.CreateTopics, everyVersion, "create topic new, describe-configs topic new", newTopic, "[new]", createdTopic,
		"[new NumPartitions=3 ReplicationFactor=2 [key]]"},

	// Only a user who may describe a topic learns its name, or that it does not exist.
	{kmsg.DeleteTopics, since(6), "delete cluster", bothTopics, "[secret, open]", bothTopics, "[secret, open]"},
	{kmsg.DeleteTopics, since(6), "describe topic open", "Topics:[{TopicID:[1]},{TopicID:[2]},{TopicID:[3]}]", "[id3]", "",
		"[open id1 " + topicFailure + ", id2 " + topicFailure + "]"},
	{kmsg.DeleteTopics, since(6), "delete topic open", "Topics:[{TopicID:[1]}]", "[id1]", openTopic, "[open]"},
	{kmsg.DeleteTopics, since(6), "describe topic new", "Topics:[{Topic:new},{Topic:other}]", "[new]", "", "[other " + topicFailure + "]"},

	{kmsg.DescribeTopicPartitions, everyVersion, "describe topic open", bothTopics, "[open]", openTopic, "[open may=DESCRIBE, secret error=29]"},
	{kmsg.DescribeTopicPartitions, everyVersion, "read topic open", "", "", bothTopics + ",NextCursor:{Topic:open,Partition:1}",
		"[open may=READ|DESCRIBE] open 1"},
	{kmsg.DescribeTopicPartitions, everyVersion, "describe topic open", "Topics:[{Topic:secret}]", "", bothTopics + ",NextCursor:{Topic:open}",
		"[secret error=29]"},
	{kmsg.DescribeTopicPartitions, everyVersion, "all topic *", newTopic, "[new]", "Topics:[{Topic:new,ErrorCode:3},{TopicID:[3]}]", "[new error=3, id3]"},

	{kmsg.ListGroups, everyVersion, "describe cluster", "", "", bothGroups, "[secret, open]"},
	{kmsg.DescribeConfigs, everyVersion, "describe-configs cluster", brokerConfig, "[one ResourceType=BROKER]", "", ""},
	{kmsg.AlterConfigs, everyVersion, "alter-configs cluster", brokerConfig, "[one ResourceType=BROKER]", "", ""},
	{kmsg.IncrementalAlterConfigs, everyVersion, "all any *, not alter-configs cluster", brokerConfig, "", "", "[one " + clusterFailure + " ResourceType=BROKER]"},

	// Authorized operations are reported on request, and only for resources without an error.
	{kmsg.Metadata, since(8), "all topic open, write topic *", "IncludeTopicAuthorizedOperations:true", "IncludeTopicAuthorizedOperations=true",
		"Topics:[{Topic:open},{Topic:secret},{Topic:new,ErrorCode:3},{TopicID:[3]}]", "[open " + everyTopicOperation + ", secret may=WRITE|DESCRIBE, new error=3, id3]"},
	{kmsg.Metadata, versions{8, 10}, "all cluster", "IncludeClusterAuthorizedOperations:true", "IncludeClusterAuthorizedOperations=true", "", everyClusterOperation},
	{kmsg.Metadata, everyVersion, "all any *", "", "", openTopic, "[open]"},
	{kmsg.DescribeCluster, everyVersion, "alter cluster", "IncludeClusterAuthorizedOperations:true", "IncludeClusterAuthorizedOperations=true", "", "may=ALTER|DESCRIBE"},
	{kmsg.DescribeCluster, everyVersion, "create cluster", "IncludeClusterAuthorizedOperations:true", "IncludeClusterAuthorizedOperations=true", "", ""},
	{kmsg.DescribeCluster, everyVersion, "all cluster", "", "", "", ""},
	{kmsg.DescribeGroups, since(3), "all group *", "IncludeAuthorizedOperations:true", "IncludeAuthorizedOperations=true",
		"Groups:[{Group:g},{Group:h,ErrorCode:69}]", "[g " + everyGroupOperation + ", h error=69]"},
	{kmsg.ConsumerGroupDescribe, everyVersion, "read group *", "IncludeAuthorizedOperations:true", "IncludeAuthorizedOperations=true",
		"Groups:[{Group:g},{Group:h,ErrorCode:69}]", "[g may=READ|DESCRIBE, h error=69]"},
	{kmsg.ShareGroupDescribe, everyVersion, "delete group *", "IncludeAuthorizedOperations:true", "IncludeAuthorizedOperations=true",
		"Groups:[{GroupID:g},{GroupID:h,ErrorCode:69}]", "[g may=DELETE|DESCRIBE, h error=69]"},
}

func TestResponseRevealsOnlyWhatThePermissionsAllow(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	for _, row := range specialCases {
		permissions := strings.Split(row.permissions, ", ")
		row.run(t, askerWith(c, permissions...), permissions)
	}

	permissions := []string{"describe topic *"}
	a := askerWith(c, permissions...)
	a.Creates = false
	filterCase{key: kmsg.Metadata, versions: upTo(3), request: newTopic, passed: "[new]"}.run(t, a, permissions)
}

func TestOnlyAdministratorsChangeTheCredentialsOfAdministrators(t *testing.T) {
	c := authtest.NewCluster(t, auth.Options{})
	row := filterCase{key: kmsg.AlterUserSCRAMCredentials, versions: everyVersion, response: "Results:[{User:bob}]",
		request: "Deletions:[{Name:root},{Name:bob}],Upsertions:[{Name:ops},{Name:eve}]"}
	for _, tags := range [][]string{nil, {auth.AdministratorTag}} {
		a := askerWith(c, "alter cluster")
		c.AddUser("ann", tags...)
		c.AddUser("root", auth.AdministratorTag)
		c.AddUser("ops", auth.AdministratorTag)
		a.Rules = c.Gate.Snapshot()
		row.passed, row.want = "[bob] [eve]", "[bob, root "+clusterFailure+", ops "+clusterFailure+"]"
		if slices.Contains(tags, auth.AdministratorTag) {
			row.passed, row.want = "[root, bob] [ops, eve]", "[bob]"
		}
		row.run(t, a, tags)
	}
}
