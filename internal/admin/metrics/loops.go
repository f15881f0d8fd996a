package metrics

import (
	"context"
	"net/url"

	"trine/internal/util/prom"
)

// EventLoops returns the source of the metrics of a node's event loops.
func EventLoops(controlSteps func() int64) prom.Source {
	return func(_ context.Context, _ url.Values, p *prom.Page) error {
		p.One("trine_control_steps_total", prom.Counter,
			"Total number of steps that paused all event loops. Always 0 on a node with one event loop.", float64(controlSteps()))
		return nil
	}
}
