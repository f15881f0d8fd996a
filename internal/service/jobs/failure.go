package jobs

// FailurePrefix is the prefix of the metadata documents that contain a Failure. Each belongs to the node that reported
// it, and is deleted when the transfer recovers or that node fails.
const FailurePrefix = "cluster/transfers/failed/"

// EventKind is the kind of the events that report failing and recovered transfers.
const EventKind = "transfer"

// Failure describes a transfer that does not work, for the status of the cluster. It contains no credentials.
type Failure struct {
	Kind   string `json:"kind"` // such as "shovel"
	VHost  string `json:"vhost"`
	Name   string `json:"name"`
	Reason string `json:"reason"`

	Stopped bool `json:"stopped,omitempty"` // it does not run at all, and waits for an operator
}
