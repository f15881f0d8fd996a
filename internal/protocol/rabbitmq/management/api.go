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
	"trine/internal/front/auth"
	"trine/internal/front/monitor"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/transfer"
)

// answerMax is how long a request waits for the cluster.
const answerMax = 10 * time.Second

// inspectMax is how long a list waits for one queue's counts.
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
}

// failure is an answer other than 200.
type failure struct {
	status int
	reason string
}

func (f *failure) Error() string { return f.reason }

var (
	errNone = &failure{http.StatusNotFound, "Not Found"}
	created = &failure{status: http.StatusCreated}
	done    = &failure{status: http.StatusNoContent}
)

// refused says that a request cannot be what was meant.
func refused(reason string) *failure { return &failure{http.StatusBadRequest, reason} }

// New makes the handler; it wants the paths below /api/.
func New(f *amqp091.Front, o Options) *Server {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Short == nil {
		o.Short = func() bool { return false }
	}
	s := &server{f: f, o: o, log: o.Log, sampler: newSampler(f), others: auth.NewNodes(f.Core().Cluster(), o.Call),
		since: time.Now(), build: build()}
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
	r.Body = http.MaxBytesReader(w, r.Body, bodyMaxOf(r))
	v, err := s.serve(r)
	var f *failure
	var t *trouble
	var l *located
	var m *moved
	switch {
	case err == nil:
		if d, ok := v.(*download); ok {
			w.Header().Set("Content-Disposition", "attachment; filename="+d.name)
			v = d.v
		}
		answer(w, http.StatusOK, v)
	case errors.As(err, &t):
		auth.ExplainTokenDenial(w.Header(), err)
		answer(w, t.Status, t.Body)
	case errors.As(err, &m):
		w.Header().Set("Location", m.to)
		w.WriteHeader(http.StatusSeeOther)
	case errors.As(err, &l):
		w.Header().Set("Location", l.at)
		w.WriteHeader(http.StatusCreated)
	case errors.As(err, &f) && f.reason == "":
		if f.status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Basic realm="RabbitMQ Management"`)
		}
		w.WriteHeader(f.status)
	case errors.As(err, &f):
		answer(w, f.status, problem(f.status, f.reason))
	case core.KindOf(err) == core.NotWritable:
		answer(w, http.StatusConflict, problem(http.StatusConflict, err.Error()))
	default:
		answer(w, http.StatusInternalServerError, problem(http.StatusInternalServerError, err.Error()))
	}
}

// problems are the names of what may go wrong, as RabbitMQ has them.
var problems = map[int]string{http.StatusBadRequest: "bad_request",
	http.StatusNotFound:         "Object Not Found",
	http.StatusMethodNotAllowed: "method_not_allowed", http.StatusConflict: "conflict",
	http.StatusInternalServerError: "internal_server_error",
	http.StatusServiceUnavailable:  "service_unavailable"}

func problem(status int, reason string) map[string]string {
	return map[string]string{"error": problems[status], "reason": reason}
}

func answer(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // a client that is gone is nobody's trouble
}

// wait asks the cluster for something and answers with success.
func (s *server) wait(c *call, ask func(func(error)), success *failure) error {
	ctx, cancel := context.WithTimeout(c.Context(), answerMax)
	defer cancel()
	told := make(chan error, 1)
	ask(func(err error) { told <- err })
	select {
	case err := <-told:
		switch core.KindOf(err) {
		case core.OK:
			return success
		case core.NotExist:
			return errNone
		case core.Invalid:
			return refused(err.Error())
		case core.Conflict:
			return &failure{http.StatusConflict, "concurrent modification; retry"}
		}
		return err
	case <-ctx.Done():
		return &failure{http.StatusServiceUnavailable, "timed out waiting for the cluster"}
	}
}
