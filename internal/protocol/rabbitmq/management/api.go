package management

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"runtime/debug"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
	"trine/internal/util/uptime"
)

// bodyMax bounds what a request may send.
const bodyMax = 1 << 20

// Options are what the API is told. Zero fields take the defaults.
type Options struct {
	Dir   string                     // where the node keeps its data, as it is shown
	Disk  func() (free, least int64) // bytes there, and how many must stay free; nil: not shown
	TLS   []Secured                  // the node's listeners that speak TLS
	Short func() bool                // reports whether memory is short, so that clients are slowed down; nil: never
	Log   *slog.Logger
	Call  auth.Call // how other nodes are asked; nil: at their HTTP listeners

	Survey func() (*monitor.Survey, error) // for the progress of replicas; nil: they are judged by the metadata alone

	// DisconnectUser closes a user's connections of the protocols that this API does not list. It is optional.
	DisconnectUser func(ctx context.Context, caller auth.Principal, name, reason string) error

	Operations *operations.Service // nil: one without transfers or a bucket

	// StreamAddress returns the address on which one of this node's stream listeners is open, or "". The metadata has
	// only the advertised address, also if the port was in use. It is optional.
	StreamAddress func(key string) string
}

type object = apijson.Object

// Server serves the API, and samples the counters until it is closed. The handlers belong to one type for each subject.
type Server struct {
	ops     *operations.Service
	table   []route
	f       *amqp091.Front
	o       Options
	log     *slog.Logger
	sampler *sampler
	lengths lengths
	others  *auth.Nodes
	since   time.Time
	build   string

	httpLogins login.Counter
}

// emptyResponse is a handler's result for a response without a body. The result nil means 204 No Content.
type emptyResponse struct {
	status   int
	location string // optional
}

// New makes the handler; it wants the paths below /api/.
func New(f *amqp091.Front, o Options) *Server {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Short == nil {
		o.Short = func() bool { return false }
	}
	if o.Operations == nil {
		o.Operations = &operations.Service{Front: f, Log: o.Log}
	}
	s := &Server{f: f, ops: o.Operations, o: o, log: o.Log, sampler: newSampler(f), others: auth.NewNodes(f.Core().Cluster(), o.Call),
		since: uptime.Now(), build: build()}
	s.lengths.queues = map[core.StreamID]*lengthSeries{}
	s.table = slices.Concat(overviewAPI{s}.routes(), nodeAPI{s}.routes(), connectionAPI{s}.routes(), exchangeAPI{s}.routes(), queueAPI{s}.routes(),
		bindingAPI{s}.routes(), policyAPI{s}.routes(), parameterAPI{s}.routes(), healthAPI{s}.routes(), featureAPI{s}.routes(),
		userAPI{s}.routes(), permissionAPI{s}.routes(), vhostAPI{s}.routes(), limitAPI{s}.routes(), definitionAPI{s}.routes(),
		transferAPI{s}.shovelRoutes(), transferAPI{s}.federationRoutes(), streamAPI{s}.routes(), replicaAPI{s}.routes(), loginAPI{s}.routes())
	return s
}

// Close ends what the server does by itself.
func (s *Server) Close() {
	s.sampler.stop()
	s.others.Close()
}

// build says which Trine this is.
func build() string {
	if i, ok := debug.ReadBuildInfo(); ok {
		return "Trine " + i.Main.Version
	}
	return "Trine"
}

func answer(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache")
	w.WriteHeader(status)
	if list, ok := v.([]object); ok && len(list) > 0 {
		writeList(w, list)
		return
	}
	_ = json.NewEncoder(w).Encode(v) // it fails only if the client has disconnected
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.peer(w, r) {
		return
	}
	r.Body = httpjson.LimitBody(w, r, bodyMaxOf(r))
	v, err := s.serve(r)
	if err != nil {
		writeError(w, r, s.explainTimeout(err))
		return
	}
	switch v := v.(type) {
	case nil:
		w.WriteHeader(http.StatusNoContent)
	case emptyResponse:
		if v.location != "" {
			w.Header().Set("Location", v.location)
		}
		w.WriteHeader(v.status)
	case *download:
		w.Header().Set("Content-Disposition", "attachment; filename="+v.name)
		answer(w, http.StatusOK, v.v)
	default:
		answer(w, http.StatusOK, v)
	}
}

// explainTimeout adds the cause to a timeout if this node has lost the majority. It returns other errors unchanged.
func (s *Server) explainTimeout(err error) error {
	if err == error(apijson.ErrTimeout) && front.LacksMajority(front.SelfIn(s.ops.Cluster().Nodes())) {
		return apijson.Unavailable("timed out waiting for the cluster: this node cannot reach a majority of the nodes; run trine status")
	}
	return err
}

// writeError sends RabbitMQ's response for an error. It adds Trine's fields if the request uses Trine's extensions, or if
// it has changed something.
func writeError(w http.ResponseWriter, r *http.Request, err error) {
	var t *apijson.Error
	switch {
	case errors.As(err, &t):
		auth.ExplainTokenDenial(w.Header(), err)
	case core.KindOf(err) == core.NotWritable:
		t = apijson.NewError(http.StatusConflict, "conflict", err.Error())
	default:
		t = apijson.NewError(http.StatusInternalServerError, "internal_server_error", err.Error())
	}
	if t.Body == nil {
		if t.Status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Basic realm="RabbitMQ Management"`)
		}
		w.WriteHeader(t.Status)
		return
	}
	body, q := maps.Clone(t.Body), r.URL.Query()
	partial, isPartial := errors.AsType[*operation.PartialError](err)
	if isPartial {
		body["done"] = partial.Done
	}
	if isPartial || q.Has("dry_run") || q.Has("confirm") || q.Has("mode") || r.Header.Get(auth.ConsoleHeader) != "" {
		kind, message := apijson.Describe(err)
		if body["kind"] = kind.String(); message != t.Reason() {
			body["message"] = message
		}
	}
	answer(w, t.Status, body)
}

// outlook judges queues by the nodes as they are now.
func (s *Server) outlook() *forecast.Outlook {
	return forecast.NewOutlook(s.f.Core().Cluster().Nodes())
}
