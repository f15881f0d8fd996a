package health

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/background"
	"trine/internal/util/english"
)

// ZoneRisk is what the failure of a whole zone would do now.
type ZoneRisk struct {
	Zone  string        `json:"zone"` // "" for the nodes without a rack
	Nodes []core.NodeID `json:"nodes"`
	Risk
}

// Warning is a weakness of the layout: something would not survive a zone even with all nodes healthy.
// It can also be a shovel or federation link that moves no messages, or a monitor.Warning. It does not change the verdict.
type Warning struct {
	Kind  string `json:"kind"`            // docs/reference/API.md lists the kinds
	Count int    `json:"count,omitempty"` // zone_replicas and min_zones: queues and topics
	Text  string `json:"text"`
}

// failureZones returns the zones of a cluster that has several. The loss of the only one needs no forecast.
func failureZones(o *forecast.Outlook) []forecast.Zone {
	if len(o.Zones()) < 2 {
		return nil
	}
	return o.Zones()
}

// withoutRack returns the nodes that have started without a rack.
func withoutRack(nodes []core.NodeInfo) (all []core.NodeID) {
	for i := range nodes {
		if n := &nodes[i]; n.Rack == "" && n.Incarnation != 0 {
			all = append(all, n.Node)
		}
	}
	return all
}

// zoneRisks returns the forecast for each zone, with at most names queues and topics in each list.
func zoneRisks(o *forecast.Outlook, nodes []core.NodeInfo, found []*core.Stream, said *told, names int) (all []ZoneRisk) {
	zones := failureZones(o)
	if rest := withoutRack(nodes); len(rest) > 0 && len(o.Zones()) > 0 { // placement counts them as one zone
		zones = append(slices.Clone(o.Zones()), forecast.Zone{Nodes: rest})
	}
	for _, z := range zones {
		r := riskOf(o, z.Nodes, found, said, func(sharing.Protocol, string, string) bool { return true })
		r.truncate(names)
		all = append(all, ZoneRisk{z.Name, z.Nodes, *r})
	}
	return all
}

// layoutWarnings returns what would not survive a zone if all nodes were healthy and all replicas in sync.
func layoutWarnings(nodes []core.NodeInfo, found []*core.Stream) (all []Warning) {
	healthy := make([]core.NodeInfo, len(nodes))
	for i := range nodes {
		n := &nodes[i]
		healthy[i] = core.NodeInfo{Peer: n.Peer, Alive: true, Voter: n.Voter, Witness: n.Witness, Rack: n.Rack,
			Health: core.Health{Reported: true}}
	}
	o := forecast.NewOutlook(healthy)
	if unassigned := withoutRack(nodes); len(o.Zones()) > 0 && len(unassigned) > 0 {
		all = append(all, Warning{Kind: "no_rack", Text: "no zone is set for " + english.Nodes(unassigned) +
			"; all nodes without a zone are treated as one zone; set --rack on every node"})
	}
	all = append(all, nameWarnings(o.Zones())...)
	var survivable []forecast.Zone
	for _, z := range failureZones(o) {
		if o.MetadataCommits(z.Nodes) {
			survivable = append(survivable, z)
		} else {
			all = append(all, voterWarning(healthy, z, len(o.Zones())))
		}
	}
	return append(all, replicaWarnings(o, survivable, found, core.LayoutOf(healthy).Zones())...)
}

// nameWarnings reports zones whose names differ only in case or in surrounding space.
func nameWarnings(zones []forecast.Zone) (all []Warning) {
	for i, z := range zones {
		alike := func(other forecast.Zone) bool {
			return strings.EqualFold(strings.TrimSpace(other.Name), strings.TrimSpace(z.Name))
		}
		if k := slices.IndexFunc(zones[:i], alike); k >= 0 {
			all = append(all, Warning{Kind: "zone_names", Text: fmt.Sprintf("zones %q (%s) and %q (%s) differ only in case or "+
				"whitespace but count as separate zones; if they are the same site, use the same --rack for all of its nodes",
				zones[k].Name, english.Nodes(zones[k].Nodes), z.Name, english.Nodes(z.Nodes))})
		}
	}
	return all
}

// voterWarning explains why the metadata does not survive a zone.
func voterWarning(nodes []core.NodeInfo, z forecast.Zone, zones int) Warning {
	voters, inside := 0, 0
	for i := range nodes {
		voters += one(nodes[i].Voter)
		inside += one(nodes[i].Voter && nodes[i].Rack == z.Name)
	}
	text := fmt.Sprintf("zone %s has %d of the %d metadata voters, so the cluster would lose quorum without it; ", z.Name, inside, voters)
	if zones == 2 {
		return Warning{Kind: "no_witness", Text: text + "a two-site cluster needs a witness at a third site (--roles witness --rack)"}
	}
	return Warning{Kind: "zone_voters", Text: text + "voters are rebalanced automatically once all zones are up and the cluster version has been raised"}
}

// replicaWarnings names the replicated queues and topics that would not survive one of the zones.
func replicaWarnings(o *forecast.Outlook, zones []forecast.Zone, found []*core.Stream, sites int) (all []Warning) {
	var misplaced, limited []string
	seen := map[sharing.Object]bool{}
	for _, st := range background.All(found) {
		if len(zones) == 0 || !failsOver(st) || survivesZones(o, st, zones) {
			continue
		}
		is := sharing.ObjectOf(st)
		if is.Part = ""; seen[is] {
			continue
		}
		seen[is] = true
		unlimited := *st
		if unlimited.Policy.MinZones = 0; st.Policy.MinZones > 1 && survivesZones(o, &unlimited, zones) {
			limited = append(limited, is.Name)
		} else {
			misplaced = append(misplaced, is.Name)
		}
	}
	warn := func(kind string, names []string, text string) {
		if len(names) > 0 {
			all = append(all, Warning{kind, len(names), firstNames(names) + text})
		}
	}
	remedy := "place the replicas so that a majority (in insync mode, at least min.insync.replicas) remains if any one zone fails"
	if sites == 2 {
		remedy = "a two-site cluster needs four replicas, two per site, and min.insync.replicas of at most 2"
	}
	warn("zone_replicas", misplaced, " would not survive the loss of a zone; "+remedy)
	warn("min_zones", limited, " would reject writes after the loss of a zone, because too few zones would remain; "+
		"lower the minimum number of zones or add replicas in another zone")
	return all
}

// failsOver reports whether a stream's mode is meant to survive its leader.
func failsOver(st *core.Stream) bool {
	return st.Policy.Copies > 1 && st.Policy.Election != core.ElectNone
}

// survivesZones reports whether a stream with all its replicas in sync survives each of the zones.
func survivesZones(o *forecast.Outlook, st *core.Stream, zones []forecast.Zone) bool {
	synced := *st
	synced.Changing, synced.Members, synced.Witness.InSync = false, slices.Clone(st.Members), st.Witness.Disk != 0
	for i := range synced.Members {
		synced.Members[i].InSync = true
	}
	return !slices.ContainsFunc(zones, func(z forecast.Zone) bool {
		f := o.Forecast(&synced, &core.Survey{Leads: true}, z.Nodes)
		return f.Service < forecast.Serving || f.Loses > forecast.LosesNothing
	})
}
