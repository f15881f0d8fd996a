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

func (c *Checker) exposesDefaultPassword() bool {
	return c.defaultPassword != nil && c.defaultPassword()
}

// addDefaultPassword warns if this node, or one of those in parts, accepts the default password from the network.
func (c *Checker) addDefaultPassword(h *Report, parts map[core.NodeID]NodePart) {
	var exposed []core.NodeID
	if c.exposesDefaultPassword() {
		exposed = append(exposed, h.Asked)
	}
	for id, part := range parts {
		if id != h.Asked && part.DefaultPassword {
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
