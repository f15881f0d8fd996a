package admin

import (
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// startAdmin returns a serving node of a cluster of one, and its HTTP server.
func startAdmin(t *testing.T) (*Admin, *httptest.Server) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	a := New(slog.New(slog.DiscardHandler))
	a.Begin(b, g, nil)
	t.Cleanup(a.End)
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	return a, server
}

func TestRouteWithoutPlanRefusesDryRun(t *testing.T) {
	a, server := startAdmin(t)
	planned := map[string]bool{}
	for _, route := range a.table.routes {
		planned[route.Method()+" "+route.Path()] = route.Changes
	}
	for _, pattern := range a.Routes() {
		method, path, _ := strings.Cut(pattern, " ")
		rest, inAPI := strings.CutPrefix(regexp.MustCompile(`\{\w+\}`).ReplaceAllString(path, "x"), "/api/")
		if !inAPI || method == http.MethodGet || planned[pattern] {
			continue
		}
		status, text := ask(t, server.URL, method, httpjson.PlanPrefix+rest, "")
		if status != http.StatusBadRequest || !strings.Contains(text, "dry") {
			t.Errorf("%s: got %d %s, want a refusal of the dry run", pattern, status, text)
		}
	}
}

func TestOnlyNodesMaySendEmptyParameters(t *testing.T) {
	a, server := startAdmin(t)
	cluster := a.side.Load().Cluster()
	nodes := auth.NewNodes(cluster, func(core.NodeID) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) })
	defer nodes.Close()
	for _, path := range []string{"events?here=1&kind=&since=", "streams?brief=1&ends=1&name=&prefix="} {
		if body, err := nodes.Ask(t.Context(), cluster.Nodes()[0], http.MethodGet, httpjson.Prefix+path); err != nil {
			t.Errorf("%s from a node: %v: %s", path, err, body)
		}
		if status, text := ask(t, server.URL, http.MethodGet, httpjson.Prefix+path, ""); status != http.StatusBadRequest {
			t.Errorf("%s from a user: got %d %s, want 400", path, status, text)
		}
	}
}

func TestDescriptionAcceptsQueueAsNameOrObject(t *testing.T) {
	_, server := startAdmin(t)
	_, text := ask(t, server.URL, http.MethodGet, httpjson.Prefix+"openapi.json", "")
	type schema struct {
		Ref        string `json:"$ref"`
		Type       any
		AnyOf      []schema
		Properties map[string]schema
	}
	var description struct {
		Components struct{ Schemas map[string]schema }
	}
	if err := json.Unmarshal([]byte(text), &description); err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"from", "to"} {
		s := description.Components.Schemas["AdminMoveMessagesInput"].Properties[field]
		if s.Ref != "" || len(s.AnyOf) != 2 || s.AnyOf[0].Type != "string" || s.AnyOf[1].Ref == "" {
			t.Errorf("%s: got %+v, want a string or an object", field, s)
		}
	}
}
