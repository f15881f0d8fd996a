package links

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"trine/internal/util/prom"
)

// gauge is a metric of the links that run on this node. A negative value is unknown, and is omitted.
type gauge struct {
	name, help string
	value      func(*Status) float64
}

var gauges = []gauge{
	{"trine_link_connected", "Whether the link has contact with the other cluster.",
		func(s *Status) float64 { return oneIf(s.Connected) }},
	{"trine_link_ready", "Whether the link's initial copy is complete.",
		func(s *Status) float64 { return oneIf(s.Ready) }},
	{"trine_link_paused", "Whether an operator has paused the link.",
		func(s *Status) float64 { return oneIf(s.Paused) }},
	{"trine_link_problems", "Objects that the link cannot copy, plus one if the link itself reports an error.",
		func(s *Status) float64 { return float64(s.Problems) + oneIf(s.Error != "") }},
	{"trine_link_lag_seconds", "Age of the oldest write that may not have been copied.",
		func(s *Status) float64 { return float64(s.LagMs) / 1000 }},
	{"trine_link_backlog_messages", "Messages that have not been copied.",
		func(s *Status) float64 { return float64(s.Backlog) }},
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

// Metrics is a prom.Source. Every node reports trine_link_info, so that a link that runs nowhere can be detected.
// Only the node that runs a link reports the other metrics.
func (m *Manager) Metrics(ctx context.Context, _ url.Values, p *prom.Page) error {
	all := m.List("")
	if len(all) == 0 {
		return nil
	}
	local := m.localStatuses(ctx)
	labels := func(name string, kind Kind, more ...string) string {
		return prom.Labels(append([]string{"link", name, "kind", string(kind)}, more...)...)
	}
	p.Family("trine_link_info", prom.Gauge, "A link to another cluster or broker.")
	for _, link := range all {
		p.Add(labels(link.Name, link.Kind), 1)
	}
	if len(local) == 0 {
		return nil
	}
	p.Family("trine_link_phase", prom.Gauge, "The current phase of a link.")
	for _, s := range local {
		p.Add(labels(s.Name, s.Kind, "phase", s.Phase), 1)
	}
	for _, g := range gauges {
		p.Family(g.name, prom.Gauge, g.help)
		for _, s := range local {
			if value := g.value(s); value >= 0 {
				p.Add(labels(s.Name, s.Kind), value)
			}
		}
	}
	return nil
}

func (m *Manager) localStatuses(ctx context.Context) (all []*Status) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	for _, w := range m.allWorkers() {
		if w.ctx.Err() != nil {
			continue
		}
		if s, err := w.status(ctx); err == nil {
			all = append(all, &s)
		}
	}
	slices.SortFunc(all, func(a, b *Status) int { return strings.Compare(a.Name, b.Name) })
	return all
}
