package admin

import (
	"context"

	"trine/internal/admin/bulkapi"
	"trine/internal/front/interop"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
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
	api := &a.bulkAPI
	unlimited := func(pattern, summary string) httpjson.Spec {
		return httpjson.Spec{Pattern: pattern, Access: httpjson.AnyTag, Summary: summary, Timeout: httpjson.NoTimeout}
	}
	subscribe := unlimited("POST bulk/subscribe", "Consume from a queue, with a frame for each line of the request")
	subscribe.FullDuplex = true
	a.Route(
		httpjson.Read(spec("GET bulk/target", httpjson.AnyTag, "Find a queue, topic or exchange, and the size limit of a batch"), api.DescribeTarget),
		httpjson.Stream[httpjson.Binary, bulk.Produced](unlimited("POST bulk/produce", "Store a batch of messages"), api.Produce),
		httpjson.Call(spec("POST bulk/seek", httpjson.AnyTag, "Get a cursor for each partition"), api.Seek),
		httpjson.Stream[bulk.Fetch, httpjson.Binary](unlimited("POST bulk/fetch", "Read a frame with messages and the new cursors"), api.Fetch),
		httpjson.Call(spec("POST bulk/commit", httpjson.AnyTag, "Commit the offsets of a group that has no members"), api.Commit),
		httpjson.Stream[httpjson.Binary, httpjson.Binary](subscribe, api.Subscribe),
	)
}

// newBulkAPI completes the options with what a serving node provides.
func (a *Admin) newBulkAPI(ctx context.Context, s *side) *bulkapi.API {
	o := a.bulk
	o.Cluster, o.Gate, o.Survey, o.Shares = s.Cluster(), s.gate, s.survey, s.shared
	return bulkapi.New(ctx, o)
}
