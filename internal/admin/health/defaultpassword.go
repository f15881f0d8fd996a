package health

import (
	"slices"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/util/english"
)

// DefaultPasswordWarning is the kind of the warning that guest:guest is accepted from the network. Like every warning,
// it does not change the verdict: this is the container image's default, and health checks must pass with it.
const DefaultPasswordWarning = "default_password"

// addDefaultPassword warns if one of the nodes in parts accepts the default password from the network.
func (h *Report) addDefaultPassword(parts map[core.NodeID]NodePart) {
	var exposed []core.NodeID
	for id, part := range parts {
		if part.DefaultPassword {
			exposed = append(exposed, id)
		}
	}
	if len(exposed) == 0 {
		return
	}
	slices.Sort(exposed)
	h.Warnings = append(h.Warnings, Warning{Kind: DefaultPasswordWarning, Text: "the default password of user guest is accepted " +
		"from the network on " + english.Nodes(exposed) + "; " + auth.DefaultPasswordRemedy})
}
