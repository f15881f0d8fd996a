package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/service/jobs"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

const (
	// A cleanup may have to drain a queue. When the node shuts down, it has only cleanupGrace left. One that delays a
	// changed transfer ends once it has forwarded nothing for that long.
	cleanupTimeout = 10 * time.Minute
	cleanupGrace   = 10 * time.Second

	// stableAfter is how long a transfer must run before it counts as recovered. One that fails right after every
	// reconnect is thus reported once.
	stableAfter = 3 * time.Second

	// reportedMax limits the distinct errors that are logged for one outage.
	reportedMax = 10
)

var errRemoved = errors.New("the transfer was removed")

// State is the state of a transfer.
type State string

// The states.
const (
	Starting State = "starting"
	Running  State = "running"
	Failed   State = "failed"
	Stopped  State = "stopped"
)

// Status describes a transfer. Its counters start at zero when it is restarted or moves to another node.
type Status struct {
	Kind      string         `json:"kind"`
	VHost     string         `json:"vhost"`
	Name      string         `json:"name"`
	Version   string         `json:"version"`
	Node      core.NodeID    `json:"node"`
	State     State          `json:"state"`
	Reason    string         `json:"reason,omitempty"`
	Since     time.Time      `json:"since"`
	Blocked   bool           `json:"blocked,omitempty"`   // the destination has an alarm or rejects messages
	Throttled bool           `json:"throttled,omitempty"` // by --outbound-rate-max
	Forwarded int64          `json:"forwarded"`
	Pending   int64          `json:"pending"` // received, but not yet forwarded
	Info      map[string]any `json:"info,omitempty"`
}

// worker runs one transfer on this node until it is canceled.
type worker struct {
	s      *Supervisor
	spec   *Spec
	claim  core.Revision
	cancel context.CancelCauseFunc
	done   chan struct{}

	forwarded, pending atomic.Int64
	rejected           atomic.Bool
	hasSuccessor       atomic.Bool  // a changed transfer starts when this worker has ended
	refusing           atomic.Int64 // local queues for which messages wait; see amqp091.InProcessAddr.Refusing
	prefetchMax        atomic.Int64 // 0 unless reducePrefetch has set it
	throttledAt        atomic.Int64 // from uptime.Now, in milliseconds

	mu       sync.Mutex
	state    State
	reason   string
	since    time.Time
	info     map[string]any
	dest     *client.Conn
	outage   string          // the last reported error, until the transfer has recovered
	reported map[string]bool // the errors of the current outage
}

func (s *Supervisor) newWorker(spec *Spec, claim core.Revision) *worker {
	return &worker{s: s, spec: spec, claim: claim, done: make(chan struct{}), state: Starting, since: uptime.Now(),
		info: spec.Info, reported: map[string]bool{}}
}

func (s *Supervisor) startWorker(running context.Context, spec *Spec, claim core.Revision) *worker {
	w := s.newWorker(spec, claim)
	var ctx context.Context
	ctx, w.cancel = context.WithCancelCause(running)
	go func() {
		defer s.wakeUp()
		defer close(w.done)
		w.retry(ctx)
		<-ctx.Done()
		if context.Cause(ctx) == errRemoved && spec.Cleanup != nil {
			ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
			defer cancel()
			defer context.AfterFunc(running, func() { time.AfterFunc(cleanupGrace, cancel) })()
			go w.cancelIfStalled(ctx, cancel)
			r := &Run{w: w}
			defer r.Close()
			spec.Cleanup(ctx, r)
		}
	}()
	return w
}

// cancelIfStalled ends a cleanup that makes no progress while a changed transfer waits for it. It returns when ctx ends.
func (w *worker) cancelIfStalled(ctx context.Context, cancel context.CancelFunc) {
	for before := w.forwarded.Load(); ctxtime.Sleep(ctx, cleanupGrace) == nil; {
		now := w.forwarded.Load()
		if now == before && w.hasSuccessor.Load() {
			cancel()
		}
		before = now
	}
}

func (w *worker) retry(ctx context.Context) {
	for {
		r := &Run{w: w}
		err := w.spec.Run(ctx, r)
		if err != nil && ctx.Err() == nil {
			w.fail(err)
		}
		r.Close()
		if err == nil || w.spec.ReconnectDelay == 0 {
			return
		}
		if ctxtime.Sleep(ctx, w.spec.ReconnectDelay) != nil {
			return
		}
	}
}

// reasonMax limits the length of an error, which can contain text from the other broker.
const reasonMax = 1000

func (w *worker) fail(err error) {
	reason := err.Error()
	reason = strings.ToValidUTF8(reason[:min(len(reason), reasonMax)], "?")
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state != Failed {
		w.since = uptime.Now()
	}
	w.state, w.reason, w.info, w.dest = Failed, reason, w.spec.Info, nil
	if !w.reported[reason] && len(w.reported) < reportedMax {
		w.reported[reason], w.outage = true, reason
		w.s.o.Log.Warn("transfer failed", "kind", w.spec.Kind, "vhost", w.spec.VHost, "name", w.spec.Name, "err", reason)
		w.addEvent("failed: " + reason)
	}
}

// suspend reports a failure that does not end the attempt. Call resume when the transfer works again.
func (w *worker) suspend(err error) (resume func(dest *client.Conn)) {
	w.mu.Lock()
	info := w.info
	w.mu.Unlock()
	w.fail(err)
	return func(dest *client.Conn) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.state, w.reason, w.since, w.info, w.dest = Running, "", uptime.Now(), info, dest
	}
}

func (w *worker) addEvent(what string) {
	w.s.o.Events.Add(events.Event{Kind: jobs.EventKind, Node: w.s.o.Core.Self().Node,
		Text: fmt.Sprintf("%s %q in virtual host %q %s", w.spec.Kind, w.spec.Name, w.spec.VHost, what)})
}

// lastingFailure returns the error of the current outage, or "". It ends the outage once the transfer is stable.
func (w *worker) lastingFailure() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outage != "" && w.state == Running && uptime.Since(w.since) >= stableAfter {
		w.outage = ""
		clear(w.reported)
		w.s.o.Log.Info("transfer recovered", "kind", w.spec.Kind, "vhost", w.spec.VHost, "name", w.spec.Name)
		w.addEvent("recovered")
	}
	return w.outage
}

func (w *worker) status() Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	status := Status{Kind: w.spec.Kind, VHost: w.spec.VHost, Name: w.spec.Name, Version: w.spec.Version,
		Node: w.s.o.Core.Self().Node, State: w.state, Reason: w.reason, Since: front.TimeOf(w.s.cluster, w.since), Info: w.info,
		Forwarded: w.forwarded.Load(), Pending: w.pending.Load()}
	if w.dest != nil {
		status.Blocked = w.dest.Blocked() || w.rejected.Load() || w.refusing.Load() > 0
		status.Throttled = uptime.Since(time.UnixMilli(w.throttledAt.Load())) < time.Second
	}
	return status
}

// Run is one attempt to run a transfer. Its methods are safe for concurrent use.
type Run struct {
	// Envelopes may be set before the first Dial if all connections are local and no message is modified. See
	// amqp091.InProcessAddr.Envelopes.
	Envelopes bool

	w         *worker
	migrating bool

	mu    sync.Mutex
	conns []*client.Conn
}

// NewMigration returns a run that the supervisor neither places, restarts nor lists. Its local connections have all
// permissions and do not route; see amqp091.InProcessAddr.Migrating. The caller must close them. retryDelay is the
// time between attempts to publish a message that was refused.
func (s *Supervisor) NewMigration(vhost, name string, retryDelay time.Duration) *Run {
	spec := &Spec{Kind: "migration", VHost: vhost, Name: name, Author: Author{Unrestricted: true}, ReconnectDelay: retryDelay}
	w := s.newWorker(spec, 0)
	w.state = Running
	return &Run{w: w, migrating: true}
}

// Status returns the status of the run's transfer.
func (r *Run) Status() Status { return r.w.status() }

// Dial connects to one of uris, which it tries in random order. The server lists the connection under name. It is
// closed when the attempt ends.
func (r *Run) Dial(ctx context.Context, uris []client.URI, name string) (*client.Conn, error) {
	failures := make([]string, len(uris))
	for _, i := range rand.Perm(len(uris)) {
		conn, err := r.dial(ctx, uris[i], name)
		if err == nil {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.conns = append(slices.DeleteFunc(r.conns, func(c *client.Conn) bool { return c.Err() != nil }), conn)
			return conn, nil
		}
		failures[i] = fmt.Sprintf("cannot connect to %s: %v", uris[i], err)
	}
	return nil, errors.New(strings.Join(failures, "; "))
}

func (r *Run) dial(ctx context.Context, u client.URI, name string) (_ *client.Conn, err error) {
	s := r.w.s
	var socket net.Conn
	if u.Local() {
		socket, err = r.connectLocal(ctx, u)
	} else {
		socket, err = client.Connect(ctx, u, s.o.Policy)
	}
	if err != nil {
		return nil, err
	}
	if !u.Local() {
		if err := s.checkLoopbackLogin(socket, u, r.w.spec.Author); err != nil {
			_ = socket.Close()
			return nil, err
		}
	}
	return client.Open(ctx, socket, u, name, s.o.Budget, s.o.Spool)
}

// Close closes the connections of the run.
func (r *Run) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	var closed sync.WaitGroup
	for _, conn := range r.conns {
		closed.Go(conn.Close)
	}
	closed.Wait()
}

// Running reports that the transfer is connected. Its status then has the fields in info, in addition to Spec.Info.
func (r *Run) Running(info map[string]any) {
	w := r.w
	merged := map[string]any{}
	maps.Copy(merged, w.spec.Info)
	maps.Copy(merged, info)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state == Starting {
		w.s.o.Log.Info("transfer started", "kind", w.spec.Kind, "vhost", w.spec.VHost, "name", w.spec.Name)
	}
	if w.state != Running {
		w.since = uptime.Now()
	}
	w.state, w.reason, w.info = Running, "", merged
}

// Forwarded returns how many messages this and earlier attempts on this node have forwarded.
func (r *Run) Forwarded() int64 { return r.w.forwarded.Load() }
