package interop

import (
	"math/rand/v2"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// ProducersKey is the key of the document with the lowest producer ID that no node has reserved.
const ProducersKey = "kafka/producers"

// A standby keeps the cluster ID and all topic IDs, so no document needs a conversion.
var standby = interop.Standby{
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
	},
	Separate: MoveProducerIDs,
}

// The range in which MoveProducerIDs chooses. The limit keeps IDs exact in JavaScript, which the console needs.
const (
	producerBaseMin = 1 << 40
	producerBaseMax = 1 << 52
)

// MoveProducerIDs returns the change that makes new producer IDs start at a random base, so that they differ from
// those that another cluster has issued. Nodes then discard the IDs that they have reserved.
func MoveProducerIDs() core.Change {
	base := producerBaseMin + rand.Int64N(producerBaseMax-producerBaseMin)
	return core.Change{Key: ProducersKey, Value: strconv.AppendInt(nil, base, 10)}
}
