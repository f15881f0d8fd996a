package health

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/service/monitor"
	"trine/internal/util/uptime"
)

// The kinds of Cause for authentication backends.
const (
	causeAuthBackend = "auth_backend_unavailable" // a node cannot use the backend
	causeAuthGroup   = "auth_group_missing"       // the backend lacks a group that has deny rules
)

// localOutages returns what this node knows to block clients, apart from the state of nodes and replicas.
func (c *Checker) localOutages() []monitor.Outage {
	all := c.survey.ProtocolOutages()
	self := c.core.Self().Node
	for _, b := range c.backends() {
		if b.Error != "" {
			all = append(all, monitor.Outage{Kind: causeAuthBackend,
				Text:   fmt.Sprintf("node %d: authentication backend %s unavailable for %s (%s)", self, b.Name, Lasting(uptime.Since(b.Since)), b.Error),
				Remedy: fmt.Sprintf("check that the authentication backend %s is running and reachable", b.Name)})
		}
		for _, group := range b.MissingGroups {
			all = append(all, monitor.Outage{Kind: causeAuthGroup,
				Text:   fmt.Sprintf("%s group %q not found, so its deny rules apply to all users of the directory", b.Name, group),
				Remedy: fmt.Sprintf("restore the group in the directory, or correct auth_%s.groups.%s.dn and restart the nodes", b.Name, group)})
		}
	}
	return all
}

// addOutages adds the outages that the nodes have reported. One that several nodes report is listed once. said may be nil.
func (h *Report) addOutages(said *told) {
	if said == nil {
		return
	}
	reports := slices.SortedFunc(slices.Values(said.by[core.CatalogStream]), func(a, b from) int { return int(a.node - b.node) })
	for _, r := range reports {
		for _, o := range r.Outages {
			if slices.ContainsFunc(h.Causes, func(c Cause) bool { return c.Text == o.Text }) {
				continue
			}
			h.Causes = append(h.Causes, Cause{Node: r.node, Kind: o.Kind, Text: o.Text, remedy: o.Remedy})
			h.addReason(Degraded, o.Kind, 1, "%s", o.Text)
			if !slices.Contains(h.Next, o.Remedy) {
				h.Next = append(h.Next, o.Remedy)
			}
		}
	}
}
