package httpjson

import (
	"net/http"
	"slices"
	"sync"
)

// Router is a handler with routes of its own.
type Router interface {
	// Routes returns the patterns of all routes, in the syntax of http.ServeMux.
	Routes() []string
}

// Mux is an http.ServeMux that can list its routes, so that tests can visit all of them. The zero value is ready to use.
type Mux struct {
	http.ServeMux

	mu       sync.Mutex
	patterns []string
	routers  []Router
}

// Handle registers a handler. If that is a Router, its routes are listed instead of the pattern.
func (m *Mux) Handle(pattern string, h http.Handler) {
	m.ServeMux.Handle(pattern, h)
	m.mu.Lock()
	defer m.mu.Unlock()
	if router, ok := h.(Router); ok {
		m.routers = append(m.routers, router)
	} else {
		m.patterns = append(m.patterns, pattern)
	}
}

// HandleFunc registers a function as a handler.
func (m *Mux) HandleFunc(pattern string, h http.HandlerFunc) { m.Handle(pattern, h) }

// Routes implements Router. The result is sorted.
func (m *Mux) Routes() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := slices.Clone(m.patterns)
	for _, router := range m.routers {
		all = append(all, router.Routes()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
