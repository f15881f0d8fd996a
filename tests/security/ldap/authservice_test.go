//go:build full

package ldap

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// authService is the HTTP service of one setup. An attempt's answer is a body, a status followed by a body, or "307"
// for a redirect to a URL that allows everything.
type authService struct {
	setup *setup
	url   string

	mu       sync.Mutex
	requests map[*attempt][]string
}

func startAuthService(t *testing.T, s *setup) *authService {
	service := &authService{setup: s, requests: map[*attempt][]string{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm() // an invalid form has no username
		i := slices.IndexFunc(s.attempts, func(a *attempt) bool { return slices.Equal(r.Form["username"], []string{a.sentName()}) })
		if i < 0 {
			t.Errorf("setup %d: request for an unknown user: %s %v", s.number, r.URL.Path, r.Form)
			return
		}
		service.record(s.attempts[i], r)
		service.answer(s.attempts[i], w, r)
	}))
	t.Cleanup(server.Close)
	if service.url = server.URL; s.down == "http" {
		service.url = "http://127.0.0.1:" + closedPort
	}
	return service
}

func (s *authService) answer(a *attempt, w http.ResponseWriter, r *http.Request) {
	name := path.Base(r.URL.Path)
	body := a.answers[name]
	switch {
	case name == "redirected":
		body = "allow"
	case name == "user" && a.checksPassword && r.Form.Has("password") && r.Form.Get("password") != generatedPassword:
		body = "deny"
	}
	first, rest, _ := strings.Cut(body, " ")
	if status, err := strconv.Atoi(first); err == nil {
		w.Header().Set("Location", s.url+"/redirected?"+r.URL.RawQuery)
		w.WriteHeader(status)
		body = rest
	}
	_, _ = io.WriteString(w, body)
}

// record remembers a request. To keep the recording short, $NAME and $PASSWORD stand for what the client has sent.
func (s *authService) record(a *attempt, r *http.Request) {
	form := url.Values{}
	for name, values := range r.Form {
		for _, value := range values {
			switch {
			case strings.HasSuffix(name, "username") && value == a.sentName():
				value = "$NAME"
			case value == generatedPassword:
				value = "$PASSWORD"
			}
			form.Add(name, value)
		}
	}
	query, _ := url.QueryUnescape(form.Encode()) // sorted by name
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests[a] = append(s.requests[a], r.Method+" "+r.URL.Path+"?"+strings.ReplaceAll(query, "\n", `\n`))
}

// distinctRequests returns an attempt's requests in the order of their first occurrence. How often a broker repeats
// one depends on its caches.
func (s *authService) distinctRequests(a *attempt) (distinct []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests[a] {
		if !slices.Contains(distinct, r) {
			distinct = append(distinct, r)
		}
	}
	return distinct
}
