package admin

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/counters"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// routeObjects adds what is asked of queues and topics.
func (a *Admin) routeObjects() {
	a.routeQueues()
	a.routeTransactions()
}

// Operate takes what AMQP's front end does with its queues for operators. It is called before Begin.
func (a *Admin) Operate(q monitor.Queues) { a.queues = q }

// Count takes what counts the traffic of this node's clients. It is called before Begin.
func (a *Admin) Count(t *counters.Tally) { a.traffic = t }

// find returns the queue or topic that a request names. Without a majority, it uses the last known metadata.
func (s *side) find(ctx context.Context, v *monitor.Viewer, ref monitor.Ref) (*monitor.Object, error) {
	_ = front.Refresh(ctx, s.Cluster())
	return s.survey.Get(ctx, v, ref)
}

func (a *Admin) object(r *httpjson.Request, ref monitor.Ref) (*monitor.Detail, error) {
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, ref)
	if err != nil {
		return nil, err
	}
	d := c.survey.Describe(r.Context(), o, a.queues)
	d.Reading = slices.DeleteFunc(d.Reading, func(g monitor.Reader) bool { return !v.SeesGroup(g.Name) })
	c.copies(r.Context(), d, c.survey.Parts(o))
	for _, view := range c.shared.All() {
		if view.Owner == o.Protocol && view.Of == o.Name {
			d.SharedWith = append(d.SharedWith, string(view.With)+"/"+view.Name)
		}
	}
	return d, nil
}

// copies asks all nodes for their copies of an object's streams.
func (s *side) copies(ctx context.Context, d *monitor.Detail, parts []*core.Stream) {
	if len(parts) == 0 { // it was removed meanwhile
		return
	}
	tiers, _ := s.survey.Tiers(ctx) // omitted if unknown
	for i, p := range s.health.DescribePartitions(ctx, d.Protocol, parts) {
		p.Bytes, p.Tier = s.survey.Bytes(ctx, parts[i].ID), tiers[parts[i].ID]
		d.Parts = append(d.Parts, p)
	}
	if d.Kind != "queue" && d.Stored != nil {
		now := int64(0)
		for i := range d.Parts {
			if d.Parts[i].End != nil {
				now += s.survey.Gap(ctx, parts[i].ID).Count(*d.Parts[i].First, *d.Parts[i].End)
			}
		}
		d.Stored = &now
	}
	if len(parts) == 1 {
		d.Copies = d.Parts[0].Copies
	}
}
