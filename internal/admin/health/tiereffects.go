package health

import (
	"slices"

	"trine/internal/core"
	"trine/internal/service/tier"
)

// Tiered storage also fails if the cluster does. The bucket must not be blamed for that.

// lacksMetadata reports whether a node cannot get or change the current metadata, which the checks of its bucket need.
func (h *Report) lacksMetadata(n core.NodeID) bool {
	return h.Old || slices.ContainsFunc(h.Reasons, func(r Reason) bool { return r.Kind == "metadata_stalled" || r.Kind == "no_leader" }) ||
		slices.ContainsFunc(h.Causes, func(c Cause) bool { return c.Node == n && c.Kind == causeIsolated })
}

// ofCommittingStreams omits the problems of streams that cannot commit the entries that record their uploads.
func (h *Report) ofCommittingStreams(problems []tier.Problem) []tier.Problem {
	return slices.DeleteFunc(slices.Clone(problems), func(p tier.Problem) bool { return h.uncommitted[p.Stream] })
}
