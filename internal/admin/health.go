package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"trine/internal/admin/health"
	"trine/internal/admin/metrics"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/monitor"
	"trine/internal/front/prom"
)

// ready answers GET /readyz: whether the node serves clients and reaches a metadata quorum. With
// ?replicas=in-sync, its replicas must also have been in sync once since the node started. With ?role=primary,
// the cluster must not be a standby.
func (a *Admin) ready(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if v := query.Get("replicas"); query.Has("replicas") && v != "in-sync" {
		http.Error(w, fmt.Sprintf("invalid value replicas=%q (use replicas=in-sync)", v), http.StatusBadRequest)
		return
	}
	if v := query.Get("role"); query.Has("role") && v != "primary" {
		http.Error(w, fmt.Sprintf("invalid value role=%q (use role=primary)", v), http.StatusBadRequest)
		return
	}
	c, err := a.seam()
	if err == nil {
		err = front.Refresh(r.Context(), c.Cluster())
	}
	if err == nil {
		err = a.checkRole(query)
	}
	if err == nil && query.Has("replicas") {
		err = c.health.AwaitInitialSync()
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Write([]byte("ready\n"))
}

// health answers GET /health. ?names= limits the names in each list. ?streams= adds the streams with that
// prefix, and ?streams_up_to=N adds all of them if there are at most N.
func (a *Admin) health(c *side, r *http.Request) (any, error) {
	q := r.URL.Query()
	names, err := strconv.Atoi(cmp.Or(q.Get("names"), "5"))
	if err != nil || names < 1 {
		return nil, &core.Error{Op: "parse parameter", Name: "names", Kind: core.Invalid, Detail: "must be a positive integer"}
	}
	few, err := number(q, "streams_up_to", 0)
	if err != nil {
		return nil, err
	}
	if q.Has("streams") {
		few = math.MaxInt
	}
	h, all := c.health.Check(r.Context(), names, int(few))
	h.Streams = slices.DeleteFunc(all, func(s health.Stream) bool { return !strings.HasPrefix(s.Name, q.Get("streams")) })
	return h, nil
}

// riskNames is how many queues and topics each list has unless max= says another number.
const riskNames = 100

// risk answers what the failure of the nodes ?without=N,M and of the zones ?zone=A would mean.
func (a *Admin) risk(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	q := r.URL.Query()
	names, err := number(q, "max", riskNames)
	if err != nil {
		return nil, err
	}
	return c.health.Risk(r.Context(), q, int(max(names, 0)), v.Sees)
}

// healthMetrics is the source of the metrics about the cluster's health. They are zero while the node does not serve.
func (a *Admin) healthMetrics(ctx context.Context, _ url.Values, p *prom.Page) error {
	var h metrics.Health
	if c, err := a.seam(); err == nil {
		h = c.health.Metrics(ctx)
	}
	h.AddTo(p)
	return nil
}
