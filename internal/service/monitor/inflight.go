package monitor

import (
	"context"
	"slices"

	"trine/internal/core"
)

// ShareGroup is the Type of Kafka's share groups.
const ShareGroup = "share"

// InFlight is the number of records in one partition that a share group's members have acquired and not acknowledged.
type InFlight struct {
	Group   string        `json:"group"`
	Stream  core.StreamID `json:"stream_id"`
	Records int64         `json:"records"`
}

// Sharer is a Source that has share groups. Only a partition's leader knows which records are in flight.
type Sharer interface{ InFlight() []InFlight }

func (s *Survey) ownInFlight(context.Context) ([]InFlight, error) {
	return told(s, func(from Source) ([]InFlight, error) {
		if sharer, is := from.(Sharer); is {
			return sharer.InFlight(), nil
		}
		return nil, nil
	})
}

// countInFlight sets InFlight in the share groups and their partitions, unless a node does not report it.
func (s *Survey) countInFlight(ctx context.Context, groups []Group) {
	if !slices.ContainsFunc(groups, func(g Group) bool { return g.Type == ShareGroup }) {
		return
	}
	reports, err := join(ctx, s, ofInFlight, s.ownInFlight)
	if err != nil || len(reports.Silent) > 0 {
		return
	}
	records := map[InFlight]int64{} // the keys have no Records
	for _, r := range reports.Items {
		records[InFlight{Group: r.Group, Stream: r.Stream}] += r.Records
	}
	for i := range groups {
		g := &groups[i]
		if g.Type != ShareGroup {
			continue
		}
		g.InFlight = new(int64)
		for k := range g.Partitions {
			n := records[InFlight{Group: g.Name, Stream: g.Partitions[k].Stream}]
			g.Partitions[k].InFlight = &n
			*g.InFlight += n
		}
	}
}
