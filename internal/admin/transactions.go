package admin

import (
	"net/http"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/monitor"
)

func (a *Admin) routeTransactions() {
	a.mux.HandleFunc("DELETE /api/trine/v1/transaction", a.view(a.abortTransaction))
	a.mux.HandleFunc("POST "+monitor.AbortPath, a.servePeers(a.abortForNode))
}

// abortTransaction requires the transaction's start time, so that it never aborts a later one with the same ID.
func (a *Admin) abortTransaction(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	q := r.URL.Query()
	started, err := strconv.ParseInt(q.Get("started"), 10, 64)
	if err != nil || q.Get("protocol") == "" || q.Get("id") == "" {
		return nil, core.Fail("abort transaction", core.Invalid,
			"the parameters protocol, id and started are required; take them from GET /api/trine/v1/transactions")
	}
	t, err := c.survey.FindTransaction(r.Context(), v, sharing.Protocol(q.Get("protocol")), q.Get("id"), started)
	if err != nil {
		return nil, err
	}
	if err := c.allows(r, v, t.AbortNeed()); err != nil {
		return nil, err
	}
	return done{}, c.survey.Abort(r.Context(), t)
}

// abortForNode aborts a transaction at the request of another node.
func (a *Admin) abortForNode(c *side, r *http.Request) (any, error) {
	return done{}, c.survey.AbortHere(r.Context(), r.URL.Query())
}
