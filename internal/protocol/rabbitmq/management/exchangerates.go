package management

import (
	"strings"
	"time"

	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/monitor"
)

var _ monitor.ExchangeSource = (*Server)(nil)

// ExchangeRates implements monitor.ExchangeSource. It omits unused exchanges.
func (s *Server) ExchangeRates(now time.Time, visit func(vhost, name string, in, out float64)) {
	s.sampler.take(now) // in case the sampler's own goroutine has not run yet
	for key, st := range s.sampler.stats(s.f.View().EachExchange, false) {
		vhost, name, _ := strings.Cut(key, "\x00")
		visit(vhost, name, st.Rates[topology.Published], st.Rates[topology.Routed])
	}
}
