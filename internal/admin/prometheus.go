package admin

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	"trine/internal/service/auth"
	"trine/internal/util/prom"
)

// The pages for Prometheus that name no queue, topic or group: they are open to all, as those of other brokers.
const (
	MetricsPath = "/metrics"
	memoryPath  = "/metrics/memory-breakdown"
)

// What exporters of other brokers show, which name topics and groups.
const (
	KafkaPath    = "/metrics/kafka"
	RocketMQPath = "/metrics/rocketmq"
)

// StreamsPath is the page with a series for each queue, topic and group.
const StreamsPath = "/metrics/streams"

// allPath combines MetricsPath and StreamsPath, for scrapers that can be given only one path.
const allPath = "/metrics/all"

// pages are what Prometheus reads, by their paths.
type pages struct {
	mu sync.RWMutex
	of map[string][]prom.Source
}

// Expose adds metrics to a page, /metrics or one below it. It may do so at any time.
func (a *Admin) Expose(path string, s prom.Source) {
	a.pages.mu.Lock()
	defer a.pages.mu.Unlock()
	if a.pages.of == nil {
		a.pages.of = map[string][]prom.Source{}
	}
	a.pages.of[path] = append(a.pages.of[path], s)
}

// Metrics gives the handler of a listener that is for Prometheus alone: it wants no login. first is the page that
// stands at /metrics there.
func (a *Admin) Metrics(first string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := strings.TrimSuffix(r.URL.Path, "/")
		if path == MetricsPath {
			path = first
		}
		a.pages.mu.RLock()
		of := a.pages.of[path]
		if path == allPath {
			of = slices.Concat(a.pages.of[MetricsPath], a.pages.of[StreamsPath])
		}
		a.pages.mu.RUnlock()
		switch _, err := a.seam(); {
		case len(of) > 0 && (r.Method == http.MethodGet || r.Method == http.MethodHead):
			w, r, release := a.withAccount(w, r)
			defer release()
			prom.Handler(a.log, of...).ServeHTTP(w, r)
		case err != nil && strings.HasPrefix(r.URL.Path, MetricsPath):
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		default:
			http.NotFound(w, r)
		}
	})
}

// metrics answers on the listener that is for more than Prometheus. Pages with names want the login of
// who may see everything.
func (a *Admin) metrics(w http.ResponseWriter, r *http.Request) {
	if path := strings.TrimSuffix(r.URL.Path, "/"); path != MetricsPath && path != memoryPath {
		c, err := a.seam()
		if err == nil {
			err = c.admit(r, auth.Describe)
		}
		if err != nil {
			http.Error(w, err.Error(), prepareError(w, err))
			return
		}
	}
	a.Metrics(MetricsPath).ServeHTTP(w, r)
}
