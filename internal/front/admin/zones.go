package admin

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/share"
)

// ZoneRisk is what the failure of a whole zone would do now.
type ZoneRisk struct {
	Zone  string        `json:"zone"`
	Nodes []core.NodeID `json:"nodes"`
	Risk
}

// Warning is a weakness of the layout: something would not survive a zone even with all nodes healthy.
// It does not change the verdict.
type Warning struct {
	Kind  string `json:"kind"`            // no_rack, no_witness, zone_voters or zone_replicas
	Count int    `json:"count,omitempty"` // zone_replicas: queues and topics
	Text  string `json:"text"`
}

// failureZones returns the zones of a cluster that has several. The loss of the only one needs no forecast.
func failureZones(o *core.Outlook) []core.Zone {
	if len(o.Zones()) < 2 {
		return nil
	}
	return o.Zones()
}

// zoneRisks returns the forecast for each zone, with at most names queues and topics in each list.
func zoneRisks(o *core.Outlook, found []*core.Stream, said *told, names int) (all []ZoneRisk) {
	for _, z := range failureZones(o) {
		r := riskOf(o, z.Nodes, found, said, func(share.Protocol, string, string) bool { return true })
		r.truncate(names)
		all = append(all, ZoneRisk{z.Name, z.Nodes, *r})
	}
	return all
}

// layoutWarnings returns what would not survive a zone if all nodes were healthy and all replicas in sync.
func layoutWarnings(nodes []core.NodeInfo, found []*core.Stream) (all []Warning) {
	healthy := make([]core.NodeInfo, len(nodes))
	var unassigned []core.NodeID
	for i := range nodes {
		n := &nodes[i]
		healthy[i] = core.NodeInfo{Peer: n.Peer, Alive: true, Voter: n.Voter, Witness: n.Witness, Rack: n.Rack}
		if n.Rack == "" && n.Incarnation != 0 {
			unassigned = append(unassigned, n.Node)
		}
	}
	o := core.NewOutlook(healthy)
	if len(o.Zones()) > 0 && len(unassigned) > 0 {
		all = append(all, Warning{Kind: "no_rack", Text: "no zone is set for " + listed("node", unassigned) +
			", so their placement ignores where they are; set --rack on every node"})
	}
	var survivable []core.Zone
	for _, z := range failureZones(o) {
		if o.MetadataCommits(z.Nodes) {
			survivable = append(survivable, z)
		} else {
			all = append(all, voterWarning(healthy, z, len(o.Zones())))
		}
	}
	return append(all, replicaWarnings(o, survivable, found, core.LayoutOf(healthy).Zones())...)
}

// voterWarning explains why the metadata does not survive a zone.
func voterWarning(nodes []core.NodeInfo, z core.Zone, zones int) Warning {
	voters, inside := 0, 0
	for i := range nodes {
		voters += one(nodes[i].Voter)
		inside += one(nodes[i].Voter && nodes[i].Rack == z.Name)
	}
	text := fmt.Sprintf("zone %s has %d of the %d metadata voters, so the cluster would stop without it; ", z.Name, inside, voters)
	if zones == 2 {
		return Warning{Kind: "no_witness", Text: text + "two sites need a witness at a third (--roles witness --rack)"}
	}
	return Warning{Kind: "zone_voters", Text: text + "voters are spread automatically while all zones are up and the cluster version is raised"}
}

// replicaWarnings names the replicated queues and topics that would not survive one of the zones.
func replicaWarnings(o *core.Outlook, zones []core.Zone, found []*core.Stream, sites int) []Warning {
	var names []string
	seen := map[share.Object]bool{}
	for _, st := range found {
		if len(zones) == 0 || !failsOver(st) || survivesZones(o, st, zones) {
			continue
		}
		is := share.ObjectOf(st)
		if is.Part = ""; !seen[is] {
			seen[is], names = true, append(names, is.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	list := strings.Join(names[:min(len(names), 3)], ", ")
	if len(names) > 3 {
		list += fmt.Sprintf(" and %d more", len(names)-3)
	}
	remedy := "each needs a majority of its replicas, or min.insync.replicas of them, outside every zone"
	if sites == 2 {
		remedy = "two sites need four replicas, two in each, and min.insync.replicas of at most 2"
	}
	return []Warning{{"zone_replicas", len(names), list + " would not survive the loss of a zone; " + remedy}}
}

// failsOver reports whether a stream's mode is meant to survive its leader.
func failsOver(st *core.Stream) bool {
	return st.Policy.Copies > 1 && st.Policy.Election != core.ElectNone
}

// survivesZones reports whether a stream with all its replicas in sync survives each of the zones.
func survivesZones(o *core.Outlook, st *core.Stream, zones []core.Zone) bool {
	synced := *st
	synced.Changing, synced.Members, synced.Witness.InSync = false, slices.Clone(st.Members), st.Witness.Disk != 0
	for i := range synced.Members {
		synced.Members[i].InSync = true
	}
	return !slices.ContainsFunc(zones, func(z core.Zone) bool {
		f := o.Forecast(&synced, &core.Survey{Leads: true}, z.Nodes)
		return f.Service < core.Serving || f.Loses > core.LosesNothing
	})
}
