package admin

import (
	"context"
	"net/http"

	"trine/internal/admin/bulkapi"
	"trine/internal/front/interop"
	"trine/internal/service/bulk"
	"trine/internal/service/monitor"
	"trine/internal/util/memory"
)

// ServeBulk registers a protocol for the bulk routes. It must be called before Begin.
func (a *Admin) ServeBulk(name interop.Protocol, p bulk.Protocol) { a.bulk.Protocols[name] = p }

// BulkProtocol returns a protocol that was registered with ServeBulk, or nil.
func (a *Admin) BulkProtocol(name interop.Protocol) bulk.Protocol { return a.bulk.Protocols[name] }

// LimitMemory sets the memory account, and the request size limit of the bulk routes. It must be called before Begin.
func (a *Admin) LimitMemory(account *memory.Account, requestMax int) {
	a.bulk.Account, a.bulk.RequestMax = account, min(requestMax, bulkapi.RequestBytesMax)
}

func (a *Admin) routeBulk() {
	a.bulk = bulkapi.Options{Protocols: map[interop.Protocol]bulk.Protocol{}, Subscribers: new(bulkapi.Subscribers),
		Authenticate: a.authenticate, CheckWritable: a.checkWritable}
	a.LimitMemory(memory.NewAccount(memory.BudgetMax), bulkapi.RequestBytesMax)
	a.mux.HandleFunc("GET /api/trine/v1/bulk/target", a.view(func(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
		return c.bulk.DescribeTarget(v, r)
	}))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/seek", a.view(func(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
		return c.bulk.Seek(v, r)
	}))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/commit", a.view(func(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
		return done{}, c.bulk.Commit(v, r)
	}))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/produce", a.transfer((*bulkapi.API).Produce))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/fetch", a.transfer((*bulkapi.API).Fetch))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/subscribe", bulkapi.FullDuplex(a.transfer((*bulkapi.API).Subscribe)))
}

// newBulkAPI completes the options with what a serving node provides.
func (a *Admin) newBulkAPI(ctx context.Context, s *side) *bulkapi.API {
	o := a.bulk
	o.Cluster, o.Gate, o.Survey, o.Shares = s.Cluster(), s.gate, s.survey, s.shared
	return bulkapi.New(ctx, o)
}

// transfer is like view for a handler that applies its own limits and writes its own response unless it fails.
func (a *Admin) transfer(fn func(*bulkapi.API, *monitor.Viewer, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := a.authenticate(r)
		if err == nil {
			err = fn(a.side.Load().bulk, v, w, r)
		}
		if err != nil {
			a.answer(func(*side, *http.Request) (any, error) { return nil, err })(w, r)
		}
	}
}
