package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/links"
	"trine/internal/util/ctxtime"
	"trine/internal/util/uptime"
)

// The pause between two polls of the management API. After a slow poll, it grows up to refreshIntervalMax.
const (
	refreshInterval      = 5 * time.Second
	drainRefreshInterval = 500 * time.Millisecond
	refreshIntervalMax   = 30 * time.Second
)

// runner runs a link on this node.
type runner struct {
	*Driver
	link          links.Link
	config        config
	claim         core.Change
	source        *source
	local, remote pool

	ctx    context.Context // ends when the link stops
	cancel context.CancelFunc
	loaded chan struct{} // closed when source and the stored state are available
	done   chan struct{}
	wake   chan struct{}

	refreshMu sync.Mutex      // serializes refresh
	imported  map[uint64]bool // guarded by refreshMu
	updateMu  sync.Mutex      // serializes updateState and reconcile
	publishMu sync.Mutex      // serializes publish
	current   atomic.Pointer[view]
}

// view is the state of a runner at one moment. It is never modified after it has been published.
type view struct {
	state    state
	snapshot *snapshot // nil until the first poll has succeeded
	warnings []string  // of the last import
	err      error     // of the last poll
	ready    bool      // an import has succeeded

	movers    map[string]*queueMover
	retired   int64  // messages that stopped movers have moved
	remaining string // what an unfinished cutover waits for
}

func (r *runner) view() *view { return r.current.Load() }

func (r *runner) publish(edit func(*view)) {
	r.publishMu.Lock()
	defer r.publishMu.Unlock()
	next := *r.view()
	edit(&next)
	r.current.Store(&next)
}

// moved returns how many messages the runner has moved.
func (v *view) moved() int64 {
	total := v.retired
	for _, q := range v.movers {
		total += q.run.Forwarded()
	}
	return total
}

// Start implements links.Driver.
func (d *Driver) Start(link links.Link, claim core.Change) links.Runner {
	r := &runner{Driver: d, link: link, config: configOf(link), claim: claim,
		loaded: make(chan struct{}), done: make(chan struct{}), wake: make(chan struct{}, 1)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.current.Store(&view{state: d.loadState(link.Name)})
	r.remote.dial = func(ctx context.Context) (*client.Conn, error) {
		if err := r.ctx.Err(); err != nil { // nothing would close the connection
			return nil, err
		}
		return r.source.dial(ctx)
	}
	r.local.dial = func(ctx context.Context) (*client.Conn, error) {
		return d.Transfers.NewMigration(r.config.VHost, link.Name, 0).
			Dial(ctx, []client.URI{client.LocalURI(r.config.VHost)}, "Link "+link.Name)
	}
	go r.run(r.ctx)
	return r
}

// Stop implements links.Runner.
func (r *runner) Stop() {
	r.cancel()
	<-r.done
}

func (r *runner) selects(queue string) bool { return r.link.Selection.HasQueue(r.config.VHost, queue) }

func (r *runner) consumerTagPrefix() string { return tagPrefix + r.link.Name + ":" }

func (r *runner) run(ctx context.Context) {
	defer close(r.done)
	for err := r.load(ctx); err != nil; err = r.load(ctx) {
		if r.publish(func(v *view) { v.err = err }); ctxtime.Sleep(ctx, retryDelay) != nil {
			return
		}
	}
	close(r.loaded)
	var progress drainProgress
	for ctx.Err() == nil {
		began := uptime.Now()
		if r.refresh(ctx) == nil {
			r.advanceCutover(ctx, &progress)
		}
		r.countLateArrivals(ctx, &progress)
		interval := max(refreshInterval, min(5*uptime.Since(began), refreshIntervalMax))
		if v := r.view(); v.state.Phase == phaseDraining && !v.state.Paused {
			interval = max(drainRefreshInterval, uptime.Since(began))
		}
		select {
		case <-time.After(interval):
		case <-r.wake:
		case <-ctx.Done():
		}
	}
	r.updateMu.Lock()
	defer r.updateMu.Unlock()
	r.reconcile()
	r.source.http.CloseIdleConnections()
}

func (r *runner) load(ctx context.Context) (err error) {
	if err := front.Agreed(ctx, r.Front.Core().Cluster()); err != nil {
		return err
	}
	r.imported = r.loadImported(r.link.Name)
	r.publish(func(v *view) { v.state = r.loadState(r.link.Name) })
	r.source, err = r.newSource(r.link.Name, r.config)
	return err
}

// refresh polls the source, imports new definitions and links new queues.
func (r *runner) refresh(ctx context.Context) error {
	r.refreshMu.Lock()
	defer r.refreshMu.Unlock()
	s, err := r.readSnapshot(ctx)
	if err == nil && !r.view().state.Paused {
		var warnings []string
		if warnings, err = r.importDefinitions(ctx, s); err == nil {
			r.publish(func(v *view) { v.warnings, v.ready = warnings, true })
		}
	}
	if err == nil && !r.view().state.Paused {
		err = r.remote.connect(ctx) // reports a problem even if no queue needs a connection yet
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.publish(func(v *view) { v.snapshot, v.err = cmp.Or(s, v.snapshot), err })
	r.updateMu.Lock()
	defer r.updateMu.Unlock()
	r.reconcile()
	return err
}

// localProblem returns why a queue cannot receive messages on this cluster, or "".
func (r *runner) localProblem(name string) string {
	switch q := r.Front.View().Queue(r.config.VHost, name); {
	case q == nil:
		return "it has not been imported"
	case q.Kind == topology.Stream || q.Shared != nil:
		return "a stream or shared topic with this name exists on this cluster"
	case q.Exclusive || q.AutoDelete:
		return "an exclusive or auto-delete queue with this name exists on this cluster"
	}
	return ""
}

// reconcile starts and stops movers, and waits for the latter. The caller holds updateMu.
func (r *runner) reconcile() {
	v := r.view()
	running := r.ctx.Err() == nil && !v.state.Paused
	movers, stopped := map[string]*queueMover{}, maps.Clone(v.movers)
	if running && v.snapshot != nil {
		for name, q := range v.snapshot.queues {
			if q.excluded != "" || r.localProblem(name) != "" {
				continue
			}
			if movers[name] = v.movers[name]; movers[name] == nil {
				movers[name] = r.startMover(name)
			}
			delete(stopped, name)
		}
	}
	for _, q := range stopped {
		q.stop()
	}
	retired := v.retired
	for _, q := range stopped {
		<-q.done
		retired += q.run.Forwarded()
	}
	r.publish(func(v *view) { v.movers, v.retired = movers, retired })
	if !running {
		r.remote.close()
		r.local.close()
	}
}

// awaitLoaded waits until the runner can serve commands.
func (r *runner) awaitLoaded(ctx context.Context) error {
	select {
	case <-r.loaded:
		return nil
	case <-time.After(storeTimeout):
	case <-ctx.Done():
	}
	return links.Errorf(core.Unavailable, "link %q has not started: %v", r.link.Name, cmp.Or(r.view().err, context.DeadlineExceeded))
}

// Command implements links.Runner.
func (r *runner) Command(ctx context.Context, verb string, args json.RawMessage, _ auth.Principal) (any, error) {
	if verb != "pause" && verb != "resume" && verb != "cutover" {
		return nil, links.Errorf(core.Invalid, "a link from RabbitMQ has no command %q (use pause, resume or cutover)", verb)
	}
	if err := r.awaitLoaded(ctx); err != nil {
		return nil, err
	}
	if verb != "cutover" {
		defer r.wakeUp()
		return struct{}{}, r.updateState(ctx, func(st *state) { st.Paused = verb == "pause" })
	}
	var cutover links.CutoverArgs
	if err := json.Unmarshal(args, &cutover); err != nil {
		return nil, links.Errorf(core.Invalid, "invalid arguments for cutover: %v", err)
	}
	return r.cutover(ctx, cutover)
}

func (r *runner) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}
