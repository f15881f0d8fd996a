package interop

import (
	"trine/internal/core"
	"trine/internal/front/interop"
)

// A standby keeps the cluster ID and all topic IDs, so no document needs a conversion.
var standby = interop.Standby{
	Inspect: inspect,
	Streams: interop.Treatments{
		"kafka/":                     interop.Data,
		"kafka/__consumer_offsets/":  interop.State,
		"kafka/__share_group_state/": interop.State,
		"kafka/__transaction_state/": interop.State,
	},
	Documents: interop.Treatments{
		"kafka/cluster":         interop.Data,
		ProducersKey:            interop.Data,
		"kafka/topic/":          interop.Data,
		"kafka/quota/":          interop.Data,
		"kafka/group-settings/": interop.Data,
		"kafka/broker/":         interop.Data,
		"kafka/broker/#":        interop.Local, // the settings of one node
		"kafka/started/":        interop.Local,
		"kafka/topic-name/":     interop.Local,
	},
	Separate: MoveProducerIDs,
	Prepare: func(get Documents) []core.Change {
		changes := SeparateProducerIDs(get)
		return changes
	},
}
