package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/messages"
	"trine/internal/service/monitor"
)

// Core is the seam, with what only backups need of a node.
type Core interface {
	front.Core
	// Documents gives the documents of this node's copy of the catalog whose keys begin with prefix.
	Documents(prefix string) []core.Document
	// KeepSettled has the disk keep for so long what is settled meanwhile.
	KeepSettled(d core.Time, done func(error))
}

// Options are what a Server needs to know.
type Options struct {
	Release string
	Call    auth.Call // how other nodes are asked
	Offsets Offsets
	Budget  *socket.Budget                  // the node's memory budget; the default is a separate one
	Survey  func() (*monitor.Survey, error) // for the sizes in tiered storage; may be nil
	Bucket  bool                            // this node is configured for tiered storage
	HasUser func(name string) bool          // required to restore a virtual host
	Log     *slog.Logger
}

// Offsets has a consumer group go on from there, as survey.Survey.RestoreOffsets does.
type Offsets func(ctx context.Context, p sharing.Protocol, group string, at []monitor.Progress) error

// Server creates and restores backups. Routes returns its endpoints for users, and ServeHTTP serves other nodes:
//
//	GET  /api/trine/v1/backup/progress/local?id=ID              the Progress of a transfer on this node
//	GET  /api/trine/v1/backup/unsettled?stream=ID&from=OFFSET   messages.QueueState, of this node's copy
//	POST /api/trine/v1/backup/keep                              its disk keeps what is settled, for keepFor
type Server struct {
	c      Core
	o      Options
	nodes  *auth.Nodes
	queues messages.QueueQuery
	mux    *httpjson.Mux
	open   context.Context
	stop   context.CancelCauseFunc

	transfers  transfers
	committing sync.Mutex    // held by the goroutine that may use the cluster's restore lock
	resumed    chan struct{} // closed when resume has returned
}

// Path is the start of the paths of all endpoints.
const Path = "/api/trine/v1/backup"

// New makes the Server of a node.
func New(c Core, o Options) *Server {
	s := &Server{c: c, o: o, nodes: auth.NewNodes(c.Cluster(), o.Call), mux: new(httpjson.Mux), resumed: make(chan struct{})}
	s.queues = messages.QueueQuery{Core: c, Nodes: s.nodes, Route: Path + "/unsettled?", RangesMax: rangesMost, Backup: true}
	s.o.Budget = cmp.Or(o.Budget, socket.NewBudget(socket.NodeBytesMax))
	s.open, s.stop = context.WithCancelCause(context.Background())
	s.mux.HandleFunc("GET "+Path+"/progress/local", s.forNodes(s.localProgress))
	s.mux.HandleFunc("GET "+Path+"/unsettled", s.forNodes(s.tellUnsettled))
	s.mux.HandleFunc("POST "+Path+"/keep", s.forNodes(s.keep))
	go s.resume()
	return s
}

// Close ends what is under way, and idle connections.
func (s *Server) Close() {
	s.stop(&core.Error{Op: "back up", Kind: core.Shut})
	<-s.resumed
	s.nodes.Close()
}

// untilClosed gives the context of a request, which ends with the Server too.
func (s *Server) untilClosed(request context.Context) (ctx context.Context, cancel func()) {
	ctx, end := context.WithCancelCause(request)
	forget := context.AfterFunc(s.open, func() { end(context.Cause(s.open)) })
	return ctx, func() { forget(); end(nil) }
}

// NodeRoutes returns the patterns of the requests that ServeHTTP handles.
func (s *Server) NodeRoutes() []string { return s.mux.Routes() }

// ServeHTTP answers a request of another node.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.mux.ServeHTTP(w, r) }

// problem sends an error response.
func problem(w http.ResponseWriter, status int, err error) {
	httpjson.WriteProblem(w, status, core.KindOf(err), err)
}

func invalid(op, format string, args ...any) error {
	return core.Fail(op, core.Invalid, format, args...)
}

func (s *Server) forNodes(answer func(r *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !s.nodes.Signed(r) {
			problem(w, http.StatusUnauthorized, core.Fail("handle request", core.Denied, "this endpoint is restricted to cluster nodes"))
			return
		}
		v, err := answer(r)
		if err != nil {
			problem(w, http.StatusServiceUnavailable, err)
			return
		}
		_ = json.NewEncoder(w).Encode(v)
	}
}

// answerMax is how long the node is waited for.
const answerMax = 10 * time.Second

// readMax is how long a read is waited for. It includes the time after which tiered storage reports a slow bucket.
const readMax = answerMax + 10*time.Second

// await turns a callback into an answer. The callback may come later: it finds room and nobody.
func await[T any](ctx context.Context, ask func(done func(T, error))) (T, error) {
	return awaitFor(ctx, answerMax, ask)
}

func awaitFor[T any](ctx context.Context, most time.Duration, ask func(done func(T, error))) (T, error) {
	return limited(ctx, most, func(ctx context.Context) (T, error) { return front.Await(ctx, ask) })
}

// limited calls ask with a timeout, which it reports as an unavailable cluster.
func limited[T any](ctx context.Context, most time.Duration, ask func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	v, err := ask(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = core.Fail("contact cluster", core.Unavailable, "no response within %v", most)
	}
	return v, err
}

// awaitDone is like await, for a callback whose only result is an error.
func awaitDone(ctx context.Context, ask func(done func(error))) error {
	_, err := limited(ctx, answerMax, func(ctx context.Context) (any, error) { return nil, front.AwaitDone(ctx, ask) })
	return err
}

func (s *Server) sync(ctx context.Context) error { return awaitDone(ctx, s.c.Cluster().Sync) }

// read reads some batches of a stream, with the options set in r. It is not an error if from lies outside the
// stream: the answer says where the stream begins and ends.
func (s *Server) read(ctx context.Context, id core.StreamID, from core.Offset, r core.Read) (core.ReadAnswer, error) {
	r.BytesMax = cmp.Or(r.BytesMax, readBytes)
	r.Parts = []core.ReadPart{{Stream: id, From: from, BytesMax: r.BytesMax}}
	a, err := awaitFor(ctx, readMax, func(done func(core.ReadAnswer, error)) {
		s.c.Log().Read(r, func(as []core.ReadAnswer) { done(as[0], as[0].Err) })
	})
	if core.KindOf(err) == core.OutOfRange {
		err = nil
	}
	return a, err
}

// unsettled asks a node with a copy of a queue, its leader before others.
func (s *Server) unsettled(ctx context.Context, q *core.Stream, from core.Offset) (*messages.QueueState, error) {
	at := []core.NodeID{q.Leader}
	for _, m := range q.Members {
		if m.Node != q.Leader {
			at = append(at, m.Node)
		}
	}
	err := error(core.Fail("inspect queue", core.NoLeader, "no node with a replica responded"))
	for _, id := range at {
		for _, n := range s.c.Cluster().Nodes() {
			if n.Node != id || !n.Alive {
				continue
			}
			var state *messages.QueueState
			if state, err = limited(ctx, answerMax, func(ctx context.Context) (*messages.QueueState, error) {
				return s.queues.Ask(ctx, n, q.ID, from)
			}); err == nil {
				return state, nil
			}
		}
	}
	return nil, err
}

func (s *Server) tellUnsettled(r *http.Request) (any, error) {
	return s.queues.Answer(r.Context(), r.URL.Query())
}
