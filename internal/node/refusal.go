package node

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// A refusal that will not pass by itself is said again every refusalAgain; it ends
// a node that no peer ever accepted once it has stood for refusalMax.
const (
	refusalAgain = 10 * time.Second
	refusalMax   = 3 * time.Second
	staleNameMax = 5 * time.Minute // replaces refusalMax where DNS caches may be the cause
)

// refusal is what a peer last had against this node.
type refusal struct {
	what  *refused // nil: nothing
	since time.Time
	said  time.Time
	last  wire.Refusal // what was said then
}

// lasting says whether it is one that an operator must look at.
func (r refusal) lasting() bool {
	return r.what != nil && r.what.why != wire.NotReady && r.what.why != wire.Misplaced
}

// final says whether it ends a node that nobody else accepts.
func (r refusal) final() bool { return r.lasting() && !r.what.soft }

// expired reports whether a final refusal has lasted long enough to stop the node.
func (r refusal) expired() bool { return r.final() && uptime.Since(r.since) > r.what.patience() }

// patience returns how long a refusal is retried before it counts as a configuration error.
func (r *refused) patience() time.Duration {
	if r.stale {
		return staleNameMax
	}
	return refusalMax
}

// refused takes note of how the peer answered a call: r is nil where it did not
// refuse. A node that is refused by everybody, or is a clone, has no work to do.
func (p *peer) refused(r *refused) {
	now := uptime.Now()
	p.mu.Lock()
	if r == nil || p.refusal.what == nil || p.refusal.what.why != r.why ||
		p.refusal.what.soft != r.soft || p.refusal.what.stale != r.stale {
		p.refusal = refusal{what: r, since: now, said: p.refusal.said, last: p.refusal.last}
	}
	say := p.refusal.lasting() && (now.Sub(p.refusal.said) > refusalAgain || p.refusal.last != r.why) &&
		(!r.soft || now.Sub(p.refusal.since) > refusalMax)
	if say {
		p.refusal.said, p.refusal.last = now, r.why
	}
	stands := p.refusal.expired()
	p.mu.Unlock()
	if say {
		p.n.log.Error("peer rejected this node", "node", p.id, "err", r)
	}
	if stands && !p.n.linked.Load() && (r.why == wire.Cloned || p.n.peers.allRefuse()) ||
		r != nil && r.why == wire.Removed || // one that knows is enough: it is never taken back
		r != nil && r.why == wire.LeftBehind { // also where others that are lost are back with it
		p.n.fail(r.final())
	}
}

// final is the error of a node that a refusal ends: what to do about it, and its cause.
func (r *refused) final() *core.Error {
	return &core.Error{Op: "join cluster", Kind: core.Denied, Err: r, Detail: cmp.Or(r.hint, hints[r.why], r.text)}
}

// shut counts for how long everybody that a node without a cluster asks has refused it.
type shut struct{ since time.Time }

// judge gives the error that ends the node, once all of replies have been lasting refusals for
// refusalMax.
func (s *shut) judge(replies []error) *core.Error {
	var last *refused
	for _, err := range replies {
		var r *refused
		if !errors.As(err, &r) || !(refusal{what: r}).final() {
			last = nil
			break
		}
		if last == nil || !last.stale {
			last = r
		}
	}
	now := uptime.Now()
	switch {
	case last == nil:
		s.since = time.Time{}
	case s.since.IsZero():
		s.since = now
	case now.Sub(s.since) > last.patience():
		return last.final()
	}
	return nil
}

var hints = map[wire.Refusal]string{
	wire.WrongVersion: "run the same release on every node, or upgrade one release at a time",
	wire.WrongCluster: "the data directory belongs to a different cluster; use this node's own " +
		"data directory or an empty one",
	wire.WrongNode: "peer addresses do not match the node IDs; check --peers and --node",
	wire.Cloned: "two processes are using the same node ID or copies of the same data directory; " +
		"stop one, or give it a new node ID and an empty data directory",
}

// allRefuse says whether every peer has something lasting against this node.
func (s *peers) allRefuse() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.all {
		p.mu.Lock()
		final := p.refusal.expired()
		p.mu.Unlock()
		if !final {
			return false
		}
	}
	return true
}

// checkOwner refuses a directory that another node wrote.
func checkOwner(dir string, disk *core.DiskReport, id core.NodeID) error {
	if disk.Node != 0 && disk.Node != id {
		return &core.Error{Op: "open data directory", Name: dir, Kind: core.Denied, Detail: fmt.Sprintf(
			"the directory belongs to node %d, but this is node %d; start with --node %d, or use an "+
				"empty data directory", disk.Node, id, disk.Node)}
	}
	return nil
}
