package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"runtime/pprof"
	"slices"

	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/util/prom"
)

// Diagnostics is the response to GET /diagnostics.
type Diagnostics struct {
	Nodes   []NodeDiagnostics `json:"nodes"`
	Missing []core.NodeID     `json:"missing,omitempty" doc:"the nodes that did not respond"`
}

// NodeDiagnostics are the files that describe one node.
type NodeDiagnostics struct {
	Node  core.NodeID       `json:"node"`
	Files map[string][]byte `json:"files" doc:"the contents by name, in Base64"`
}

const localDiagnosticsPath = httpjson.Prefix + "diagnostics/local" // for other nodes

// ServeDiagnostics adds the route for support bundles. settings must not contain secrets.
func (a *Admin) ServeDiagnostics(settings map[string]string) {
	a.mux.HandleFunc("GET "+localDiagnosticsPath, a.servePeers(func(c *side, r *http.Request) (any, error) {
		return a.localDiagnostics(r.Context(), c, settings), nil
	}))
	a.Route(httpjson.Read(spec("GET diagnostics", httpjson.Administrator, "Get the settings, metrics and profiles of all nodes"),
		func(r *httpjson.Request, _ httpjson.None) (Diagnostics, error) {
			c := a.side.Load()
			parts := monitor.FanOut(r.Context(), c.Cluster(), func(*core.NodeInfo) bool { return true }, func(n core.NodeInfo) (NodeDiagnostics, error) {
				if n.Self {
					return a.localDiagnostics(r.Context(), c, settings), nil
				}
				return monitor.Decode[NodeDiagnostics](c.nodes.Poll(r.Context(), n, localDiagnosticsPath))
			})
			var d Diagnostics
			for _, part := range parts {
				if part.Err != nil {
					d.Missing = append(d.Missing, part.Node)
				} else {
					d.Nodes = append(d.Nodes, part.V)
				}
			}
			return d, nil
		}))
}

// localDiagnostics collects what it can, and lists the failures in a file. The profiles have only stack traces and
// counts, so they contain nothing of the messages in memory.
func (a *Admin) localDiagnostics(ctx context.Context, c *side, settings map[string]string) NodeDiagnostics {
	files := map[string][]byte{}
	text, err := json.MarshalIndent(settings, "", "  ")
	files["settings.json"] = text
	for _, name := range []string{"goroutine", "heap"} {
		var profile bytes.Buffer
		err = errors.Join(err, pprof.Lookup(name).WriteTo(&profile, 0))
		files[name+".pprof"] = profile.Bytes()
	}
	a.pages.mu.RLock()
	sources := slices.Concat(a.pages.of[MetricsPath], a.pages.of[onHTTPPort])
	a.pages.mu.RUnlock()
	var page prom.Page
	for _, add := range sources {
		err = errors.Join(err, add(ctx, nil, &page))
	}
	files["metrics.txt"] = page.Text
	if err != nil {
		files["errors.txt"] = []byte(err.Error())
	}
	return NodeDiagnostics{c.Self().Node, files}
}
