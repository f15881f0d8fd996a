package management

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/util/uptime"
)

// answerMax is how long a request waits for the cluster.
const answerMax = 10 * time.Second

// inspectMax is how long a request waits for a queue's counts, unless slowQueueWait applies.
const inspectMax = time.Second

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

	Activity func() uint64 // see background.NewWindow; nil: imports do not give way to clients

	HasBucket bool // policies may enable tiered storage

	Transfers *transfer.Supervisor // runs shovels and federation links; nil: none are listed
	Autostart bool                 // Import starts the transfers that it defines

	// StreamAddress returns the address on which one of this node's stream listeners is open, or "". The metadata has
	// only the advertised address, also if the port was in use. It is optional.
	StreamAddress func(key string) string
}

// Server answers requests, and takes samples of what is counted until it is closed.
type Server = server

type server struct {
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

// putResult returns the result of a PUT request: err, or 201 for a new object and 204 for one that existed.
func putResult(existed bool, err error) (any, error) {
	if err != nil || existed {
		return nil, err
	}
	return emptyResponse{status: http.StatusCreated}, nil
}

// New makes the handler; it wants the paths below /api/.
func New(f *amqp091.Front, o Options) *Server {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Short == nil {
		o.Short = func() bool { return false }
	}
	s := &server{f: f, o: o, log: o.Log, sampler: newSampler(f), others: auth.NewNodes(f.Core().Cluster(), o.Call),
		since: uptime.Now(), build: build()}
	s.lengths.queues = map[core.StreamID]*lengthSeries{}
	return s
}

// Close ends what the server does by itself.
func (s *server) Close() {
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

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.peer(w, r) {
		return
	}
	r.Body = httpjson.LimitBody(w, r, bodyMaxOf(r))
	v, err := s.serve(r)
	if err != nil {
		writeError(w, s.explainTimeout(err))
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

func writeError(w http.ResponseWriter, err error) {
	var t *trouble
	switch {
	case errors.As(err, &t):
		auth.ExplainTokenDenial(w.Header(), err)
	case core.KindOf(err) == core.NotWritable:
		t = called(http.StatusConflict, "conflict", err.Error())
	default:
		t = called(http.StatusInternalServerError, "internal_server_error", err.Error())
	}
	if t.Body != nil {
		answer(w, t.Status, t.Body)
		return
	}
	if t.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="RabbitMQ Management"`)
	}
	w.WriteHeader(t.Status)
}

func answer(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache")
	w.WriteHeader(status)
	if list, ok := v.([]object); ok && len(list) > 0 {
		writeList(w, list)
		return
	}
	_ = json.NewEncoder(w).Encode(v) // a client that is gone is nobody's trouble
}
