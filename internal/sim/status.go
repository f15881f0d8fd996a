package sim

import (
	"fmt"
	"time"

	"trine/internal/admin/health"
	"trine/internal/admin/health/healthtest"
	"trine/internal/core"
)

// These checks compare the production status with the state of the world, in both directions. Any kind of seed can call
// them. They draw no random numbers and run no steps, so they leave its trace unchanged.

const (
	blockedLimit = core.Time(healthtest.BlockedLimit/time.Millisecond) * core.Millisecond
	statusPause  = 100 * core.Millisecond
)

// protocolPrefix precedes the names of streams in status, which treats those of no protocol as internal.
const protocolPrefix = "sim/"

// status returns what trine status shows on a running node.
func (n *Node) status() (*health.Report, []health.Stream) {
	return n.snapshot().Check(func(id core.NodeID) *health.Snapshot {
		if o := n.w.Nodes[id-1]; n.canQuery(o) {
			return o.snapshot()
		}
		return nil
	})
}

func (n *Node) snapshot() *health.Snapshot {
	s := &health.Snapshot{Node: n.ID, Now: n.now(), Nodes: n.w.lies.health(n.Infos), Damage: n.j.Damage,
		Survey: func(id core.StreamID) core.Survey { return *n.w.lies.progress(new(n.sh.Survey(id))) }}
	for _, v := range withPrefix(n.Streams, "") {
		renamed := *v
		renamed.Name = protocolPrefix + v.Name
		s.Streams = append(s.Streams, &renamed)
	}
	if n.tier != nil {
		s.Tier = n.tier.Status()
	}
	return s
}

// faults returns what is wrong with the nodes, the links and the bucket now. kinds adds faults that the world does not
// record; see healthtest.Faults.Kinds.
func (w *World) faults(kinds ...string) *healthtest.Faults {
	f := &healthtest.Faults{Kinds: kinds}
	for i, n := range w.Nodes {
		if !n.runs() {
			f.Stopped = append(f.Stopped, n.ID)
		}
		if n.diskFaults.stalled || n.diskFaults.flush > 0 || n.stall > w.now {
			f.SlowDisks = append(f.SlowDisks, n.ID)
		}
		if n.skew != 0 {
			f.Kinds = append(f.Kinds, "clock_")
		}
		if n.up && n.j.NearlyFull() {
			f.FullDisks = append(f.FullDisks, n.ID)
		}
		for _, o := range w.Nodes[:i] {
			if l := w.wire(n.ID, o.ID); l.faulty() || l.cutAB || l.cutBA || l.refuse {
				f.Links = append(f.Links, healthtest.Link{o.ID, n.ID})
			}
		}
	}
	if b := w.tiering; b != nil && (b.failing > 0 || b.hangsTill > w.now) {
		f.Kinds = append(f.Kinds, "tier_")
	}
	return f
}

// awaitStatusOK fails the run unless the status of every running node becomes OK. Call it when nothing is wrong. It lets
// time pass only while a status is not OK.
func (r *runner) awaitStatusOK(within core.Time, when string) bool {
	end := r.w.now + within
	for _, n := range r.w.Nodes {
		for n.runs() {
			h, _ := n.status()
			err := healthtest.CheckHealthy(h)
			if err == nil {
				break
			}
			if r.w.now >= end {
				r.fail(FalseAlarm, "%s %s: %v; streams %s", seconds(within), when, err, n.describeStreams())
				return false
			}
			r.w.Run(statusPause)
		}
	}
	return true
}

// expectStatusToExplain fails the run unless a node's status names a real fault, and no other. Call it when an operation
// of a client on that node has been blocked for blockedLimit. kinds is as for World.faults.
func (r *runner) expectStatusToExplain(n *Node, operation string, kinds ...string) {
	r.w.Fired[blockedClients]++
	h, _ := n.status()
	if err := r.w.faults(kinds...).CheckBlocked(h); err != nil {
		r.fail(Unexplained, "%s: %v; faults %v; nodes %s; streams %s", operation, err, r.active, describeNodes(n.Infos), n.describeStreams())
	}
}

// blockedClients is the key of Report.Fired that counts the calls of expectStatusToExplain.
const blockedClients = "blocked clients"

// checkBlockedClients calls expectStatusToExplain for each node with a blocked client of a metered stream. Status must
// also list that stream as affected. The faults must not have changed recently.
func (r *runner) checkBlockedClients() {
	for _, n := range r.w.clients() {
		for _, s := range r.subjects {
			o := s.meter.blocked(n)
			if o == nil {
				continue
			}
			what := fmt.Sprintf("%s: %s", s.name, o)
			r.expectStatusToExplain(n, what)
			h, streams := n.status()
			for _, st := range streams {
				if st.ID == s.id && (st.Promise.State == "ok" || st.Promise.State == "at_risk") && !h.Old {
					r.fail(Unexplained, "%s, but node %d reports it as available: %s; faults %v; nodes %s; streams %s", what, n.ID,
						healthtest.Describe(h), r.active, describeNodes(n.Infos), n.describeStreams())
				}
			}
		}
	}
}

// blocked returns an operation on a running node that began more than blockedLimit ago, and since which none of its
// kind has succeeded there. The result is nil if there is none.
func (m *serviceMeter) blocked(n *Node) *operation {
	if m == nil || !n.runs() {
		return nil
	}
	first := map[string]*operation{}
	for _, o := range m.ops {
		switch {
		case o.node != n.ID || o.run != n.run:
		case o.succeeded():
			delete(first, o.kind)
		case first[o.kind] == nil:
			first[o.kind] = o
		}
	}
	for _, kind := range []string{opPublish, opRead, opSettle} {
		// A consumer acknowledges only what it receives, so it does not repeat an acknowledgment that has failed.
		if o := first[kind]; o != nil && m.w.now-o.begun > blockedLimit && (kind != opSettle || o.ended == 0) {
			return o
		}
	}
	return nil
}

func (n *Node) describeStreams() (all []string) {
	for _, v := range withPrefix(n.Streams, "") {
		all = append(all, fmt.Sprintf("[%s %+v leader %d replicas %v witness %d]", v.Name, v.Policy, v.Leader, placement(v), v.Witness.Node))
	}
	return all
}
