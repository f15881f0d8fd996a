package kafka

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/audit"
)

// auditedChange is what a request asks for one object.
type auditedChange struct {
	audit.Record
	resultKey string // see findResults
}

// changeLister returns the changes that a request asks for.
type changeLister func(*Front, kmsg.Request) []auditedChange

// changingRequests are the administrative requests that the audit log records.
var changingRequests = map[kmsg.Key]changeLister{
	kmsg.CreateTopics:              lister(topicCreations),
	kmsg.DeleteTopics:              lister(topicDeletions),
	kmsg.CreatePartitions:          lister(partitionCreations),
	kmsg.DeleteRecords:             lister(recordDeletions),
	kmsg.AlterConfigs:              lister(configReplacements),
	kmsg.IncrementalAlterConfigs:   lister(configChanges),
	kmsg.CreateACLs:                lister(aclCreations),
	kmsg.DeleteACLs:                lister(aclDeletions),
	kmsg.AlterUserSCRAMCredentials: lister(credentialChanges),
	kmsg.AlterClientQuotas:         lister(quotaChanges),
	kmsg.DeleteGroups:              lister(groupDeletions),
	kmsg.OffsetDelete:              lister(offsetDeletions),
	kmsg.AlterShareGroupOffsets:    lister(shareOffsetResets),
	kmsg.DeleteShareGroupOffsets:   lister(shareOffsetDeletions),
	kmsg.AlterPartitionAssignments: lister(requestedReassignments),
	kmsg.AlterReplicaLogDirs:       lister(logDirChanges),
	kmsg.ElectLeaders:              lister(requestedElections),
	kmsg.UpdateFeatures:            lister(featureChanges),
	kmsg.WriteTxnMarkers:           lister(transactionEndings),
}

func lister[R kmsg.Request](list func(*Front, R) []auditedChange) changeLister {
	return func(f *Front, q kmsg.Request) []auditedChange { return list(f, q.(R)) }
}

// newChange returns a change whose details are given as keys and values. It omits empty values.
func newChange(operation, name, resultKey string, details ...string) auditedChange {
	r := audit.Change(operation, name, details...)
	if r.Object.Kind == "topic" || r.Object.Kind == "group" { // RocketMQ can have one with the same name
		r.Details["protocol"] = Name
	}
	return auditedChange{r, resultKey}
}

// changesOf returns a change for each item, or none for a request that only validates them.
func changesOf[T any](items []T, validateOnly bool, describe func(i int, item T) auditedChange) (all []auditedChange) {
	for i := 0; i < len(items) && !validateOnly; i++ {
		change := describe(i, items[i])
		if i == audit.MaxObjectsPerRequest {
			return append(all, auditedChange{audit.Omitted(change.Record, len(items)-i), anyObject})
		}
		all = append(all, change)
	}
	return all
}

// maxListedItems is more than fit into the details of a record.
const maxListedItems = 256

func textsOf[T any](items []T, format func(T) string) (texts []string) {
	for _, item := range items[:min(len(items), maxListedItems)] {
		texts = append(texts, format(item))
	}
	return texts
}

func listOf[T any](items []T, format func(T) string) string {
	return strings.Join(textsOf(items, format), ", ")
}

func settingList[T any](items []T, format func(T) string) string {
	return audit.List(textsOf(items, format))
}

// principalName returns the user's name, as the records of all interfaces have it.
func principalName(principal string) string { return strings.TrimPrefix(principal, "User:") }

func partitionList(partitions []int32) string {
	return listOf(partitions, func(p int32) string { return fmt.Sprint(p) })
}

func textOr(s *string, otherwise string) string {
	if s == nil {
		return otherwise
	}
	return *s
}

func topicCreations(_ *Front, q *kmsg.CreateTopicsRequest) []auditedChange {
	return changesOf(q.Topics, q.ValidateOnly, func(_ int, t kmsg.CreateTopicsRequestTopic) auditedChange {
		return newChange("topic.create", t.Topic, byName(t.Topic), "partitions", fmt.Sprint(t.NumPartitions),
			"replication_factor", fmt.Sprint(t.ReplicationFactor),
			"settings", settingList(t.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) string {
				return audit.Setting(c.Name, textOr(c.Value, ""))
			}))
	})
}

func topicDeletions(f *Front, q *kmsg.DeleteTopicsRequest) []auditedChange {
	named := func(_ int, name string) auditedChange { return newChange("topic.delete", name, byName(name)) }
	return append(changesOf(q.TopicNames, false, named),
		changesOf(q.Topics, false, func(i int, t kmsg.DeleteTopicsRequestTopic) auditedChange {
			if t.Topic != nil {
				return named(i, *t.Topic)
			}
			name := ""
			if found := f.topics.getID(t.TopicID); found != nil {
				name = found.name
			}
			return newChange("topic.delete", name, byTopicID(t.TopicID), "topic_id", base64.RawURLEncoding.EncodeToString(t.TopicID[:]))
		})...)
}

func partitionCreations(_ *Front, q *kmsg.CreatePartitionsRequest) []auditedChange {
	return changesOf(q.Topics, q.ValidateOnly, func(_ int, t kmsg.CreatePartitionsRequestTopic) auditedChange {
		return newChange("topic.alter", t.Topic, byName(t.Topic), "partitions", fmt.Sprint(t.Count))
	})
}

func recordDeletions(_ *Front, q *kmsg.DeleteRecordsRequest) []auditedChange {
	return changesOf(q.Topics, false, func(_ int, t kmsg.DeleteRecordsRequestTopic) auditedChange {
		return newChange("topic.delete-records", t.Topic, byName(t.Topic),
			"offsets", listOf(t.Partitions, func(p kmsg.DeleteRecordsRequestTopicPartition) string {
				return fmt.Sprint(p.Partition, "=", p.Offset)
			}))
	})
}

var configKinds = map[kmsg.ConfigResourceType]string{kmsg.ConfigResourceTypeTopic: "topic", kmsg.ConfigResourceTypeBroker: "broker",
	kmsg.ConfigResourceTypeBrokerLogger: "broker", kmsg.ConfigResourceTypeGroupConfig: "group"}

func configChange(t kmsg.ConfigResourceType, name string, details ...string) auditedChange {
	return newChange(cmp.Or(configKinds[t], "config")+".alter", name, byResource(t, name), details...)
}

func configReplacements(_ *Front, q *kmsg.AlterConfigsRequest) []auditedChange {
	return changesOf(q.Resources, q.ValidateOnly, func(_ int, r kmsg.AlterConfigsRequestResource) auditedChange {
		return configChange(r.ResourceType, r.ResourceName, "replace", "true",
			"settings", settingList(r.Configs, func(c kmsg.AlterConfigsRequestResourceConfig) string {
				return audit.Setting(c.Name, textOr(c.Value, ""))
			}))
	})
}

func configChanges(_ *Front, q *kmsg.IncrementalAlterConfigsRequest) []auditedChange {
	return changesOf(q.Resources, q.ValidateOnly, func(_ int, r kmsg.IncrementalAlterConfigsRequestResource) auditedChange {
		return configChange(r.ResourceType, r.ResourceName,
			"settings", settingList(r.Configs, func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) string {
				switch c.Op {
				case kmsg.IncrementalAlterConfigOpSet:
					return audit.Setting(c.Name, textOr(c.Value, ""))
				case kmsg.IncrementalAlterConfigOpDelete:
					return audit.Settings(map[string]*string{c.Name: nil})
				}
				return strings.ToLower(c.Op.String()) + " " + audit.Setting(c.Name, textOr(c.Value, ""))
			}))
	})
}

func aclCreations(_ *Front, q *kmsg.CreateACLsRequest) []auditedChange {
	return changesOf(q.Creations, false, func(i int, a kmsg.CreateACLsRequestCreation) auditedChange {
		return newChange("acl.create", principalName(a.Principal), byPosition(i), "resource_type", a.ResourceType.String(),
			"resource", a.ResourceName, "pattern_type", a.ResourcePatternType.String(), "host", a.Host,
			"operation", a.Operation.String(), "permission", a.PermissionType.String())
	})
}

func aclDeletions(_ *Front, q *kmsg.DeleteACLsRequest) []auditedChange {
	return changesOf(q.Filters, false, func(i int, a kmsg.DeleteACLsRequestFilter) auditedChange {
		return newChange("acl.delete", principalName(textOr(a.Principal, "ANY")), byPosition(i), "resource_type", a.ResourceType.String(),
			"resource", textOr(a.ResourceName, "ANY"), "pattern_type", a.ResourcePatternType.String(), "host", textOr(a.Host, "ANY"),
			"operation", a.Operation.String(), "permission", a.PermissionType.String())
	})
}

func credentialChanges(_ *Front, q *kmsg.AlterUserSCRAMCredentialsRequest) []auditedChange {
	mechanisms := map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}
	return append(changesOf(q.Deletions, false, func(_ int, d kmsg.AlterUserSCRAMCredentialsRequestDeletion) auditedChange {
		return newChange("user.delete-credential", d.Name, byName(d.Name), "mechanism", mechanisms[d.Mechanism])
	}), changesOf(q.Upsertions, false, func(_ int, u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) auditedChange {
		return newChange("user.set", u.Name, byName(u.Name), "mechanism", mechanisms[u.Mechanism])
	})...)
}

func quotaChanges(_ *Front, q *kmsg.AlterClientQuotasRequest) []auditedChange {
	return changesOf(q.Entries, q.ValidateOnly, func(i int, e kmsg.AlterClientQuotasRequestEntry) auditedChange {
		entity := listOf(e.Entity, func(x kmsg.AlterClientQuotasRequestEntryEntity) string {
			return x.Type + "=" + textOr(x.Name, "<default>")
		})
		return newChange("quota.alter", entity, byPosition(i), "settings", listOf(e.Ops, func(o kmsg.AlterClientQuotasRequestEntryOp) string {
			if o.Remove {
				return "delete " + o.Key
			}
			return fmt.Sprint(o.Key, "=", o.Value)
		}))
	})
}

func groupDeletions(_ *Front, q *kmsg.DeleteGroupsRequest) []auditedChange {
	return changesOf(q.Groups, false, func(_ int, group string) auditedChange {
		return newChange("group.delete", group, byName(group))
	})
}

func offsetDeletions(_ *Front, q *kmsg.OffsetDeleteRequest) []auditedChange {
	return changesOf(q.Topics, false, func(_ int, t kmsg.OffsetDeleteRequestTopic) auditedChange {
		return newChange("group.delete-offsets", q.Group, byName(t.Topic), "topic", t.Topic,
			"partitions", listOf(t.Partitions, func(p kmsg.OffsetDeleteRequestTopicPartition) string { return fmt.Sprint(p.Partition) }))
	})
}

func shareOffsetResets(_ *Front, q *kmsg.AlterShareGroupOffsetsRequest) []auditedChange {
	return changesOf(q.Topics, false, func(_ int, t kmsg.AlterShareGroupOffsetsRequestTopic) auditedChange {
		return newChange("group.reset-offsets", q.GroupID, byName(t.Topic), "topic", t.Topic,
			"offsets", listOf(t.Partitions, func(p kmsg.AlterShareGroupOffsetsRequestTopicPartition) string {
				return fmt.Sprint(p.Partition, "=", p.StartOffset)
			}))
	})
}

func shareOffsetDeletions(_ *Front, q *kmsg.DeleteShareGroupOffsetsRequest) []auditedChange {
	return changesOf(q.Topics, false, func(_ int, t kmsg.DeleteShareGroupOffsetsRequestTopic) auditedChange {
		return newChange("group.delete-offsets", q.GroupID, byName(t.Topic), "topic", t.Topic)
	})
}

func requestedReassignments(_ *Front, q *kmsg.AlterPartitionAssignmentsRequest) []auditedChange {
	return changesOf(q.Topics, false, func(_ int, t kmsg.AlterPartitionAssignmentsRequestTopic) auditedChange {
		return newChange("topic.reassign", t.Topic, byName(t.Topic),
			"replicas", listOf(t.Partitions, func(p kmsg.AlterPartitionAssignmentsRequestTopicPartition) string {
				if p.Replicas == nil {
					return fmt.Sprint(p.Partition, "=cancel")
				}
				return fmt.Sprint(p.Partition, "=[", partitionList(p.Replicas), "]")
			}))
	})
}

func logDirChanges(_ *Front, q *kmsg.AlterReplicaLogDirsRequest) []auditedChange {
	var topics []kmsg.AlterReplicaLogDirsRequestDirTopic
	for _, d := range q.Dirs {
		topics = append(topics, d.Topics...)
	}
	return changesOf(topics, false, func(_ int, t kmsg.AlterReplicaLogDirsRequestDirTopic) auditedChange {
		return newChange("topic.alter-log-dir", t.Topic, byName(t.Topic), "partitions", partitionList(t.Partitions))
	})
}

func requestedElections(_ *Front, q *kmsg.ElectLeadersRequest) []auditedChange {
	kind := map[int8]string{0: "preferred", 1: "unclean"}[q.ElectionType]
	if q.Topics == nil {
		return []auditedChange{newChange("topic.elect-leaders", "*", anyObject, "type", kind)}
	}
	return changesOf(q.Topics, false, func(_ int, t kmsg.ElectLeadersRequestTopic) auditedChange {
		return newChange("topic.elect-leaders", t.Topic, byName(t.Topic), "type", kind, "partitions", partitionList(t.Partitions))
	})
}

func featureChanges(_ *Front, q *kmsg.UpdateFeaturesRequest) []auditedChange {
	return changesOf(q.FeatureUpdates, q.ValidateOnly, func(_ int, u kmsg.UpdateFeaturesRequestFeatureUpdate) auditedChange {
		return newChange("feature.alter", u.Feature, byName(u.Feature), "level", fmt.Sprint(u.MaxVersionLevel))
	})
}

func transactionEndings(_ *Front, q *kmsg.WriteTxnMarkersRequest) []auditedChange {
	return changesOf(q.Markers, false, func(i int, m kmsg.WriteTxnMarkersRequestMarker) auditedChange {
		operation := "transaction.abort"
		if m.Committed {
			operation = "transaction.commit"
		}
		return newChange(operation, "", byPosition(i), "producer_id", fmt.Sprint(m.ProducerID),
			"topics", listOf(m.Topics, func(t kmsg.WriteTxnMarkersRequestMarkerTopic) string {
				return t.Topic + " [" + partitionList(t.Partitions) + "]"
			}))
	})
}
