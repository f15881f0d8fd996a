package httpjson

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"trine/internal/service/operation"
)

// Planning has the query parameters that every administrative change accepts.
type Planning struct {
	DryRun  bool   `query:"dry_run" doc:"return the plan, and change nothing"`
	Confirm string `query:"confirm" doc:"the confirmation of an earlier plan; the request fails if it would now destroy much more"`
}

// Run returns the plan of a dry run. Otherwise, it checks the confirmation, applies the steps, and returns no plan.
func (p Planning) Run(ctx context.Context, steps *operation.Steps) (*operation.Plan, error) {
	if p.Confirm != "" {
		if err := steps.Plan().Check(p.Confirm); err != nil {
			return nil, err
		}
	}
	if p.DryRun {
		return steps.Plan(), nil
	}
	return nil, steps.Apply(ctx)
}

const (
	// PlanPrefix replaces "/api/" in the path of a change to make it a dry run. Nodes of the previous release ignore the
	// parameter dry_run, but do not know this path, so it is safe during a rolling upgrade.
	PlanPrefix = "/api/trine/plan/"
	// PlanHeader is set in each response to such a request.
	PlanHeader = "Trine-Plan"
)

// WithPlanPrefix returns a handler that turns the requests below PlanPrefix into dry runs.
func WithPlanPrefix(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rest, ok := strings.CutPrefix(r.URL.EscapedPath(), PlanPrefix); ok {
			r = r.Clone(r.Context())
			r.URL.RawPath = "/api/" + rest
			r.URL.Path, _ = url.PathUnescape(r.URL.RawPath) // EscapedPath returns a valid encoding
			r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&dry_run=true", "&")
			w.Header().Set(PlanHeader, "1")
		}
		next.ServeHTTP(w, r)
	})
}
