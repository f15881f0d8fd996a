package metrics

import (
	"time"

	"trine/internal/util/prom"
)

// Repairs is the state of automatic repair.
type Repairs struct {
	After    time.Duration // the setting; 0 if automatic repair is off
	BeginsIn time.Duration // 0 if no repair is pending
	Replicas []Sample      // label: state
}

func (r *Repairs) addTo(p *prom.Page) {
	p.Family("trine_repair_after_seconds", prom.Gauge, "Time that a node must be down before its replicas are replaced (0 if automatic repair is off).")
	p.Add("", r.After.Seconds())
	p.Family("trine_repair_begins_in_seconds", prom.Gauge, "Time until a pending automatic repair begins (0 if none is pending).")
	p.Add("", r.BeginsIn.Seconds())
	p.Family("trine_repair_replicas", prom.Gauge, "Number of replicas on nodes that are down, by the state of their automatic repair "+
		"(pending, running, blocked or off).")
	for _, s := range r.Replicas {
		p.Add(s.Labels, float64(s.Value))
	}
}
