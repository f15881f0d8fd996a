package admin

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/admin/bulkapi"
	"trine/internal/admin/drills"
	"trine/internal/admin/health"
	"trine/internal/admin/httpaudit"
	"trine/internal/admin/login"
	"trine/internal/admin/metrics"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/replicas"
	"trine/internal/front/socket"
	"trine/internal/protocol"
	"trine/internal/service/auditlog"
	"trine/internal/service/auth"
	"trine/internal/service/counters"
	"trine/internal/service/httpjson"
	"trine/internal/service/limits"
	"trine/internal/service/links"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
	"trine/internal/standby/driver"
)

// Name is the key of this listener's address in core.NodeInfo.Addresses.
const Name = auth.HTTPName

// Admin is the handler of a node's HTTP port. It answers from the start; what needs
// the node is answered with 503 until Begin.
type Admin struct {
	log     *slog.Logger
	mux     *httpjson.Mux
	side    atomic.Pointer[side]
	ending  atomic.Bool
	events  *events.Events
	roster  *socket.Roster
	room    func() (total, free int64) // of the disk; nil: not known
	loops   int                        // the number of event loops; 0 if unknown
	watcher atomic.Pointer[watcher]
	sources []monitor.Source // since before Begin, as what follows
	queues  monitor.Queues   // nil: no AMQP here
	traffic *counters.Tally
	bulk    bulkapi.Options // completed in Begin
	bulkAPI bulkapi.API     // set in Begin
	links   *links.Manager  // nil on a node without links
	login   login.Handler
	pages   pages
	guarded http.Handler // mux, but for what pages of other sites have browsers send

	historyPath string             // see SaveHistory
	sites       *driver.Driver     // see ServeSites
	tier        func() tier.Status // see SetTier
	limits      *limits.Limiter    // see ServeLimits
	audit       *auditlog.Store    // see ServeAudit
	work        front.Work         // see SetWork

	connected func(core.NodeID) bool // see SetConnected
	scanner   health.Scanner         // see SetScanner
	awaited   sync.Map               // see DelayReadiness; the keys are *error
	started   atomic.Bool            // see checkStarted
	synced    atomic.Bool            // see checkQuorum

	replicaSubjects  replicas.Registry
	certificates     func() []health.Certificate // see SetCertificates
	listenerSettings func() *ListenerSettings    // see SetListeners

	removed       context.Context // ends with ReportRemoval
	reportRemoval context.CancelFunc

	liveness liveness
	requests auth.OpenRequests
	table    table
	jobs     []func(user string) []protocol.Job // see ListJobs
}

// side is what the node gives once it serves.
type side struct {
	front.Broker
	gate   *auth.Gate
	nodes  *auth.Nodes
	shared *sharing.Book
	survey *monitor.Survey
	health *health.Checker
	bulk   *bulkapi.API
	drills *drills.Drills
	links  *links.Manager // may be nil

	sessions *login.Sessions

	cancel context.CancelFunc // ends what Begin started
}

// New makes the handler.
func New(log *slog.Logger) *Admin {
	a := &Admin{log: log, mux: new(httpjson.Mux), events: events.NewEvents(nil),
		roster: socket.NewRoster(), listenerSettings: func() *ListenerSettings { return nil }}
	a.events.Log = log
	a.removed, a.reportRemoval = context.WithCancel(context.Background())
	protection := http.NewCrossOriginProtection()
	protection.AddInsecureBypassPattern(login.PortalRoute) // its handler checks the origin
	a.guarded = nameDefaultExchange(httpaudit.Handler(a.events.Audit(), protection.Handler(forBrowsers(a.mux))))
	a.mux.HandleFunc("GET /livez", a.liveness.serve)
	a.mux.HandleFunc("GET /readyz", a.ready)
	a.Expose(MetricsPath, metrics.Runtime())
	a.Expose(MetricsPath, a.healthMetrics)
	a.mux.HandleFunc("GET "+MetricsPath, a.metrics)
	a.mux.HandleFunc("GET "+MetricsPath+"/", a.metrics)
	a.login = login.Handler{Sessions: a.sessions}
	a.login.AddRoutes(a.mux)
	a.mux.HandleFunc("GET "+health.NodePartPath, a.servePeers(a.nodePart))
	a.mux.HandleFunc("GET "+listenersPartPath, a.servePeers(a.listenersPart))
	a.mux.HandleFunc("GET "+electPath, a.servePeers(a.electCopy))
	a.mux.HandleFunc("POST "+electPath, a.servePeers(a.electCopy))
	a.mux.HandleFunc("GET "+monitor.PartPath, a.servePeers(a.part))
	a.routeViews()
	a.routeCluster()
	a.routeReplication()
	a.routeDefinitions()
	a.Route(httpjson.Read(spec("GET openapi.json", httpjson.AnyTag, "Get the OpenAPI description of this API"), a.describeAPI))
	a.routeObjects()
	a.routeBulk()
	a.mux.HandleFunc("POST "+endClientPath, a.servePeers(a.endForNode))
	a.routeDrills()
	a.routeAccessRules()
	a.routeBlockedUsers()
	a.routePassword()
	a.routeAudit()
	a.routeGroups()
	a.routeMessages()
	return a
}

// Begin says that the node serves, through which seam, who may do what, and how other
// nodes are called.
func (a *Admin) Begin(c front.Broker, g *auth.Gate, call auth.Call) {
	nodes := auth.NewNodes(c.Cluster(), call)
	s := &side{Broker: c, gate: g, nodes: nodes, shared: sharing.Open(c, a.log), survey: monitor.New(c, nodes,
		append(a.sources, &monitor.Connected{Node: c.Self().Node, List: a.localClients}), a.traffic), drills: drills.New(c),
		links: a.links, sessions: login.NewSessions(g, c.Cluster(), a.log)}
	s.health = health.NewChecker(health.Options{Core: c, Nodes: nodes, Links: a.links, Survey: s.survey, DiskSpace: a.room,
		EventLoops: a.loops, Tier: a.tier, Backends: g.BackendStatuses, Scanner: a.scanner, DefaultPassword: g.ExposesDefaultPassword,
		Subjects: &a.replicaSubjects, Certificates: a.certificates, Limits: a.limits})
	s.survey.Messages.Account = a.bulk.Account
	a.recordHistory(s.survey)
	s.survey.SetShares(s.shared)
	s.survey.JudgeBy(s.health.LeaderSurveys)
	ctx, cancel := context.WithCancel(context.Background())
	s.bulk = &a.bulkAPI
	*s.bulk = *a.newBulkAPI(ctx, s)
	go func() { // ends with the metadata's answer, or with End
		if err := nodes.Prepare(ctx); err != nil && ctx.Err() == nil {
			a.log.Debug("failed to create the secret for requests between nodes; the first request will retry", "err", err)
		}
	}()
	if self := front.SelfIn(c.Cluster().Nodes()); !self.Witness { // a witness has no clients that could be locked out
		g.MonitorBackends(ctx)
	}
	if a.listenerSettings != nil {
		go a.watchAdvertisedPorts(ctx, c)
	}
	stopped := a.enforceBlocks(ctx, g)
	s.cancel = func() {
		cancel()
		<-stopped
	}
	a.side.Store(s)
	a.watcher.Store(watch(c, a.events))
}

// End says that the node is stopping: it is ready no longer.
func (a *Admin) End() {
	a.ending.Store(true)
	if w := a.watcher.Swap(nil); w != nil {
		w.close()
	}
	if s := a.side.Load(); s != nil {
		s.cancel()
		s.drills.Close()
		s.survey.Close()
		s.nodes.Close()
	}
}

// Events is what this node remembers for operators: front ends add what they refuse.
func (a *Admin) Events() *events.Events { return a.events }

// Handle hangs another front end's handler beside these.
func (a *Admin) Handle(pattern string, h http.Handler) { a.mux.Handle(pattern, h) }

// Routes implements httpjson.Router.
func (a *Admin) Routes() []string { return a.mux.Routes() }

// ServeHTTP answers one request. A browser that knows a login sends it with whatever any page
// asks for, so changes are refused that come from pages elsewhere.
func (a *Admin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	httpjson.WithPlanPrefix(http.HandlerFunc(a.serveHTTP)).ServeHTTP(w, r)
}

func (a *Admin) serveHTTP(w http.ResponseWriter, r *http.Request) {
	if _, err := a.seam(); err != nil && a.lacksAPIRoute(r) { // a starting node has not added all routes yet
		httpjson.WriteProblem(w, http.StatusServiceUnavailable, core.KindOf(err), err)
		return
	}
	if a.ignoresDryRun(r) {
		httpjson.WriteProblem(w, http.StatusBadRequest, core.Invalid, errors.New("this endpoint has no dry run"))
		return
	}
	if a.side.Load() != nil && a.work != nil && strings.HasPrefix(r.URL.Path, "/api/") {
		ctx, cancel := context.WithTimeout(r.Context(), metadataWait)
		delayed := a.work.AwaitMetadata(ctx.Done())
		cancel()
		retransmitted := socket.HTTPRetransmitted(r, a.work)
		if (delayed || retransmitted) && !appliesLate(r) && socket.HTTPClientLeft(r) { // see socket.Abandoned
			httpjson.WriteProblem(w, http.StatusServiceUnavailable, core.Unavailable, socket.ErrAbandoned)
			return
		}
	}
	w, r, release := a.withAccount(w, r)
	defer release()
	r, finish := a.requests.Track(w, r)
	defer finish()
	a.guarded.ServeHTTP(w, auth.Remembered(r, a.events))
}

// appliesLate reports whether a request is served even if its client has abandoned it: it only reads, or it publishes.
func appliesLate(r *http.Request) bool {
	publishes := slices.Contains([]string{"publish", "messages", "produce"}, path.Base(r.URL.EscapedPath()))
	return r.Method == http.MethodGet || r.Method == http.MethodPost && publishes
}

// withAccount calls httpjson.WithAccount. A node has no account until it has started.
func (a *Admin) withAccount(w http.ResponseWriter, r *http.Request) (_ http.ResponseWriter, _ *http.Request, release func()) {
	if a.side.Load() == nil {
		return httpjson.WithAccount(w, r, nil)
	}
	return httpjson.WithAccount(w, r, a.bulk.Account)
}

// SetWork makes requests to the API wait until the node has every confirmed change. Call it before Begin.
func (a *Admin) SetWork(w front.Work) { a.work = w }

// metadataWait limits how long a request waits for current metadata, because a node must report its status even if it
// cannot catch up.
const metadataWait = 3 * time.Second

// lacksAPIRoute reports whether a request is for an API, and only a fallback handler matches it.
func (a *Admin) lacksAPIRoute(r *http.Request) bool {
	_, pattern := a.mux.Handler(r)
	for _, prefix := range []string{"/api/trine/", "/api/"} {
		if strings.HasPrefix(r.URL.Path, prefix) {
			return !strings.Contains(pattern, prefix)
		}
	}
	return false
}

// ForNodes gives the handler for the port where nodes call each other. It answers nobody
// else, whatever login he has: that port is open to more than the HTTP listener may be.
func (a *Admin) ForNodes() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s := a.side.Load(); s == nil || !s.nodes.Signed(r) {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		a.mux.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), fromNode{}, true)))
	})
}

func (a *Admin) seam() (*side, error) {
	if a.ending.Load() {
		return nil, &core.Error{Op: "handle request", Kind: core.Shut}
	}
	s := a.side.Load()
	if s == nil {
		return nil, &core.Error{Op: "handle request", Kind: core.Unavailable,
			Detail: "this node is starting and is waiting for its peers"}
	}
	return s, nil
}
