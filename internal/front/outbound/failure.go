package outbound

import "trine/internal/core"

// FailurePrefix is the prefix of the metadata documents that contain a Failure. Each belongs to the node that runs the
// transfer, and is deleted when the transfer recovers or that node fails.
const FailurePrefix = "cluster/transfers/failed/"

// Failure describes a transfer that does not work, for the status of the cluster. It contains no credentials.
type Failure struct {
	Kind   string      `json:"kind"` // such as "shovel"
	VHost  string      `json:"vhost"`
	Name   string      `json:"name"`
	Node   core.NodeID `json:"node"`
	Reason string      `json:"reason"`
}
