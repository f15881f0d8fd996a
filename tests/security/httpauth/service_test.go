//go:build full

package httpauth

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
)

const password = "s3cret"

// service is a mock that accepts one password, and allows everything whose name does not contain "secret".
type service struct {
	url string

	mu       sync.Mutex
	requests []url.Values
	override func(url.Values) string // a response other than "" replaces the usual one; it may block
}

func startService(t *testing.T) *service {
	s := &service{}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm() // an invalid form has no password
	form := r.Form
	form.Set("path", r.URL.Path)
	s.mu.Lock()
	s.requests = append(s.requests, form)
	override := s.override
	s.mu.Unlock()
	response := "allow"
	switch {
	case r.URL.Path == "/user" && form.Get("password") == password:
		response = "allow management"
	case r.URL.Path == "/user", strings.Contains(form.Get("vhost")+form.Get("name")+form.Get("routing_key"), "secret"):
		response = "deny"
	}
	if override != nil {
		if other := override(form); other != "" {
			response = other
		}
	}
	_, _ = io.WriteString(w, response)
}

// respond overrides responses until the test ends.
func (s *service) respond(t *testing.T, override func(url.Values) string) {
	set := func(f func(url.Values) string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.override = f
	}
	set(override)
	t.Cleanup(func() { set(nil) })
}

// hold delays the requests that match a query until release is called with their response.
func (s *service) hold(t *testing.T, query string) (release func(response string)) {
	released, response := make(chan struct{}), ""
	s.respond(t, func(form url.Values) string {
		if !matches(form, query) {
			return ""
		}
		<-released
		return response
	})
	var once sync.Once
	release = func(r string) {
		once.Do(func() {
			response = r
			close(released)
		})
	}
	t.Cleanup(func() { release("") })
	return release
}

// await waits for a request that matches a query.
func (s *service) await(t *testing.T, query string) {
	t.Helper()
	poller.Until(t, "the service is asked "+query, func() bool { return s.count(query) > 0 })
}

func (s *service) count(query string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, form := range s.requests {
		if matches(form, query) {
			n++
		}
	}
	return n
}

// matches reports whether a request has all parameters of a query such as "name=q&permission=read".
func matches(form url.Values, query string) bool {
	for pair := range strings.SplitSeq(query, "&") {
		if name, value, _ := strings.Cut(pair, "="); form.Get(name) != value {
			return false
		}
	}
	return true
}
