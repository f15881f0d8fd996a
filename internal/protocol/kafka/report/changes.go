package report

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/audit"
	"trine/internal/protocol/kafka/env"
)

// Change is what a request asks for one object.
type Change struct {
	audit.Record
	resultKey string // see findResults
}

// Lister returns the changes that a request asks for.
type Lister[R kmsg.Request] func(R) []Change

// newChange returns a change whose details are given as keys and values. It omits empty values.
func newChange(operation, name, resultKey string, details ...string) Change {
	r := audit.Change(operation, name, details...)
	if r.Object.Kind == "topic" || r.Object.Kind == "group" { // RocketMQ can have one with the same name
		r.Details["protocol"] = env.Listener
	}
	return Change{r, resultKey}
}

// changesOf returns a change for each item, or none for a request that only validates them.
func changesOf[T any](items []T, validateOnly bool, describe func(i int, item T) Change) (all []Change) {
	for i := 0; i < len(items) && !validateOnly; i++ {
		change := describe(i, items[i])
		if i == audit.MaxObjectsPerRequest {
			return append(all, Change{audit.Omitted(change.Record, len(items)-i), anyObject})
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

// CreateTopics lists a creation for each topic.
func CreateTopics(q *kmsg.CreateTopicsRequest) []Change {
	return changesOf(q.Topics, q.ValidateOnly, func(_ int, t kmsg.CreateTopicsRequestTopic) Change {
		return newChange("topic.create", t.Topic, byName(t.Topic), "partitions", fmt.Sprint(t.NumPartitions),
			"replication_factor", fmt.Sprint(t.ReplicationFactor),
			"settings", settingList(t.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) string {
				return audit.Setting(c.Name, textOr(c.Value, ""))
			}))
	})
}

// CreatePartitions lists a change for each topic.
func CreatePartitions(q *kmsg.CreatePartitionsRequest) []Change {
	return changesOf(q.Topics, q.ValidateOnly, func(_ int, t kmsg.CreatePartitionsRequestTopic) Change {
		return newChange("topic.alter", t.Topic, byName(t.Topic), "partitions", fmt.Sprint(t.Count))
	})
}

// DeleteRecords lists a deletion for each topic.
func DeleteRecords(q *kmsg.DeleteRecordsRequest) []Change {
	return changesOf(q.Topics, false, func(_ int, t kmsg.DeleteRecordsRequestTopic) Change {
		return newChange("topic.delete-records", t.Topic, byName(t.Topic),
			"offsets", listOf(t.Partitions, func(p kmsg.DeleteRecordsRequestTopicPartition) string {
				return fmt.Sprint(p.Partition, "=", p.Offset)
			}))
	})
}

var configKinds = map[kmsg.ConfigResourceType]string{kmsg.ConfigResourceTypeTopic: "topic", kmsg.ConfigResourceTypeBroker: "broker",
	kmsg.ConfigResourceTypeBrokerLogger: "broker", kmsg.ConfigResourceTypeGroupConfig: "group"}

func configChange(t kmsg.ConfigResourceType, name string, details ...string) Change {
	return newChange(cmp.Or(configKinds[t], "config")+".alter", name, byResource(t, name), details...)
}

// AlterConfigs lists a replacement of the settings of each resource.
func AlterConfigs(q *kmsg.AlterConfigsRequest) []Change {
	return changesOf(q.Resources, q.ValidateOnly, func(_ int, r kmsg.AlterConfigsRequestResource) Change {
		return configChange(r.ResourceType, r.ResourceName, "replace", "true",
			"settings", settingList(r.Configs, func(c kmsg.AlterConfigsRequestResourceConfig) string {
				return audit.Setting(c.Name, textOr(c.Value, ""))
			}))
	})
}

// IncrementalAlterConfigs lists a change of the settings of each resource.
func IncrementalAlterConfigs(q *kmsg.IncrementalAlterConfigsRequest) []Change {
	return changesOf(q.Resources, q.ValidateOnly, func(_ int, r kmsg.IncrementalAlterConfigsRequestResource) Change {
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

// CreateACLs lists a creation for each binding.
func CreateACLs(q *kmsg.CreateACLsRequest) []Change {
	return changesOf(q.Creations, false, func(i int, a kmsg.CreateACLsRequestCreation) Change {
		return newChange("acl.create", principalName(a.Principal), byPosition(i), "resource_type", a.ResourceType.String(),
			"resource", a.ResourceName, "pattern_type", a.ResourcePatternType.String(), "host", a.Host,
			"operation", a.Operation.String(), "permission", a.PermissionType.String())
	})
}

// DeleteACLs lists a deletion for each filter.
func DeleteACLs(q *kmsg.DeleteACLsRequest) []Change {
	return changesOf(q.Filters, false, func(i int, a kmsg.DeleteACLsRequestFilter) Change {
		return newChange("acl.delete", principalName(textOr(a.Principal, "ANY")), byPosition(i), "resource_type", a.ResourceType.String(),
			"resource", textOr(a.ResourceName, "ANY"), "pattern_type", a.ResourcePatternType.String(), "host", textOr(a.Host, "ANY"),
			"operation", a.Operation.String(), "permission", a.PermissionType.String())
	})
}

// AlterUserSCRAMCredentials lists a change for each credential, without its secret.
func AlterUserSCRAMCredentials(q *kmsg.AlterUserSCRAMCredentialsRequest) []Change {
	mechanisms := map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}
	return append(changesOf(q.Deletions, false, func(_ int, d kmsg.AlterUserSCRAMCredentialsRequestDeletion) Change {
		return newChange("user.delete-credential", d.Name, byName(d.Name), "mechanism", mechanisms[d.Mechanism])
	}), changesOf(q.Upsertions, false, func(_ int, u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) Change {
		return newChange("user.set", u.Name, byName(u.Name), "mechanism", mechanisms[u.Mechanism])
	})...)
}

// AlterClientQuotas lists a change for each entity.
func AlterClientQuotas(q *kmsg.AlterClientQuotasRequest) []Change {
	return changesOf(q.Entries, q.ValidateOnly, func(i int, e kmsg.AlterClientQuotasRequestEntry) Change {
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

// DeleteGroups lists a deletion for each group.
func DeleteGroups(q *kmsg.DeleteGroupsRequest) []Change {
	return changesOf(q.Groups, false, func(_ int, group string) Change {
		return newChange("group.delete", group, byName(group))
	})
}

// OffsetDelete lists a deletion of the group's offsets for each topic.
func OffsetDelete(q *kmsg.OffsetDeleteRequest) []Change {
	return changesOf(q.Topics, false, func(_ int, t kmsg.OffsetDeleteRequestTopic) Change {
		return newChange("group.delete-offsets", q.Group, byName(t.Topic), "topic", t.Topic,
			"partitions", listOf(t.Partitions, func(p kmsg.OffsetDeleteRequestTopicPartition) string { return fmt.Sprint(p.Partition) }))
	})
}

// AlterShareGroupOffsets lists a reset of the group's offsets for each topic.
func AlterShareGroupOffsets(q *kmsg.AlterShareGroupOffsetsRequest) []Change {
	return changesOf(q.Topics, false, func(_ int, t kmsg.AlterShareGroupOffsetsRequestTopic) Change {
		return newChange("group.reset-offsets", q.GroupID, byName(t.Topic), "topic", t.Topic,
			"offsets", listOf(t.Partitions, func(p kmsg.AlterShareGroupOffsetsRequestTopicPartition) string {
				return fmt.Sprint(p.Partition, "=", p.StartOffset)
			}))
	})
}

// DeleteShareGroupOffsets lists a deletion of the group's offsets for each topic.
func DeleteShareGroupOffsets(q *kmsg.DeleteShareGroupOffsetsRequest) []Change {
	return changesOf(q.Topics, false, func(_ int, t kmsg.DeleteShareGroupOffsetsRequestTopic) Change {
		return newChange("group.delete-offsets", q.GroupID, byName(t.Topic), "topic", t.Topic)
	})
}

// AlterPartitionAssignments lists a reassignment for each topic.
func AlterPartitionAssignments(q *kmsg.AlterPartitionAssignmentsRequest) []Change {
	return changesOf(q.Topics, false, func(_ int, t kmsg.AlterPartitionAssignmentsRequestTopic) Change {
		return newChange("topic.reassign", t.Topic, byName(t.Topic),
			"replicas", listOf(t.Partitions, func(p kmsg.AlterPartitionAssignmentsRequestTopicPartition) string {
				if p.Replicas == nil {
					return fmt.Sprint(p.Partition, "=cancel")
				}
				return fmt.Sprint(p.Partition, "=[", partitionList(p.Replicas), "]")
			}))
	})
}

// AlterReplicaLogDirs lists a change for each topic.
func AlterReplicaLogDirs(q *kmsg.AlterReplicaLogDirsRequest) []Change {
	var topics []kmsg.AlterReplicaLogDirsRequestDirTopic
	for _, d := range q.Dirs {
		topics = append(topics, d.Topics...)
	}
	return changesOf(topics, false, func(_ int, t kmsg.AlterReplicaLogDirsRequestDirTopic) Change {
		return newChange("topic.alter-log-dir", t.Topic, byName(t.Topic), "partitions", partitionList(t.Partitions))
	})
}

// ElectLeaders lists an election for each topic, or one for all.
func ElectLeaders(q *kmsg.ElectLeadersRequest) []Change {
	kind := map[int8]string{0: "preferred", 1: "unclean"}[q.ElectionType]
	if q.Topics == nil {
		return []Change{newChange("topic.elect-leaders", "*", anyObject, "type", kind)}
	}
	return changesOf(q.Topics, false, func(_ int, t kmsg.ElectLeadersRequestTopic) Change {
		return newChange("topic.elect-leaders", t.Topic, byName(t.Topic), "type", kind, "partitions", partitionList(t.Partitions))
	})
}

// UpdateFeatures lists a change for each feature.
func UpdateFeatures(q *kmsg.UpdateFeaturesRequest) []Change {
	return changesOf(q.FeatureUpdates, q.ValidateOnly, func(_ int, u kmsg.UpdateFeaturesRequestFeatureUpdate) Change {
		return newChange("feature.alter", u.Feature, byName(u.Feature), "level", fmt.Sprint(u.MaxVersionLevel))
	})
}

// WriteTxnMarkers lists a commit or an abort for each marker.
func WriteTxnMarkers(q *kmsg.WriteTxnMarkersRequest) []Change {
	return changesOf(q.Markers, false, func(i int, m kmsg.WriteTxnMarkersRequestMarker) Change {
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

// DeleteTopics returns the Lister of a deletion for each topic. nameOf returns the name for a topic ID, or nil.
func DeleteTopics(nameOf func([16]byte) *string) Lister[*kmsg.DeleteTopicsRequest] {
	named := func(_ int, name string) Change { return newChange("topic.delete", name, byName(name)) }
	return func(q *kmsg.DeleteTopicsRequest) []Change {
		return append(changesOf(q.TopicNames, false, named), changesOf(q.Topics, false, func(i int, t kmsg.DeleteTopicsRequestTopic) Change {
			if t.Topic != nil {
				return named(i, *t.Topic)
			}
			return newChange("topic.delete", textOr(nameOf(t.TopicID), ""), byTopicID(t.TopicID),
				"topic_id", base64.RawURLEncoding.EncodeToString(t.TopicID[:]))
		})...)
	}
}

// AutoCreation returns the record for a topic that a Metadata request creates, without its outcome.
func AutoCreation(topic string) audit.Record {
	return newChange("topic.create", topic, "", "automatic", "true").Record
}
