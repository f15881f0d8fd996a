package links

import (
	"context"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/service/jobs"
)

// reconcileInterval is how often a node checks which links it should run, if the cluster has any.
const reconcileInterval = 200 * time.Millisecond

// claimTimeout limits the wait for a change of a claim. A later reconciliation repeats a change that failed.
const claimTimeout = time.Second

// Start begins to run links on this node.
func (m *Manager) Start() {
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	m.cluster.Watch(Prefix, func([]core.Document) { m.wakeUp() })
	m.cluster.Watch(claimPrefix, func([]core.Document) { m.wakeUp() })
	go m.loop(ctx)
}

// Shutdown stops this node's links, and lets other nodes take them over.
func (m *Manager) Shutdown(ctx context.Context) error {
	m.stop()
	defer m.requests.Close()
	defer m.commands.Close()
	select {
	case <-m.stopped:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *Manager) wakeUp() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *Manager) worker(name string) *worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.workers[name]
}

func (m *Manager) allWorkers() []*worker {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.workers))
}

// current reports whether a worker has the link's latest definition and claim.
func (m *Manager) current(w *worker) bool {
	link, _ := m.cluster.Get(Prefix + w.link.Name)
	claim, _ := m.cluster.Get(w.claim.Key)
	return link.Revision == w.link.Revision && claim.Revision == w.claim.Expect
}

func (m *Manager) loop(ctx context.Context) {
	defer close(m.stopped)
	unclaimed := jobs.Unclaimed{}
	var tick <-chan time.Time
	for {
		select {
		case <-m.wake:
		case <-tick:
		case <-ctx.Done():
			for _, w := range m.allWorkers() { // they are canceled with ctx
				<-w.done
			}
			return
		}
		all, nodes := m.List(""), m.cluster.Nodes()
		for _, w := range m.allWorkers() {
			if !m.current(w) || !jobs.MayRun(nodes) {
				w.cancel()
			}
		}
		for _, link := range all {
			if m.worker(link.Name) == nil {
				m.acquire(ctx, link, nodes, unclaimed)
			}
		}
		if tick = time.After(reconcileInterval); len(all) == 0 {
			tick = nil
			clear(unclaimed)
		}
	}
}

// acquire claims and starts a link that has no node, when it is this node's turn.
func (m *Manager) acquire(ctx context.Context, link Link, nodes []core.NodeInfo, unclaimed jobs.Unclaimed) {
	self := m.o.Core.Self()
	owner := core.Owner{Node: self.Node, Incarnation: self.Incarnation}
	driver, _ := m.driver(link.Kind)
	mayRun := driver != nil && jobs.MayRun(nodes)
	claim, claimed := m.cluster.Get(claimPrefix + link.Name)
	switch due := unclaimed.Due(link.Name, !claimed && mayRun, 0, nodes); {
	case claim.Owner == owner && mayRun:
		m.startWorker(ctx, driver, link, core.Change{Key: claim.Key, Expect: claim.Revision, Check: true})
	case claim.Owner == owner:
		m.changeClaim(core.Change{Key: claim.Key, Expect: claim.Revision})
	case due:
		m.changeClaim(core.Change{Key: Prefix + link.Name, Expect: link.Revision, Check: true},
			core.Change{Key: claimPrefix + link.Name, Value: []byte("{}"), Owner: owner, Expect: core.NoRevision})
	}
}

func (m *Manager) changeClaim(changes ...core.Change) {
	ctx, cancel := context.WithTimeout(context.Background(), claimTimeout)
	defer cancel()
	_ = m.put(ctx, changes...) // see claimTimeout
}

func (m *Manager) startWorker(ctx context.Context, driver Driver, link Link, claim core.Change) {
	w := &worker{m: m, link: link, claim: claim, runner: driver.Start(link, claim), done: make(chan struct{})}
	w.ctx, w.cancel = context.WithCancel(ctx)
	m.mu.Lock()
	m.workers[link.Name] = w
	m.mu.Unlock()
	go func() {
		defer close(w.done)
		w.run()
		// A restarted link gets a new claim, so that late changes of the old runner fail.
		m.changeClaim(core.Change{Key: claim.Key, Expect: claim.Expect})
		m.mu.Lock()
		delete(m.workers, link.Name)
		m.mu.Unlock()
		m.wakeUp()
	}()
}
