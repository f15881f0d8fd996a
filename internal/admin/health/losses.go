package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/interop/sharing"
	"trine/internal/util/english"
)

const (
	lossNamesShown = 10
	lossWarningMs  = 3_600_000 // how long the status mentions a loss
)

// announcedLosses returns the incidents that have a time, the newest first.
func announcedLosses(c front.Cluster) []core.LossIncident {
	d, _ := c.Get(core.LossHistoryKey)
	incidents := slices.DeleteFunc(core.DecodeLossHistory(d.Value).Incidents, func(i core.LossIncident) bool { return i.At == 0 })
	slices.Reverse(incidents)
	return incidents
}

// LossEvents returns the recorded losses after a time, the newest first. All nodes return the same events.
func LossEvents(c front.Core, after core.Stamp) (all []events.Event) {
	for _, i := range announcedLosses(c.Cluster()) {
		if i.At > after {
			all = append(all, events.Event{At: i.At, Node: i.Node, Kind: events.EventLoss, Times: i.Streams,
				Text: describeLoss(c.Streams(), &i), Cause: i.Cause.Name(), Certain: i.Cause.Certain()})
		}
	}
	return all
}

// recentLoss describes the last recent loss, preferably a certain one, or returns "". A past loss does not affect the verdict.
func recentLoss(c front.Core, now core.Stamp) string {
	recent := LossEvents(c, now-lossWarningMs)
	if len(recent) == 0 {
		return ""
	}
	worst := max(0, slices.IndexFunc(recent, func(e events.Event) bool { return e.Certain }))
	if others := len(recent) - 1; others > 0 {
		return recent[worst].Text + "; there " + english.Plural(others, "was ", "were ") + english.Count(others, "other incident", "other incidents")
	}
	return recent[worst].Text
}

// describeLoss names the first queues and topics of an incident as their clients know them, internal ones last.
func describeLoss(streams front.Streams, incident *core.LossIncident) string {
	var objects []sharing.Object
	counts := map[sharing.Object]int{}
	for _, e := range incident.Examples {
		o := sharing.ObjectOf(cmp.Or(streams.Lookup(e.Stream), placeholder(e.Stream)))
		o.Part = ""
		if counts[o] == 0 {
			objects = append(objects, o)
		}
		counts[o] += e.Streams
	}
	slices.SortStableFunc(objects, func(a, b sharing.Object) int { return one(a.Internal) - one(b.Internal) })
	var names []string
	unnamed := incident.Streams
	for _, o := range objects[:min(len(objects), lossNamesShown)] {
		names = append(names, objectLabel(o))
		unnamed -= counts[o]
	}
	subject, verb := strings.Join(names, ", "), "may have lost"
	if unnamed > 0 {
		subject += " and " + english.Count(unnamed, "more queue or partition", "more queues and partitions")
	}
	if incident.Cause.Certain() {
		verb = "lost"
	}
	return fmt.Sprintf("%s %s acknowledged messages: %s", subject, verb, incident.Cause)
}
