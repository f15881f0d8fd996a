package interop

import (
	"regexp"

	"trine/internal/front/interop"
)

// Name identifies the protocol in commands, metrics and stored metadata.
const Name interop.Protocol = "kafka"

// Kafka has the form of its messages in common with the core: others read them as they are.
var Kafka = interop.Idiom{
	Protocol: Name,
	Product:  "Kafka",
	Part:     "partition",
	Shared:   "a topic with the same number of partitions",
	Names:    regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`),
	Allowed:  "up to 249 letters, digits, dots, underscores and hyphens",
	Own:      regexp.MustCompile(`^(__.*|\.|\.\.)$`),
	Streams:  "kafka/",
	Logs:     "kafka/",
	Topics:   "kafka/topic/",
	Backup: interop.Backup{
		// Producers of transactions have ids that others have in another cluster.
		Local: []string{"kafka/cluster", "kafka/__transaction_state/", "kafka/topic/__transaction_state",
			"kafka/topic/__share_group_state", "kafka/started/", "kafka/topic-name/"},
		Settled:      []string{consumerOffsets, shareStates},
		DecodeOffset: decodeOffset,
		RenewOffsets: renewOffsets,
	},
	Standby:       standby,
	ConsumerState: []string{consumerOffsets, shareStates},

	AlwaysReplicated: []string{consumerOffsets, shareStates, "kafka/__transaction_state/"},

	Transactions: true,
	ResetsIdle:   true,
	Modes: []interop.Mode{
		{Mode: "insync", Title: "In-sync replicas", Help: "All in-sync replicas store each message before a write with acks=all is acknowledged."},
		{Mode: "majority", Title: "Majority", Help: "A majority of the replicas stores each message before it is acknowledged."},
	},
}
