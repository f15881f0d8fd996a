package admin

import (
	"net/http"

	"trine/internal/front/interop/sharing"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

func (a *Admin) routeTransactions() {
	a.Route(httpjson.Change(spec("DELETE transaction", httpjson.AnyTag, "Abort an open transaction"), a.abortTransaction))
	a.mux.HandleFunc("POST "+monitor.AbortPath, a.servePeers(a.abortForNode))
}

// transactionQuery includes the start time, so that a request never aborts a later transaction with the same ID.
type transactionQuery struct {
	Protocol sharing.Protocol `query:"protocol" required:"true" enum:"kafka,rocketmq"`
	ID       string           `query:"id" required:"true"`
	Started  int64            `query:"started" required:"true" doc:"as in the list; status 409 means that the producer has started another transaction"`
}

func (a *Admin) abortTransaction(r *httpjson.Request, q transactionQuery, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	c, v := a.viewer(r)
	t, err := c.survey.FindTransaction(r.Context(), v, q.Protocol, q.ID, q.Started)
	if err == nil {
		err = r.Allow(t.AbortNeed())
	}
	if err != nil {
		return nil, err
	}
	return c.survey.PlanAbort(t)
}

// abortForNode aborts a transaction at the request of another node.
func (a *Admin) abortForNode(c *side, r *http.Request) (any, error) {
	return done{}, c.survey.AbortHere(r.Context(), r.URL.Query())
}
