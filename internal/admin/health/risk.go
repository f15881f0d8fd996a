package health

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/background"
)

// Risk is what else stops, and what is lost, if more nodes fail.
type Risk struct {
	Stops      []AtRisk `json:"stops"` // what serves now, and would not: the first of them
	StopsCount int      `json:"stops_count"`
	Loses      []AtRisk `json:"loses"` // what loses acknowledged messages if these nodes never come back
	LosesCount int      `json:"loses_count"`

	Unknown       []AtRisk      `json:"unknown"` // what may stop or lose messages: the asked node cannot tell
	UnknownCount  int           `json:"unknown_count"`
	MetadataStops bool          `json:"metadata_stops,omitempty"` // no majority of the metadata voters would remain
	Unanswered    []core.NodeID `json:"unanswered,omitempty"`     // running nodes that did not report on their replicas

	Bucket *BucketRisk `json:"bucket,omitempty"` // the effect of its failure instead of the nodes'; see Report.Bucket
}

// AtRisk is a queue or topic, as its worst part is.
type AtRisk struct {
	Protocol   sharing.Protocol `json:"protocol"`
	Kind       string           `json:"kind"`
	VHost      string           `json:"vhost,omitempty"`
	Name       string           `json:"name"`
	State      string           `json:"state,omitempty"` // down, or read_only: it refuses what is to be replicated
	WaitsFor   []core.NodeID    `json:"waits_for,omitempty"`
	What       string           `json:"what,omitempty"`       // latest, or all messages
	Partitions int              `json:"partitions,omitempty"` // so many of the topic's
}

// Risk forecasts the failure of the nodes in without, which is a list such as "2,3", and in zones. It
// considers only the queues and topics that the caller sees, and puts at most the given number of names in each list.
func (c *Checker) Risk(ctx context.Context, without string, zones []string, names int, sees func(p sharing.Protocol, vhost, name string) bool) (*Risk, error) {
	failed, err := inZones(c.core.Cluster().Nodes(), zones)
	if err == nil && (without != "" || failed == nil) {
		var more []core.NodeID
		more, err = named(c.core.Cluster().Nodes(), without)
		failed = append(failed, more...)
	}
	if err != nil {
		return nil, err
	}
	tiers := c.startTierFacts(ctx)
	said := c.leaders(ctx)
	risk := riskOf(said.outlook(c.heard(said)), failed, c.core.Streams().List(""), said, sees)
	risk.truncate(names)
	risk.Unanswered, risk.Bucket = said.unanswered(), tiers().risk(names, sees)
	return risk, nil
}

// truncate shortens each list to most names. The counts stay.
func (r *Risk) truncate(most int) {
	for _, list := range []*[]AtRisk{&r.Stops, &r.Loses, &r.Unknown} {
		*list = (*list)[:min(len(*list), most)]
	}
}

// inZones returns the nodes of some zones.
func inZones(nodes []core.NodeInfo, names []string) (ns []core.NodeID, err error) {
	zones := forecast.NewOutlook(nodes).Zones()
	for _, name := range names {
		i := slices.IndexFunc(zones, func(z forecast.Zone) bool { return z.Name == name })
		if i < 0 {
			return nil, &core.Error{Op: "parse parameter", Name: "zone", Kind: core.Invalid,
				Detail: "no node is in zone " + strconv.Quote(name) + "; see the RACK column of trine node list for each node's zone"}
		}
		ns = append(ns, zones[i].Nodes...)
	}
	return ns, nil
}

// named reads a list of nodes that are there.
func named(nodes []core.NodeInfo, text string) (ns []core.NodeID, err error) {
	for one := range strings.SplitSeq(text, ",") {
		id, err := strconv.ParseInt(strings.TrimSpace(one), 10, 32)
		if err != nil || !slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return n.Node == core.NodeID(id) }) {
			return nil, &core.Error{Op: "parse parameter", Name: "without", Kind: core.Invalid,
				Detail: strconv.Quote(one) + " is not a node of this cluster; list the failed nodes by ID, for example without=2,3"}
		}
		ns = append(ns, core.NodeID(id))
	}
	return ns, nil
}

// riskOf compares what streams do now with their forecast. said may be nil.
func riskOf(o *forecast.Outlook, failed []core.NodeID, found []*core.Stream, said *told,
	sees func(sharing.Protocol, string, string) bool) *Risk {
	stops, loses, unknown := map[sharing.Object]*AtRisk{}, map[sharing.Object]*AtRisk{}, map[sharing.Object]*AtRisk{}
	metadataStops := !o.MetadataCommits(failed)
	for _, s := range background.All(found) {
		is := sharing.ObjectOf(s)
		implied := is.Internal && (metadataStops || !alwaysReplicated(s)) // by the metadata, or by the topics that it serves
		if implied || is.Kind == "exchange" || !sees(is.Protocol, is.VHost, is.Name) {
			continue
		}
		is.Part = ""
		leader := said.leader(s)
		f := o.Forecast(s, leader, failed)
		stopped := f.Service < forecast.Serving && o.Forecast(s, leader, nil).Service > f.Service
		if stopped {
			one := worst(stops, is, f.Service == forecast.Stopped && stops[is] != nil && stops[is].State != stateDown)
			if one.State == "" {
				one.State, one.WaitsFor = stateOf(f.Service), f.WaitsFor
			}
		}
		if f.Loses >= forecast.LosesLatest {
			one := worst(loses, is, f.Loses == forecast.LosesAll && loses[is] != nil && loses[is].What != "all")
			if one.What == "" {
				one.What = [...]string{forecast.LosesLatest: "latest", forecast.LosesAll: "all"}[f.Loses]
			}
		}
		if f.Unknown && !stopped || f.Loses == forecast.LosesUnknown {
			worst(unknown, is, false)
		}
	}
	return &Risk{Stops: listedAtRisk(stops), StopsCount: len(stops), Loses: listedAtRisk(loses), LosesCount: len(loses),
		Unknown: listedAtRisk(unknown), UnknownCount: len(unknown), MetadataStops: metadataStops}
}

// worst gives the line of an object, counts one more part of it, and empties it where this part is worse.
func worst(all map[sharing.Object]*AtRisk, is sharing.Object, worse bool) *AtRisk {
	one := all[is]
	if one == nil {
		one = &AtRisk{Protocol: is.Protocol, Kind: is.Kind, VHost: is.VHost, Name: is.Name}
		all[is] = one
	}
	if worse {
		one.State, one.What = "", ""
	}
	if is.Kind == "topic" {
		one.Partitions++
	}
	return one
}

// listedAtRisk sorts the entries by severity, and then puts internal ones last, because only the first few are shown.
func listedAtRisk(all map[sharing.Object]*AtRisk) []AtRisk {
	keys := slices.SortedFunc(maps.Keys(all), func(a, b sharing.Object) int {
		return cmp.Or(one(a.Internal)-one(b.Internal), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.VHost, b.VHost),
			cmp.Compare(a.Name, b.Name))
	})
	list := make([]AtRisk, 0, len(all))
	for _, key := range keys {
		list = append(list, *all[key])
	}
	slices.SortStableFunc(list, func(a, b AtRisk) int { return cmp.Or(cmp.Compare(a.State, b.State), cmp.Compare(a.What, b.What)) })
	return list
}
