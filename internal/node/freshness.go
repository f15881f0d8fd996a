package node

import (
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// backlogPeriod is how long a node that was not current may need to read the requests that have arrived meanwhile.
const backlogPeriod = 5 * core.Second

// freshness publishes shard.Freshness to all goroutines.
type freshness struct {
	passUntil atomic.Int64 // requests that arrive before this time need not wait
	stale     atomic.Bool
	confirmed atomic.Int64

	delayedUntil  atomic.Int64 // requests that are read before this time may have waited for long
	interruptions atomic.Uint32

	mu       sync.Mutex
	advanced chan struct{} // closed when passUntil grows; nil if no request waits
}

// publish must be called after the watchers have seen the metadata that f describes.
func (fr *freshness) publish(now core.Time, f *shard.Freshness) {
	if int64(now) >= fr.passUntil.Load() || fr.stale.Load() {
		fr.delayedUntil.Store(int64(now + backlogPeriod))
		fr.interruptions.Add(1)
	}
	fr.stale.Store(f.Stale)
	fr.confirmed.Store(int64(f.Confirmed))
	until := never
	if f.Waits {
		until = f.CurrentUntil
	}
	if fr.passUntil.Swap(int64(until)) >= int64(until) {
		return
	}
	fr.mu.Lock()
	defer fr.mu.Unlock()
	if fr.advanced != nil {
		close(fr.advanced)
		fr.advanced = nil
	}
}

// await waits until a request that arrived at the given time may be served, or until a channel is closed.
func (fr *freshness) await(arrived core.Time, stop, cancel <-chan struct{}) {
	for int64(arrived) >= fr.passUntil.Load() {
		fr.mu.Lock()
		if fr.advanced == nil {
			fr.advanced = make(chan struct{})
		}
		advanced := fr.advanced
		fr.mu.Unlock()
		if int64(arrived) < fr.passUntil.Load() {
			return
		}
		select {
		case <-advanced:
		case <-stop:
			return
		case <-cancel:
			return
		}
	}
}

// Current reports whether requests that have passed Work.AwaitMetadata see every confirmed change.
func (c Cluster) Current() bool { return !c.n.view.freshness.stale.Load() }

// Confirmed returns the revision up to which all changes hold on every node.
func (c Cluster) Confirmed() core.Revision { return core.Revision(c.n.view.freshness.confirmed.Load()) }

// Confirm calls done once all changes that this node has applied hold on every node.
func (c Cluster) Confirm(done func(error)) { c.n.ask(&request.Confirm{Done: done}) }

// AwaitMetadata waits until a request that has just arrived sees every confirmed change. See front.Work.
func (w Work) AwaitMetadata(cancel <-chan struct{}) (delayed bool) {
	fr, arrived := &w.n.view.freshness, w.n.mono()
	fr.await(arrived, w.n.stop, cancel)
	return int64(arrived) < fr.delayedUntil.Load()
}

// Interruptions implements front.Work.
func (w Work) Interruptions() uint32 { return w.n.view.freshness.interruptions.Load() }
