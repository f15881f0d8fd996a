package health

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/english"
)

// reasonAdvertisedPort is the kind of the reason, and of the warning, for ports of a load balancer that do not answer.
const reasonAdvertisedPort = "advertised_port"

// addAdvertisedPorts reports the ports that the nodes advertise on their load balancer, and cannot connect to. Many nodes
// have no route to their own load balancer, so one that has never answered gets only a warning.
func (h *Report) addAdvertisedPorts(c front.Cluster, nodes []core.NodeInfo) {
	var unverified []core.NodeID
	missing := false
	for i := range nodes {
		d, _ := c.Get(core.UnansweredKey(nodes[i].Node))
		switch u := core.DecodeUnanswered(d.Value); {
		case u.Node == 0 || !nodes[i].Reachable():
		case u.Confirmed:
			missing = true
			h.addReason(Degraded, reasonAdvertisedPort, len(u.Addresses), "the load balancer does not answer at %s, where node %d sends clients",
				strings.Join(u.Addresses, ", "), u.Node)
		default:
			unverified = append(unverified, u.Node)
		}
	}
	if missing {
		h.Next = append(h.Next, "check that the load balancer runs and has these ports; for HAProxy, generate its "+
			"configuration again with trine config haproxy")
	}
	if len(unverified) > 0 {
		h.Warnings = append(h.Warnings, Warning{Kind: reasonAdvertisedPort, Text: fmt.Sprintf("the load balancer has never answered %s, "+
			"so its ports are not checked; that is harmless if only clients can reach it", english.Nodes(unverified))})
	}
}
