package admin

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/standby/driver"
)

// fencedLink is the driver and the runner of a link that stores its password.
type fencedLink struct{}

func (fencedLink) Create(_ context.Context, _ string, s links.Spec, _ auth.Principal) (json.RawMessage, []core.Change, error) {
	config, err := json.Marshal(s)
	return config, nil, err
}

func (fencedLink) Update(_ context.Context, _ links.Link, s links.Spec) (json.RawMessage, error) {
	return json.Marshal(s)
}

func (fencedLink) Command(_ context.Context, verb string, _ json.RawMessage, by auth.Principal) (any, error) {
	return driver.Result{Warnings: []string{verb + " by " + by.User}}, nil
}

func (l fencedLink) Start(links.Link, core.Change) links.Runner { return l }
func (fencedLink) Describe(links.Link) links.Status             { return links.Status{Phase: "fenced"} }
func (l fencedLink) Status(context.Context) (links.Status, error) {
	return l.Describe(links.Link{}), nil
}
func (fencedLink) Delete(context.Context, bool) ([]core.Change, error) { return nil, nil }
func (fencedLink) Stop()                                               {}

func TestLinkRoutesCheckPermissionsAndHideCredentials(t *testing.T) {
	b, log := fronttest.New(), slog.New(slog.DiscardHandler)
	defer b.Close()
	gate, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	a := New(log)
	m := links.NewManager(links.Options{Core: b, Events: a.Events(), Log: log})
	m.Register(links.Standby, fencedLink{})
	a.ServeLinks(m)
	a.Begin(b, gate, nil)
	defer a.End()
	m.Start()
	defer func() { _ = m.Shutdown(context.Background()) }()
	server := httptest.NewServer(a)
	defer server.Close()
	users(t, b, map[string]string{"admin": "administrator", "monitor": "monitoring", "manager": "management", "app": ""})

	const spec = `"kind":"standby","from":["https://east"],"password":"hunter2"}`
	levels := []string{"", "app", "manager", "monitor", "admin"}
	for _, c := range []struct {
		user, request, body string // user has the lowest level that is sufficient
		status              int
		want                string
	}{
		{"manager", "GET role", "", 200, "{}"},
		{"admin", "POST links", `{"name":"dr","color":1}`, 400, "unknown field"},
		{"admin", "POST links", `{"name":"dr",` + spec, 201, `"state": "fenced"`},
		{"admin", "POST links", `{"name":"dr",` + spec, 409, "already exists"},
		{"admin", "PUT links/dr", "{" + spec, 200, `"name": "dr"`},
		{"monitor", "GET links", "", 200, `"name": "dr"`},
		{"monitor", "GET links/dr", "", 200, "trine link rejoin dr"},
		{"monitor", "GET links/other", "", 404, "not found"},
		{"monitor", "GET health", "", 200, `"verdict": "critical"`},
		{"monitor", "GET events?kind=link", "", 200, "was created"},
		{"manager", "GET role", "", 200, "This cluster is fenced"},
		{"admin", "POST links/dr/rejoin", "", 200, "rejoin by admin"},
		{"admin", "POST links/dr/rejoin", "[]", 400, "must be an object"},
		{"admin", "POST links/dr/cutover", `{"dryrun":true}`, 400, "unknown field"},
		{"admin", "POST links/dr/cutover", `{"abort":true,"dry_run":true}`, 400, "cannot be combined"},
		{"admin", "POST links/dr/cutover", `{"abort":true,"topics":["a"]}`, 400, "cannot be combined"},
		{"admin", "POST links/dr/cutover", `{"timeout_ms":-1}`, 400, "must not be negative"},
		{"admin", "POST links/dr/cutover", `{"dry_run":true}`, 400, "is a standby link"},
		{"admin", "DELETE links/dr?force=maybe", "", 400, "true or false"},
		{"admin", "DELETE links/dr", "", 204, ""},
		{"monitor", "GET links", "", 200, `"items": []`},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		for _, user := range levels {
			status, body := askAs(t, user, server.URL, method, "/api/trine/v1/"+path, c.body)
			if user == c.user {
				if status != c.status || !strings.Contains(body, c.want) || strings.Contains(body, "hunter2") {
					t.Errorf("%s: %d %s", c.request, status, body)
				}
				break
			}
			if status != 401 && status != 403 {
				t.Errorf("%s as %q: %d %s", c.request, user, status, body)
			}
		}
	}
	if status, _ := askAs(t, "admin", server.URL, "POST", links.NodePath, `{"op":"status"}`); status != 401 {
		t.Errorf("a user's request to the nodes' route: %d", status)
	}
}

func TestStartingNodeDoesNotReportMissingRoutes(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler))
	for _, fallback := range []string{"/", "/api/"} {
		a.Handle(fallback, http.NotFoundHandler())
		for _, method := range []string{"GET", "POST"} {
			w := httptest.NewRecorder()
			if a.ServeHTTP(w, httptest.NewRequest(method, httpjson.Prefix+"links/dr", nil)); w.Code != http.StatusServiceUnavailable {
				t.Errorf("%s with the fallback %s: status %d", method, fallback, w.Code)
			}
		}
	}
}
