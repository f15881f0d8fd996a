package driver

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/standby"
	"trine/internal/standby/driver/rules"
	"trine/internal/util/ctxtime"
)

// startCheckTimeout is how long a starting primary waits for the other cluster. It then serves without an answer,
// because the loss of the standby must not stop the primary.
const startCheckTimeout = 2 * time.Second

// announceRetry is the pause between attempts to pass the result of the start check to the worker.
const announceRetry = 500 * time.Millisecond

const fencePoll = 50 * time.Millisecond

// gate decides whether this node serves clients. The roles of streams prevent writes in any case. The gate makes
// clients move to the other cluster, and covers the time until a restarted primary has fenced itself.
type gate struct {
	checked chan struct{} // closed when the start check has ended

	mu       sync.Mutex
	started  core.Time // when the catalog was first read
	asked    bool      // the start check has begun
	checking bool      // the start check is in progress
	peerTerm int64     // from the start check
	secret   []byte    // of the link that peerTerm belongs to; a link that replaces it begins with the first term
	closed   bool
	resuming bool // the cluster's role is known, and the node resumes as soon as its streams have that role
}

// adjustGate suspends or resumes the node's listeners. The caller holds d.gate.mu.
func (d *Driver) adjustGate(l *localLink) {
	g := &d.gate
	// The cluster time may have been unknown at the start, so the start is dated from the present.
	now := d.o.Clock()
	startedAt := now.Wall - core.Stamp((now.Mono-g.started)/core.Millisecond)
	if l != nil && !g.asked && l.state.Phase == standby.Primary && (g.started == 0 || l.state.Since < startedAt) {
		// Without a quorum, this node can learn of an earlier phase long after its start.
		g.asked, g.checking = true, true
		go d.checkAtStart(l)
	}
	if g.started == 0 {
		g.started = now.Mono
	}
	if l != nil && !g.resuming && !g.checking && !g.superseded(l) {
		g.resuming = true
		go d.resumeWhenFenced()
		go d.tendReferrals()
	}
	reason := g.refusal(l)
	d.o.Roster.Suspend(reason)
	if was := g.closed; reason != "" && !was && !g.checking {
		g.closed = true
		d.o.Log.Info("not serving clients", "link", l.Name, "reason", reason)
	} else if reason == "" && was {
		g.closed = false
		d.o.Log.Info("serving clients again")
	}
}

// resumeWhenFenced ends the pause of a starting node, as soon as no stream that the link must fence is writable.
func (d *Driver) resumeWhenFenced() {
	for {
		l := d.link.Load()
		if l == nil || !l.state.AwaitsFence(rules.New(rules.Options{Choice: l.choice()}), d.env.List("")) {
			d.o.Resume()
			return
		}
		if ctxtime.Sleep(d.running, fencePoll) != nil {
			return
		}
	}
}

// refusal returns why clients are turned away, or "".
func (g *gate) refusal(l *localLink) string {
	switch {
	case l == nil:
		return ""
	case g.checking || g.superseded(l):
	case !l.whole(), l.ServeReads && l.state.Phase == standby.Standby:
		return ""
	}
	return g.notPrimary(l)
}

func (g *gate) superseded(l *localLink) bool {
	return bytes.Equal(l.Secret, g.secret) && l.state.Superseded(standby.State{Term: g.peerTerm})
}

// notPrimary returns why the cluster does not accept writes to what the link covers, or "".
func (g *gate) notPrimary(l *localLink) string {
	switch phase := l.state.Phase; {
	case g.checking:
		return "this node is starting, and is checking whether its cluster is still the primary"
	case phase == standby.Fenced || g.superseded(l):
		return fmt.Sprintf("this cluster is fenced, because the other cluster of link %q was promoted", l.Name)
	case phase == standby.Standby || phase == standby.Joining:
		return fmt.Sprintf("this cluster is the standby of link %q; use the primary", l.Name)
	case phase != standby.Primary || l.readOnly:
		return fmt.Sprintf("the clusters of link %q are changing roles", l.Name)
	}
	return ""
}

// checkAtStart finds out whether the other cluster has taken over while this node was down.
func (d *Driver) checkAtStart(l *localLink) {
	ctx, cancel := context.WithTimeout(d.running, startCheckTimeout)
	defer cancel()
	state, err := d.peerState(ctx, &l.config)
	if err != nil {
		d.o.Log.Warn("failed to ask the standby whether it was promoted; continuing as the primary", "link", l.Name, "err", err)
	}
	d.gate.mu.Lock()
	d.gate.checking, d.gate.peerTerm, d.gate.secret = false, state.Term, l.Secret
	d.gate.mu.Unlock()
	d.refresh()
	close(d.gate.checked)
	d.announce(l, state)
}

// announce passes the other cluster's state to the worker until this cluster has stepped down. The worker may never
// reach that cluster itself, and until it does, this node also refuses the clients that a selection does not concern.
func (d *Driver) announce(checked *localLink, peer standby.State) {
	for {
		if l := d.link.Load(); l == nil || !bytes.Equal(l.Secret, checked.Secret) || !l.state.Superseded(peer) {
			return
		}
		ctx, cancel := context.WithTimeout(d.running, catalogTimeout)
		_, _ = d.o.Manager.Send(ctx, checked.Name, standby.Greeting(peer)) // the link's state shows the result
		cancel()
		if ctxtime.Sleep(d.running, announceRetry) != nil {
			return
		}
	}
}

// peerState asks all nodes of the other cluster for its state, and returns the first answer.
func (d *Driver) peerState(ctx context.Context, c *config) (standby.State, error) {
	client, err := d.linkClient(c)
	if err != nil {
		return standby.State{}, err
	}
	defer client.close()
	var failures []error
	answers := probe(ctx, client, stateRoute)
	for range client.urls {
		a := <-answers
		if a.err == nil {
			return standby.ParseState(a.body)
		}
		failures = append(failures, a.err)
	}
	return standby.State{}, joinFailures(failures)
}

func (d *Driver) awaitStartCheck() {
	d.gate.mu.Lock()
	checking := d.gate.checking
	d.gate.mu.Unlock()
	if checking {
		<-d.gate.checked
	}
}

// Role describes what a standby link allows this cluster to do. The zero Role is that of a cluster without one.
type Role struct {
	NotPrimary string // why the cluster is not the primary; empty if it is
	ReadOnly   bool   // no client may write to anything
	Fenced     bool   // the cluster is read-only because the other one was promoted
}

// Role returns the current role of the cluster, as this node knows it.
func (d *Driver) Role() Role {
	l := d.link.Load()
	if l == nil {
		return Role{}
	}
	g := &d.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	role := Role{NotPrimary: g.notPrimary(l)}
	role.ReadOnly = role.NotPrimary != "" && (l.whole() || g.refusal(l) != "")
	role.Fenced = role.ReadOnly && (l.state.Phase == standby.Fenced || g.superseded(l))
	return role
}
