package driver

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/standby/driver/rules"
)

var errNotRunning = &core.Error{Op: "reach link", Kind: core.Unavailable, Detail: "it is starting, or moving to another node; retry"}

// runner implements links.Runner.
type runner struct {
	d       *Driver
	name    string
	config  config
	running context.Context
	stop    context.CancelCauseFunc
	client  *peerClient
	rules   *rules.Rules

	started chan struct{}   // closed when worker has been set
	worker  *standby.Worker // used only on the executor
}

// Start implements links.Driver.
func (d *Driver) Start(link links.Link, claim core.Change) links.Runner {
	r := &runner{d: d, name: link.Name, started: make(chan struct{})}
	r.running, r.stop = context.WithCancelCause(d.running)
	var err error
	if r.config, err = parseConfig(link); err == nil {
		r.client, err = d.linkClient(&r.config)
	}
	if err != nil {
		r.stop(err)
	}
	r.rules = d.newRules(&r.config)
	d.runner.Store(r)
	d.watch.Do(d.watchCatalog)
	d.env.Sync(func(error) { // the watches are in place now; the worker tolerates an outdated catalog
		if r.running.Err() == nil {
			r.worker = standby.Start(standby.Config{Env: d.env, Peer: d.newPeer(r.running, r.client), Rules: r.rules,
				Cluster: r.config.Site, Claim: claim, FetchBytesMax: fetchBytesMax(d.o.Budget)})
			close(r.started)
		}
	})
	return r
}

// watchCatalog reports changes to the current worker. Watches cannot be removed, so only a node that runs a link adds them.
func (d *Driver) watchCatalog() {
	tell := func(f func(*standby.Worker)) {
		if r := d.runner.Load(); r != nil {
			d.env.post(func() {
				if r.worker != nil {
					f(r.worker)
				}
			})
		}
	}
	d.o.Core.Streams().Watch("", func(s *core.Stream, gone bool) {
		tell(func(w *standby.Worker) { w.StreamChanged(s, gone) })
	})
	d.cluster.Watch("", func(documents []core.Document) {
		tell(func(w *standby.Worker) {
			for _, document := range documents {
				w.DocumentChanged(document.Key)
			}
		})
	})
}

// Stop implements links.Runner.
func (r *runner) Stop() {
	r.d.runner.CompareAndSwap(r, nil)
	r.stop(errNotRunning)
	stopped := make(chan struct{})
	r.d.env.post(func() {
		if r.worker != nil {
			r.worker.Stop()
		}
		close(stopped)
	})
	<-stopped
	r.rules.Close()
	if r.client != nil {
		r.client.close()
	}
}

// withWorker calls the worker on the executor, and waits for its callback.
func withWorker[T any](ctx context.Context, r *runner, call func(*standby.Worker, func(T, error))) (result T, err error) {
	select {
	case <-r.started:
	case <-r.running.Done():
	case <-ctx.Done():
		return result, ctx.Err()
	}
	if err := context.Cause(r.running); err != nil {
		return result, err
	}
	return onExecutor(ctx, r.d.env, func(done func(T, error)) { call(r.worker, done) })
}

func (r *runner) engineStatus(ctx context.Context) (standby.Status, error) {
	return withWorker(ctx, r, func(w *standby.Worker, done func(standby.Status, error)) {
		w.Status(func(s standby.Status) { done(s, nil) })
	})
}

// Delete implements links.Runner. Only a writable cluster can lose its link, because nothing else could end its roles.
func (r *runner) Delete(ctx context.Context, force bool) ([]core.Change, error) {
	const op = "delete link"
	if err := front.Agreed(ctx, r.d.cluster); err != nil {
		return nil, err
	}
	l := r.d.readLink()
	if l == nil {
		return nil, nil
	}
	switch phase := l.state.Phase; {
	case phase == standby.Standby || phase == standby.Joining || phase == standby.Fenced:
		return nil, core.Fail(op, core.Conflict, "this cluster is read-only (phase %q); to make it independent, delete the link "+
			"on the primary first, so that the primary is not fenced, then promote this cluster, and then delete the link here", phase)
	case phase != standby.Primary || l.readOnly || slices.ContainsFunc(r.d.o.Core.Streams().List(""), awaitsRole):
		return nil, core.Fail(op, core.Conflict, "the clusters are changing roles; retry when the link is in phase %q", standby.Primary)
	}
	if promoted := l.state.Term > 1 && l.state.Switched == 0; promoted && !force && r.peerMayServe(ctx, l.state.Term) {
		return nil, core.Fail(op, core.Conflict, "the former primary may not know that this cluster was promoted, and would "+
			"accept writes if it came back; if it is permanently gone, use --force")
	}
	return append(r.d.linkDocuments(), core.Change{Key: standby.StateKey, Expect: l.stateRevision}), nil
}

// peerMayServe reports whether the other cluster may still consider itself the primary of the link in an earlier term.
func (r *runner) peerMayServe(ctx context.Context, term int64) bool {
	if s, err := r.engineStatus(ctx); err == nil && max(s.Peer.Term, s.Peer.PeerTerm) >= term {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	peer, err := r.d.peerState(ctx, &r.config)
	return max(peer.Term, peer.PeerTerm) < term && !refusedWith(err, http.StatusUnauthorized) // it has deleted the link
}

// awaitsRole reports whether a stream of a primary has yet to become writable.
func awaitsRole(s *core.Stream) bool {
	return s.Role != core.RoleOwn && !strings.HasPrefix(s.Name, standby.LostPrefix)
}
