package health

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/util/uptime"
)

const (
	probeWait     = 700 * time.Millisecond // below the default timeout of a Kubernetes probe
	catchUpWait   = time.Second            // for a replica to reach an offset that its leader reported
	catchUpPoll   = 50 * time.Millisecond
	electionGrace = 15 * time.Second // for streams to elect their leaders

	// offsetStreamsMax is the number of streams above which collecting the offsets of all replicas would delay their catch-up.
	offsetStreamsMax = 1000
)

// initialSync tracks whether this node's replicas have caught up since it started. Once they have, the result
// stays: a replica that falls behind later must not take a serving node out of its load balancer.
type initialSync struct {
	mu       sync.Mutex
	complete bool
	err      error         // of the last check
	running  chan struct{} // closed when the current check ends; nil if there is none

	// Only the running check uses these fields.
	synced     map[core.StreamID]bool
	graceStart time.Time // the node's start, or the last time that a pending replica had a leader
}

// AwaitInitialSync returns nil if this node's replicas have caught up since it started. All probes share one check,
// which continues in the background if it takes longer than a probe may.
func (c *Checker) AwaitInitialSync() error {
	y := &c.initialSync
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.complete {
		return nil
	}
	if y.running == nil {
		y.running = make(chan struct{})
		go y.run(c) // ends within await.Timeout
	}
	running := y.running
	y.mu.Unlock()
	select {
	case <-running:
	case <-time.After(probeWait):
	}
	y.mu.Lock()
	if !y.complete && y.err == nil {
		return fmt.Errorf("the replicas on node %d have not been confirmed in sync yet", c.core.Self().Node)
	}
	return y.err
}

func (y *initialSync) run(c *Checker) {
	ctx, cancel := context.WithTimeout(context.Background(), await.Timeout)
	defer cancel()
	err := y.check(ctx, c)
	y.mu.Lock()
	defer y.mu.Unlock()
	y.complete, y.err = err == nil, err
	close(y.running)
	y.running = nil
}

// check returns an error while a replica that can catch up has not. The in-sync flag alone is not enough,
// because a Raft voter keeps it during a restart; the replica must also reach its leader's committed offset.
func (y *initialSync) check(ctx context.Context, c *Checker) error {
	self, nodes := c.core.Self(), c.core.Cluster().Nodes()
	if slices.Contains(pendingVoters(nodes), self.Node) {
		return fmt.Errorf("node %d is not a metadata voter yet", self.Node)
	}
	pending := y.pending(c.core.Streams().List(""), self, nodes, uptime.Now())
	if len(pending) == 0 {
		return nil
	}
	all := c.core.Streams().List("")
	if len(all) > offsetStreamsMax && len(c.damaged(pending)) == 0 {
		var lagging int
		pending, lagging = y.applyProgress(pending, self, c.gatherWithin(ctx, await.Timeout/2, url.Values{"progress": {"1"}}, all))
		if len(pending) == 0 {
			return nil
		}
		if lagging > 0 {
			return errCatchingUp(self.Node, len(pending))
		}
	}
	reports := c.gatherWithin(ctx, max(2*time.Second, StatusWait(len(all))), url.Values{}, all)
	for deadline := uptime.Now().Add(catchUpWait); ; time.Sleep(catchUpPoll) {
		local, err := c.ends(ctx, pending)
		if err != nil {
			return err
		}
		pending = slices.DeleteFunc(pending, func(st *core.Stream) bool {
			y.synced[st.ID] = caughtUp(st, self, local[st.ID], reports.by[st.ID])
			return y.synced[st.ID]
		})
		if len(pending) == 0 {
			return nil
		}
		if uptime.Now().After(deadline) {
			return errCatchingUp(self.Node, len(pending))
		}
	}
}

// errCatchingUp names no queue or topic, because the probe needs no login.
func errCatchingUp(node core.NodeID, replicas int) error {
	return fmt.Errorf("node %d has replicas that are still catching up (%d); see trine status", node, replicas)
}

// applyProgress marks the Raft replicas that are in sync according to their leaders, which know what they have flushed. It
// returns the other streams, and how many of those need more time instead of a comparison of their offsets.
func (y *initialSync) applyProgress(pending []*core.Stream, self core.Peer, reports *told) (rest []*core.Stream, lagging int) {
	lags := func(r from) bool {
		if r.Progress == nil {
			return false
		}
		own := r.Progress.survey().Replica(self.Disk)
		return own == nil || !own.InSync || own.CatchingUp || own.Lag >= core.LagLimit
	}
	for _, st := range pending {
		m, _ := roleIn(st, self.Disk)
		led := slices.ContainsFunc(reports.led, func(ids []core.StreamID) bool { return containsSorted(ids, st.ID) })
		switch {
		case !st.Policy.Raft() || st.Policy.Flush != core.FlushEach || st.Witness.Disk == self.Disk || !slices.Contains(reports.listers, st.Leader):
			rest = append(rest, st)
		case m.InSync && led && !slices.ContainsFunc(reports.by[st.ID], lags):
			y.synced[st.ID] = true
		default:
			rest, lagging = append(rest, st), lagging+1
		}
	}
	return rest, lagging
}

// pending returns the streams whose local replicas have yet to catch up. If a leader fails during a long catch-up,
// its streams stay pending while they elect another one.
func (y *initialSync) pending(all []*core.Stream, self core.Peer, nodes []core.NodeInfo, now time.Time) []*core.Stream {
	pending := slices.DeleteFunc(slices.Clone(all), func(st *core.Stream) bool {
		return y.synced[st.ID] || !mustCatchUp(st, self, nodes, now.Sub(y.graceStart) < electionGrace)
	})
	if slices.ContainsFunc(pending, func(st *core.Stream) bool { return mustCatchUp(st, self, nodes, false) }) {
		y.graceStart = now
	}
	return pending
}

// roleIn returns a disk's replica of a stream, or its vote as the stream's witness.
func roleIn(st *core.Stream, disk core.DiskID) (core.Member, bool) {
	if i := slices.IndexFunc(st.Members, func(m core.Member) bool { return m.Disk == disk }); i >= 0 {
		return st.Members[i], true
	}
	return st.Witness, st.Witness.Disk == disk
}

// mustCatchUp reports whether this node follows a stream that has a leader to catch up with, or is about to.
func mustCatchUp(st *core.Stream, self core.Peer, nodes []core.NodeInfo, awaitElection bool) bool {
	if _, ok := roleIn(st, self.Disk); !ok || st.Leader == self.Node {
		return false
	}
	if slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return n.Node == st.Leader && n.Reachable() }) {
		return true
	}
	return awaitElection && forecast.NewOutlook(nodes).Service(st) == forecast.Electing
}

// caughtUp reports whether the local replica is in sync and has everything that its leader reported as committed.
func caughtUp(st *core.Stream, self core.Peer, local *Ends, reports []from) bool {
	for _, r := range reports {
		if r.Progress == nil {
			continue
		}
		if own := r.Progress.survey().Replica(self.Disk); own != nil && own.CatchingUp {
			return false // it may lack entries that have no offsets, such as acknowledgments
		}
	}
	if m, _ := roleIn(st, self.Disk); !m.InSync || st.Witness.Disk == self.Disk {
		return m.InSync
	}
	for _, r := range reports {
		if r.node == st.Leader && r.Local != nil {
			return local != nil && local.Committed >= r.Local.Committed
		}
	}
	return false
}

// pendingVoters returns the running nodes that do not vote although the metadata lacks one of its first three voters.
func pendingVoters(nodes []core.NodeInfo) (pending []core.NodeID) {
	voters := 0
	for i := range nodes {
		if n := &nodes[i]; n.Voter {
			voters++
		} else if n.Reachable() && !n.Draining {
			pending = append(pending, n.Node)
		}
	}
	staying := len(slices.DeleteFunc(slices.Clone(nodes), func(n core.NodeInfo) bool { return !n.Reachable() || n.Draining }))
	if voters >= 3 || staying < 3 {
		return nil
	}
	return pending
}
