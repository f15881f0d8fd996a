package admin

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"

	"trine/internal/admin/openapi"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/definitions"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// table has what this package and the protocols have registered. They do so while the node already responds.
type table struct {
	mu        sync.Mutex
	routes    []httpjson.Route
	providers []definitions.Provider
}

// Route adds endpoints to Trine's API. They respond with status 503 until Begin.
func (a *Admin) Route(routes ...httpjson.Route) {
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	a.table.routes = append(a.table.routes, routes...)
	for _, route := range routes {
		a.mux.Handle(route.Method()+" "+route.Path(), routeHandler(func(w http.ResponseWriter, r *http.Request) {
			s, err := a.seam()
			if err != nil {
				httpjson.WriteProblem(w, httpjson.Status(err), core.KindOf(err), err)
				return
			}
			httpjson.API{Gate: s.gate, Cluster: s.Cluster(), Nodes: s.nodes}.Serve(&route, w, r)
		}))
	}
}

// routeHandler serves an httpjson.Route, which either plans a dry run or refuses it.
type routeHandler http.HandlerFunc

func (h routeHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) { h(w, r) }

// ignoresDryRun reports whether r is a dry run that its handler would carry out, such as a logout. A handler whose pattern
// has no method has routes of its own, and checks their parameters itself.
func (a *Admin) ignoresDryRun(r *http.Request) bool {
	if r.Method == http.MethodGet || !r.URL.Query().Has("dry_run") {
		return false
	}
	handler, pattern := a.mux.Handler(r)
	_, typed := handler.(routeHandler)
	return !typed && strings.HasPrefix(pattern, r.Method+" ")
}

// viewer returns the serving node and the caller, for the handler of a route.
func (a *Admin) viewer(r *httpjson.Request) (*side, *monitor.Viewer) {
	s := a.side.Load()
	return s, monitor.ViewerOf(s.gate, r.Caller)
}

func (a *Admin) describeAPI(*httpjson.Request, httpjson.None) (json.RawMessage, error) {
	a.table.mu.Lock()
	routes := slices.Clone(a.table.routes)
	a.table.mu.Unlock()
	return json.Marshal(openapi.Describe(routes, front.SelfIn(a.side.Load().Cluster().Nodes()).Release))
}

// Define adds the provider of some sections of the definitions.
func (a *Admin) Define(p definitions.Provider) {
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	a.table.providers = append(a.table.providers, p)
}
