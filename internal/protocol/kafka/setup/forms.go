package setup

import (
	"trine/internal/protocol"
	"trine/internal/protocol/kafka/httpapi"
	"trine/internal/service/auth"
)

// topicForms are the console's forms for Kafka topics.
var topicForms = &protocol.TopicForms{
	Path: httpapi.Path,
	Create: []protocol.FormField{
		{Name: "partitions", Label: "Partitions", Type: "number"},
		{Name: "copies", Label: "Replication factor", Type: "number",
			Help: "A topic with one replica is unavailable while its node is down."},
		{Name: "min.insync.replicas", Setting: true, Label: "Minimum in-sync replicas", Type: "number"},
		{Name: "cleanup.policy", Setting: true, Label: "Cleanup policy", Options: [][2]string{
			{"", "Default"},
			{"delete", "Delete old messages"},
			{"compact", "Compact (keep the latest per key)"},
			{"compact,delete", "Compact and delete"},
		}},
		{Name: "retention.ms", Setting: true, Label: "Retention time", Type: "duration", Help: "Enter -1 for no limit."},
		{Name: "retention.bytes", Setting: true, Label: "Retention size per partition", Type: "size"},
		{Name: "remote.storage.enable", Setting: true, Label: "Tiered storage",
			Options: [][2]string{{"", "Off"}, {"true", "Keep history in the bucket"}}},
		{Name: "local.retention.ms", Setting: true, Label: "Local retention", Type: "duration",
			Help: "With tiered storage, how long messages stay on the disks."},
	},
	Changes: []protocol.TopicForm{{
		Title:    "Add partitions",
		Text:     "Partitions cannot be removed. Adding them changes the partition that a key is sent to.",
		Requires: auth.Alter,
		Fields:   []protocol.FormField{{Name: "partitions", Label: "Total number of partitions", Type: "number"}},
	}},
	Configure:   auth.AlterConfigs,
	ClusterWide: true,
}
