package monitor

import (
	"context"
	"net/url"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/counters"
	"trine/internal/service/messages"
	"trine/internal/service/timeseries"
)

// Source is a protocol's front end on this node: see the package's comment.
type Source interface {
	Protocol() sharing.Protocol
	// Groups gives the groups that this node coordinates, with their Members and Partitions.
	Groups(ctx context.Context) ([]Group, error)
	// Clients gives the connections that clients have to this node.
	Clients(ctx context.Context) ([]Client, error)
}

// PartPath is where nodes ask each other for the lists that Survey.Here gives, by the parameter of.
const PartPath = "/api/trine/v1/part"

// The values of the parameter of.
const (
	ofGroups       = "groups"
	ofClients      = "clients"
	ofFigures      = "figures" // of the streams that it leads
	ofQueue        = "queue"   // what is not settled in one that it leads
	ofHistory      = "history" // of an object's streams that it leads
	ofReadings     = "readings"
	ofInFlight     = "inflight"
	ofTransactions = "transactions"
	ofSeries       = "series" // long-term samples for a Chart
)

// Survey answers for the whole cluster. Safe for any goroutine.
type Survey struct {
	Messages *messages.Browser

	core         front.Core
	nodes        *auth.Nodes
	sources      []Source
	traffic      *counters.Tally
	leaders      Leaders
	shares       *sharing.Book // nil until SetShares
	sampler      *sampler
	changes      atomic.Uint64 // of streams
	figures      Kept[*figures]
	groups       Kept[groupList]
	clients      Kept[List[Client]]
	transactions Kept[*transactionList]
	lags         lags // used by requests for groups
	commits      commitSampler
	totals       historyCache // of the whole cluster
	stops        []func()     // of the samplers
	inspection   inspection
	expiries     expiries
	ctx          context.Context // ends with Close

	recorder atomic.Pointer[recorder] // nil until Record
	charts   charts

	mu        sync.Mutex // guards objects and histories
	objects   objects
	histories recentlyUsed[core.StreamID, historyCache] // by an object's first stream
}

// List is what all nodes told together, and those of which there is no answer.
type List[T any] struct {
	Items  []T
	Silent []core.NodeID
}

// New begins to take samples of what this node leads, until Close. Without traffic nobody says how much
// clients are given.
func New(c front.Core, nodes *auth.Nodes, sources []Source, traffic *counters.Tally) *Survey {
	s := &Survey{core: c, nodes: nodes, sources: sources, traffic: traffic}
	ctx, cancel := context.WithCancel(context.Background())
	s.ctx, s.stops, s.inspection.warnings = ctx, []func(){cancel}, map[int][]Warning{}
	s.sampler = &sampler{core: c, given: traffic, led: map[core.StreamID]*track{}}
	s.charts.store = timeseries.New()
	s.Messages = messages.NewBrowser(c, nodes, PartPath+"?of="+ofQueue+"&")
	c.Streams().Watch("", func(*core.Stream, bool) { s.changes.Add(1) })
	s.figures.Ask = s.askFigures
	s.groups.Ask = s.askGroups
	s.transactions.Ask = s.askTransactions
	s.clients.Ask = func(ctx context.Context) (List[Client], error) {
		return join(ctx, s, ofClients, s.ownClients)
	}
	s.stops = append(s.stops, counters.StartSampler(c.Cluster(), s.sample))
	if len(sources) > 0 {
		s.stops = append(s.stops, s.sampleCommits())
	}
	return s
}

// Leaders asks the leaders of all streams about their replicas. The result returns one leader's survey
// for core.Outlook.Promise.
type Leaders func(ctx context.Context) func(*core.Stream) *core.Survey

// JudgeBy sets the source of replica progress, without which the promises of replicated objects are unknown.
// Call it before the first request.
func (s *Survey) JudgeBy(leaders Leaders) { s.leaders = leaders }

// Leaders calls the function that was passed to JudgeBy.
func (s *Survey) Leaders(ctx context.Context) func(*core.Stream) *core.Survey {
	if s.leaders == nil {
		return func(*core.Stream) *core.Survey { return nil }
	}
	return s.leaders(ctx)
}

// Close ends the samples.
func (s *Survey) Close() {
	for _, stop := range s.stops {
		stop()
	}
}

// Groups gives the groups of all nodes, in no order. The list is shared.
func (s *Survey) Groups(ctx context.Context) (List[Group], error) {
	l, _, err := s.groups.Get(ctx)
	return l.List, err
}

// GroupsNow asks for them anew, for who does not find one: it may be newer than the list that is kept.
func (s *Survey) GroupsNow(ctx context.Context) (List[Group], error) {
	s.groups.Forget()
	return s.Groups(ctx)
}

// Clients gives the clients of all nodes, in no order. The list is shared.
func (s *Survey) Clients(ctx context.Context) (List[Client], error) {
	l, _, err := s.clients.Get(ctx)
	return l, err
}

// ClientsNow asks for them anew.
func (s *Survey) ClientsNow(ctx context.Context) (List[Client], error) {
	s.clients.Forget()
	return s.Clients(ctx)
}

// Here gives this node's part of a list, for another node.
func (s *Survey) Here(ctx context.Context, q url.Values) (any, error) {
	switch q.Get("of") {
	case ofGroups:
		return s.ownGroups(ctx, false)
	case ofClients:
		return s.ownClients(ctx)
	case ofFigures:
		if q.Has("logs") {
			return s.sampler.logReport(ctx)
		}
		return s.report(ctx)
	case ofSeries:
		return s.tellSeries(q)
	case ofReadings:
		return s.ownReadings(ctx, sharing.Protocol(q.Get("protocol")))
	case ofInFlight:
		return s.ownInFlight(ctx)
	case ofTransactions:
		return s.ownTransactions(ctx)
	case ofQueue:
		return s.Messages.Queues.Answer(ctx, q)
	case ofHistory:
		return s.ownHistory(&Object{Protocol: sharing.Protocol(q.Get("protocol")), VHost: q.Get("vhost"), Name: q.Get("name")}), nil
	}
	return nil, &core.Error{Op: "collect report", Name: q.Get("of"), Kind: core.NotExist}
}

// ownGroups gives the groups of this node; whole: those too that every node knows.
func (s *Survey) ownGroups(ctx context.Context, whole bool) ([]groupReport, error) {
	groups, err := told(s, func(from Source) ([]Group, error) {
		if e, is := from.(Everywhere); is && e.Everywhere() && !whole {
			return nil, nil
		}
		return s.groupsOf(ctx, from)
	})
	reports := make([]groupReport, len(groups))
	for i := range groups {
		reports[i] = groupReport{groups[i], s.commits.rate(&groups[i])}
	}
	return reports, err
}

func (s *Survey) ownClients(ctx context.Context) ([]Client, error) {
	return told(s, func(from Source) ([]Client, error) { return from.Clients(ctx) })
}

// told asks all sources.
func told[T any](s *Survey, ask func(Source) ([]T, error)) ([]T, error) {
	all := []T{}
	for _, from := range s.sources {
		one, err := ask(from)
		if err != nil {
			return nil, err
		}
		all = append(all, one...)
	}
	return all, nil
}

// join adds the other nodes' parts to this one's.
func join[T any](ctx context.Context, s *Survey, of string, own func(context.Context) ([]T, error)) (l List[T], err error) {
	parts, silent := Gather[[]T](ctx, s.core.Cluster(), s.nodes, PartPath+"?of="+of)
	if l.Items, err = own(ctx); err != nil {
		return l, err
	}
	for _, p := range parts {
		l.Items = append(l.Items, p.V...)
	}
	l.Silent = silent
	return l, nil
}
