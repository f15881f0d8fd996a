package metrics

import (
	"context"
	"net/url"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"trine/internal/util/prom"
)

// Runtime returns the source of the standard Go and process metrics.
func Runtime() prom.Source {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return func(_ context.Context, _ url.Values, p *prom.Page) error {
		families, err := r.Gather()
		for i := 0; err == nil && i < len(families); i++ {
			_, err = expfmt.MetricFamilyToText(p, families[i])
		}
		return err
	}
}

// NameServer returns the source of the metrics of a standalone RocketMQ NameServer.
func NameServer(brokers func() int) prom.Source {
	return func(_ context.Context, _ url.Values, p *prom.Page) error {
		p.One("trine_nameserver_brokers", prom.Gauge, "Number of registered broker names.", float64(brokers()))
		return nil
	}
}
