package transfer

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/interop"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/jobs"
	"trine/internal/util/outbound"
)

// reconcileInterval is how often a node compares the transfers that it runs with those that it should run.
const reconcileInterval = 200 * time.Millisecond

// Spec describes a transfer that should run somewhere in the cluster.
type Spec struct {
	Kind, VHost, Name string // identify the transfer
	Version           string // the transfer restarts when this changes
	Stopped           string // if not empty, the reason why the transfer must not run
	Author            Author
	Node              core.NodeID    // the preferred node, or 0
	ReconnectDelay    time.Duration  // 0 disables retries
	Info              map[string]any // status fields; no credentials

	// Run makes one attempt, and must return when ctx ends. An error causes a retry; nil ends the transfer.
	Run func(ctx context.Context, r *Run) error
	// Cleanup, if set, is called on the node that ran the transfer after its Spec has disappeared, or has been
	// replaced with one that can run and has other Resources.
	Cleanup   func(ctx context.Context, r *Run)
	Resources string // identifies what Cleanup removes
}

func transferID(kind, vhost, name string) string {
	return kind + "/" + url.PathEscape(vhost) + "/" + name
}

// Options are the dependencies of a Supervisor. Events may be nil.
type Options struct {
	Core   front.Core
	View   *topology.View
	Gate   acl.Gate
	Policy *outbound.Policy
	Budget *socket.Budget
	Spool  *client.Spool
	Events *events.Events
	Log    *slog.Logger

	LoopbackUsers []string // users who can log in only from this machine

	// Serve serves the connections of a listener with the AMQP front end.
	Serve func(net.Listener) *socket.Server
}

// Supervisor runs this node's share of the cluster's transfers.
type Supervisor struct {
	o        Options
	cluster  front.Cluster
	listener *pipeListener
	server   *socket.Server
	wake     chan struct{}
	stop     context.CancelFunc
	stopped  chan struct{}

	// These maps do not change after Start.
	sources   map[string]func() []Spec
	forwarded map[string]*atomic.Int64

	// Only the loop uses these.
	revision  uint64 // of the view from which specs were derived
	version   int    // of the cluster at that time
	unclaimed jobs.Unclaimed

	// The node's event loop takes documentsMu, so nothing else may be called while it is held.
	documentsMu sync.Mutex
	documents   map[string]core.Document // below documentPrefix
	writing     map[string]bool          // keys with a change in progress
	stale       bool                     // specs must be derived again

	mu      sync.Mutex
	specs   map[string]*Spec
	workers map[string]*worker
}

// NewSupervisor returns a supervisor. Register every kind of transfer, and then call Start.
func NewSupervisor(o Options) *Supervisor {
	return &Supervisor{o: o, cluster: o.Core.Cluster(), wake: make(chan struct{}, 1), stopped: make(chan struct{}),
		listener:  &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})},
		unclaimed: jobs.Unclaimed{}, documents: map[string]core.Document{}, writing: map[string]bool{},
		sources: map[string]func() []Spec{}, forwarded: map[string]*atomic.Int64{}, workers: map[string]*worker{}}
}

// Register adds a kind of transfer. list is called after the topology has changed, and must return the same
// transfers on every node.
func (s *Supervisor) Register(kind string, list func() []Spec) {
	s.forwarded[kind] = new(atomic.Int64)
	s.sources[kind] = func() []Spec {
		specs := list()
		if s.onStandby() {
			for i := range specs {
				specs[i].Stopped = "not running because this cluster is not the primary of its standby link"
			}
		}
		return specs
	}
}

// onStandby reports whether a standby link has made the cluster inactive. Transfers then stop without an error.
func (s *Supervisor) onStandby() bool {
	_, inactive := s.cluster.Get(interop.InactiveKey)
	return inactive
}

// Spool returns the disk space for the received messages of this node's transfers.
func (s *Supervisor) Spool() *client.Spool { return s.o.Spool }

// Kinds returns the registered kinds in order.
func (s *Supervisor) Kinds() []string { return slices.Sorted(maps.Keys(s.sources)) }

// Start begins to run transfers.
func (s *Supervisor) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	s.stop, s.server = cancel, s.o.Serve(s.listener)
	s.cluster.Watch(topology.ParameterPrefix, func([]core.Document) { s.changed(nil) })
	s.cluster.Watch(interop.InactiveKey, func([]core.Document) { s.changed(nil) })
	s.cluster.Watch(documentPrefix, s.changed)
	go s.loop(ctx)
}

// Shutdown stops this node's transfers, and lets other nodes take them over.
func (s *Supervisor) Shutdown(ctx context.Context) error {
	s.stop()
	select {
	case <-s.stopped:
	case <-ctx.Done():
	}
	return s.server.Shutdown(ctx)
}

// changed runs on the node's event loop.
func (s *Supervisor) changed(documents []core.Document) {
	s.documentsMu.Lock()
	for _, d := range documents {
		if s.documents[d.Key] = d; d.Value == nil {
			delete(s.documents, d.Key)
		}
	}
	s.stale = true
	s.documentsMu.Unlock()
	s.wakeUp()
}

func (s *Supervisor) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Supervisor) loop(ctx context.Context) {
	defer close(s.stopped)
	var tick <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			s.stopAll()
			return
		case <-s.wake:
			time.Sleep(reconcileInterval / 10) // collects a burst of changes, and lets the view catch up
		case <-tick:
		}
		if tick = nil; s.reconcile(ctx) {
			tick = time.After(reconcileInterval)
		}
	}
}

func (s *Supervisor) stopAll() {
	s.mu.Lock()
	workers := maps.Clone(s.workers)
	s.mu.Unlock()
	for id, w := range workers { // they are canceled with the loop's context
		<-w.done
		s.release(id)
	}
}

// reconcile starts and stops transfers. It reports whether it must be called again even if no parameter changes.
func (s *Supervisor) reconcile(ctx context.Context) bool {
	s.documentsMu.Lock()
	documents, stale := maps.Clone(s.documents), s.stale
	s.stale = false
	s.documentsMu.Unlock()
	revision := s.o.View.Revision() // before the view is read, so that no change is missed
	defined := slices.ContainsFunc(Components, func(c string) bool { return len(s.o.View.Parameters("", c)) > 0 })
	if version := s.cluster.Version(); stale || revision != s.revision || version != s.version {
		s.revision, s.version = revision, version
		s.deriveSpecs(defined)
	}
	s.removeStaleConsents(documents)

	s.mu.Lock()
	defer s.mu.Unlock()
	nodes := s.cluster.Nodes()
	for id, w := range s.workers {
		s.superviseWorker(id, w, nodes)
	}
	for id, spec := range s.specs {
		if s.workers[id] == nil && spec.Stopped == "" {
			s.acquire(ctx, id, spec, nodes)
		} else if s.workers[id] == nil && jobs.MayRun(nodes) && !s.onStandby() {
			s.publishStopped(id, spec)
		}
	}
	s.releaseUnused(documents, nodes)
	return defined || len(s.workers) > 0 || len(documents) > 0
}

func (s *Supervisor) deriveSpecs(defined bool) {
	specs := map[string]*Spec{}
	for _, list := range s.sources {
		if !defined {
			break
		}
		for _, spec := range list() {
			specs[transferID(spec.Kind, spec.VHost, spec.Name)] = &spec
		}
	}
	maps.DeleteFunc(s.unclaimed, func(id string, _ time.Time) bool { return specs[id] == nil })
	s.mu.Lock()
	s.specs = specs
	s.mu.Unlock()
}

// superviseWorker stops a worker that should no longer run, and forgets it when it has ended.
func (s *Supervisor) superviseWorker(id string, w *worker, nodes []core.NodeInfo) {
	select {
	case <-w.done:
		delete(s.workers, id)
		return
	default:
	}
	spec := s.specs[id]
	claim, _ := s.cluster.Get(claimPrefix + id)
	switch {
	case spec == nil || spec.Stopped == "" && spec.Resources != w.spec.Resources:
		w.hasSuccessor.Store(spec != nil)
		w.cancel(errRemoved)
	case spec.Stopped != "" || spec.Version != w.spec.Version || claim.Revision != w.claim || !jobs.MayRun(nodes):
		w.cancel(nil)
	default:
		s.publishFailure(id, w)
	}
}

// put applies a change in the background, unless one for the same key is in progress. If it fails, a later
// reconciliation repeats it.
func (s *Supervisor) put(change core.Change) {
	s.documentsMu.Lock()
	busy := s.writing[change.Key]
	s.writing[change.Key] = true
	s.documentsMu.Unlock()
	if busy {
		return
	}
	s.cluster.Put([]core.Change{change}, func(core.Revision, error) {
		s.documentsMu.Lock()
		delete(s.writing, change.Key)
		s.documentsMu.Unlock()
	})
}

// Local returns the transfers of one kind that this node runs.
func (s *Supervisor) Local(kind string) []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []Status
	for _, w := range s.workers {
		if w.spec.Kind == kind {
			all = append(all, w.status())
		}
	}
	return all
}

// Merge returns the status of every transfer of one kind, given the results of Local on the reachable nodes.
func (s *Supervisor) Merge(kind string, reported []Status) []Status {
	byID := map[string]Status{}
	for _, status := range reported {
		id := transferID(status.Kind, status.VHost, status.Name)
		if _, seen := byID[id]; !seen || s.claimedBy(id) == status.Node {
			byID[id] = status
		}
	}
	var all []Status
	for _, spec := range s.sources[kind]() { // not s.specs, which may lag behind a change that the caller just made
		id := transferID(kind, spec.VHost, spec.Name)
		status, ok := byID[id]
		if !ok || spec.Stopped != "" || status.Version != spec.Version {
			status = Status{Kind: kind, VHost: spec.VHost, Name: spec.Name, State: Starting, Since: front.Time(s.cluster),
				Node: cmp.Or(s.claimedBy(id), s.o.Core.Self().Node), Info: spec.Info}
		}
		if spec.Stopped != "" {
			status.State, status.Reason = Stopped, spec.Stopped
		}
		all = append(all, status)
	}
	slices.SortFunc(all, func(a, b Status) int { return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name)) })
	return all
}

// Counts returns how many transfers of one kind this node has in each state. A stopped transfer counts on the node
// that reports it, and one that keeps failing counts as failed even while it is briefly connected.
func (s *Supervisor) Counts(kind string) map[State]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[State]int{}
	for id, spec := range s.specs {
		report, _ := s.cluster.Get(jobs.FailurePrefix + id)
		switch w := s.workers[id]; {
		case spec.Kind != kind:
		case spec.Stopped != "" && report.Owner == s.owner():
			counts[Stopped]++
		case w != nil && w.lastingFailure() != "":
			counts[Failed]++
		case w != nil:
			counts[w.status().State]++
		}
	}
	return counts
}

// Forwarded returns how many messages the transfers of one kind have forwarded on this node since it started.
func (s *Supervisor) Forwarded(kind string) int64 { return s.forwarded[kind].Load() }
