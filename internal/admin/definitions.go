package admin

import (
	"context"
	"encoding/json"
	"time"

	"trine/internal/admin/acls"
	"trine/internal/admin/await"
	"trine/internal/service/auth"
	"trine/internal/service/definitions"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// definitionsTimeout limits the export or the application of definitions.
const definitionsTimeout = 30 * time.Minute

type applyQuery struct {
	Prune bool `query:"prune" doc:"delete what a section of the document lacks, unless it can store messages"`
}

func (a *Admin) routeDefinitions() {
	a.Route(
		httpjson.Read(httpjson.Spec{Pattern: "GET definitions", Access: httpjson.Administrator, Timeout: definitionsTimeout,
			Summary: "Export the definitions, including credentials"}, a.exportDefinitions),
		httpjson.Change(httpjson.Spec{Pattern: "POST definitions", Access: httpjson.Administrator, Timeout: definitionsTimeout,
			Summary: "Make the cluster match a document of definitions", BodyLimit: definitions.SizeMax}, a.planDefinitions),
	)
}

// providers returns all providers of definitions. Blocks and deny rules come first, so that they precede their users.
func (a *Admin) providers() []definitions.Provider {
	c := a.side.Load()
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	return append([]definitions.Provider{acls.Provider{Gate: c.gate, Cluster: c.Cluster()}}, a.table.providers...)
}

// syncMetadata waits until this node has the current cluster metadata. It fails if the node cannot reach a majority.
func (a *Admin) syncMetadata(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, await.Timeout)
	defer cancel()
	return synced(ctx, a.side.Load().Cluster())
}

func (a *Admin) exportDefinitions(r *httpjson.Request, _ httpjson.None) (map[string]any, error) {
	if err := a.syncMetadata(r.Context()); err != nil { // an outdated export could later prune what it lacks
		return nil, err
	}
	return definitions.Export(r.Context(), a.providers(), definitions.Request{Caller: r.Caller, Client: auth.InfoOf(r.Request)})
}

func (a *Admin) planDefinitions(r *httpjson.Request, q applyQuery, sections map[string]json.RawMessage) (*operation.Op[*operation.Plan], error) {
	if err := a.syncMetadata(r.Context()); err != nil { // an isolated node would report a match that it cannot know
		return nil, err
	}
	steps, err := definitions.Plan(r.Context(), a.providers(),
		definitions.Request{Caller: r.Caller, Client: auth.InfoOf(r.Request), Sections: sections, Prune: q.Prune})
	return &operation.Op[*operation.Plan]{Steps: steps, Result: steps.Plan()}, err
}
