package setup

import (
	"trine/internal/protocol"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/auth"
)

var messageTypeField = protocol.FormField{Name: "message_type", Label: "Message type", Options: [][2]string{
	{"normal", "Normal"}, {"fifo", "FIFO"}, {"delay", "Delay"}, {"transaction", "Transaction"},
	{"priority", "Priority"}, {"lite", "Lite"}, {"mixed", "Mixed"},
}}

var permissionField = protocol.FormField{Name: "permission", Label: "Permission", Options: [][2]string{
	{"rw", "Read and write"}, {"r", "Read only"}, {"w", "Write only"}, {"none", "None"},
}}

// topicForms are the console's forms for RocketMQ topics. As in RocketMQ, changing a topic requires the same
// permission as creating it.
var topicForms = &protocol.TopicForms{
	Path: "/api/trine/v1/rocketmq/topics",
	Create: []protocol.FormField{
		messageTypeField,
		{Name: "queues", Label: "Queues per broker", Type: "number"},
		{Name: "reserve.time", Setting: true, Label: "Retention time (hours)", Type: "number"},
		{Name: topology.AttributeRemote, Setting: true, Label: "Tiered storage",
			Options: [][2]string{{"", "Off"}, {"true", "Keep history in the bucket"}}},
		{Name: topology.AttributeLocalMs, Setting: true, Label: "Local retention", Type: "duration",
			Help: "With tiered storage, how long messages stay on the disks."},
		permissionField,
		{Name: "brokers", Label: "Brokers", Type: "list",
			Help: "Comma-separated names; all brokers by default. A queue has the replicas of its broker."},
	},
	Changes: []protocol.TopicForm{{
		Title: "Change queues",
		Text: "The numbers apply to each broker. Consumers do not receive the messages that remain in a removed " +
			"read queue, so remove write queues first.",
		Requires: auth.Create,
		Fields: []protocol.FormField{
			{Name: "write_queues", Label: "Write queues", Type: "number"},
			{Name: "read_queues", Label: "Read queues", Type: "number"},
		},
	}, {
		Title:    "Change message type",
		Text:     "gRPC producers can send only messages of the topic's type.",
		Requires: auth.Create,
		Fields:   []protocol.FormField{messageTypeField},
	}, {
		Title:    "Change permission",
		Text:     "The permission applies to all RocketMQ clients, in addition to their access rules.",
		Requires: auth.Create,
		Fields:   []protocol.FormField{permissionField},
	}},
	Configure: auth.Create,
}
