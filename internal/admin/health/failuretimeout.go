package health

import (
	"trine/internal/core"
	"trine/internal/front"
)

// FailureTimeout is how long a node may be silent before the cluster replaces it. The three durations are
// equal unless a change is in progress.
type FailureTimeout struct {
	TimeoutMs int64 `json:"timeout_ms"` // as it was set
	LeaseMs   int64 `json:"lease_ms"`   // how long a node that is cut off continues to serve
	WaitMs    int64 `json:"wait_ms"`    // how long its peers wait before they replace it
	Changing  bool  `json:"changing"`
}

// FailureTimeoutOf returns the cluster's failure timeout.
func FailureTimeoutOf(c front.Cluster) FailureTimeout {
	t := front.FailureTimeout(c)
	return FailureTimeout{TimeoutMs: int64(t.Target / core.Millisecond), LeaseMs: int64(t.Lease / core.Millisecond),
		WaitMs: int64(t.Wait / core.Millisecond), Changing: t.Changing()}
}
