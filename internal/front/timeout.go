package front

import "trine/internal/core"

// FailureTimeout returns the cluster's failure timeout as this node has applied it.
func FailureTimeout(c Cluster) core.FailureTimeout {
	d, _ := c.Get(core.FailureTimeoutKey)
	return core.DecodeFailureTimeout(d.Value)
}
