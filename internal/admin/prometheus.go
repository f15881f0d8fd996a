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

// Metrics returns the handler of a listener that serves only metrics. first is the page at /metrics there, which needs
// no login. Unless anonymous is set, the other pages with names need one, except from clients that may connect without.
func (a *Admin) Metrics(first string, anonymous bool) http.Handler {
	return a.metricsPages(first, onMetricsPort, func(r *http.Request) error {
		if anonymous {
			return nil
		}
		if c, err := a.seam(); err == nil {
			if _, err := c.gate.Anonymous(auth.InfoOf(r)); err == nil {
				return nil
			}
		}
		return a.admitMonitor(r)
	})
}

// metrics serves the pages on the HTTP port.
func (a *Admin) metrics(w http.ResponseWriter, r *http.Request) {
	a.metricsPages(MetricsPath, onHTTPPort, a.admitMonitor).ServeHTTP(w, r)
}

// admitMonitor returns an error unless the caller may see the names of all objects.
func (a *Admin) admitMonitor(r *http.Request) error {
	c, err := a.seam()
	if err != nil {
		return err
	}
	return c.admit(r, auth.Describe)
}

// These keys of Expose add a source to /metrics on only one kind of port.
const onMetricsPort, onHTTPPort = "metrics port", "HTTP port"

// metricsPages serves first at /metrics. It calls admit before it serves another page with names.
func (a *Admin) metricsPages(first, port string, admit func(*http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := strings.TrimSuffix(r.URL.Path, "/")
		if path == MetricsPath {
			path = first
		}
		if path != first && path != memoryPath && strings.HasPrefix(path, MetricsPath) {
			if err := admit(r); err != nil {
				http.Error(w, err.Error(), prepareError(w, err))
				return
			}
		}
		a.pages.mu.RLock()
		of := a.pages.of[path]
		switch path {
		case MetricsPath:
			of = slices.Concat(of, a.pages.of[port])
		case allPath:
			of = slices.Concat(a.pages.of[MetricsPath], a.pages.of[port], a.pages.of[StreamsPath])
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
