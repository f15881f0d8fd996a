package sim

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

const leaseAfterFence Class = "a fenced node has a lease"

// leaseWatch checks after every event that no fenced run has a valid lease.
type leaseWatch struct {
	w      *World
	newest map[core.NodeID]core.NodeInfo // the latest state of each node that any node has applied
}

func watchLeases(w *World) *leaseWatch {
	return &leaseWatch{w: w, newest: map[core.NodeID]core.NodeInfo{}}
}

// run advances the world, and stops at the first violation.
func (l *leaseWatch) run(d core.Time) { l.w.Until(d, l.violated) }

func (l *leaseWatch) violated() bool {
	for _, n := range l.w.Nodes {
		for i := range n.Infos {
			if info := &n.Infos[i]; info.Revision > l.newest[info.Node].Revision {
				l.newest[info.Node] = *info
			}
		}
	}
	for _, n := range l.w.Nodes {
		// A paused node has not seen that its connections ended, but would before it used its lease.
		if n.runs() && len(n.in) == 0 && n.sh.LeaseValid(n.now().Mono) {
			if info := l.newest[n.ID]; info.Peer == n.self && !info.Alive {
				l.w.bad(leaseAfterFence, "node %d, fenced at revision %d", n.ID, info.Revision)
				return true
			}
		}
	}
	return false
}

func (n *Node) setFailureTimeout(d core.Time) {
	n.Ask(&request.Operate{Args: &core.Operation{FailureTimeoutMs: int64(d / core.Millisecond)}, Done: func(error) {}})
}

// timeoutIs reports whether a timeout is in full effect on all running nodes.
func (w *World) timeoutIs(d core.Time) bool {
	return !slices.ContainsFunc(w.Nodes, func(n *Node) bool {
		return n.up && n.failureTimeout() != core.FailureTimeout{Target: d, Lease: d, Wait: d}
	})
}

func settleTimeout(t *testing.T, w *World, d core.Time) {
	t.Helper()
	w.Nodes[0].setFailureTimeout(d)
	if !w.Until(30*core.Second, func() bool { return w.timeoutIs(d) }) {
		t.Fatalf("the failure timeout is %+v, want %v", w.Nodes[0].failureTimeout(), d)
	}
	w.Run(300 * core.Millisecond) // for leases of the new length
}

// reverseOrder is a planted bug: it changes the lease first when raising, and the wait first when lowering.
func reverseOrder(n *Node, d core.Time) {
	t := n.failureTimeout()
	t.Target, t.Lease, t.Wait = d, max(t.Lease, d), min(t.Wait, d)
	n.Ask(&request.Put{Changes: []core.Change{{Key: core.FailureTimeoutKey, Value: t.Encode(), Expect: core.AnyRevision}},
		Done: func(core.Revision, error) { n.w.After(2*core.Second, func() { n.setFailureTimeout(d) }) }})
}

// timeoutFault changes the timeout, and injects a fault just before or after that.
func (r *runner) timeoutFault(set func(*Node, core.Time)) {
	if r.calm {
		return
	}
	w := r.w
	pick := func() *Node { return w.Nodes[w.rng.IntN(len(w.Nodes))] }
	by, d := pick(), []core.Time{1000, 1000, 2500, 5000}[w.rng.IntN(4)]*core.Millisecond
	w.After(w.between(0, 400*core.Millisecond), func() { set(by, d) })
	n, m, lasts := pick(), pick(), w.between(500*core.Millisecond, 7*core.Second)
	if i := slices.IndexFunc(by.Infos, func(i core.NodeInfo) bool { return i.Leads }); i >= 0 && w.chance(30) {
		n = w.Nodes[by.Infos[i].Node-1]
	}
	w.After(w.between(0, 600*core.Millisecond), func() {
		if r.calm {
			return
		}
		switch k := w.rng.IntN(10); {
		case k < 4:
			w.Isolate(n.ID)
		case k == 4 && n != m:
			w.Drop(n.ID, m.ID)
		case k == 5:
			n.Pause()
			w.After(lasts, n.Resume)
		case k == 6:
			r.killed(n)
		case k == 7:
			n.StallDisk()
			w.After(lasts/2, func() { r.powerCut(n, 500*core.Millisecond) })
		case k == 8 && n != m:
			w.Isolate(m.ID)
			r.powerCut(n, 300*core.Millisecond)
		default:
			r.drain(n)
		}
		w.After(lasts, w.Repair)
	})
	w.After(w.between(core.Second, 5*core.Second), func() { r.timeoutFault(set) })
}

func runTimeoutChanges(seed uint64, trace io.Writer, set func(*Node, core.Time), load bool) *Report {
	return runWith(3+2*int(seed%2), seed, trace, "", func(r *runner) {
		w := r.w
		w.drifts = true
		if !r.begin() {
			return
		}
		if load && !(r.load(r.subject("queue", core.Majority(3), true)) &&
			r.load(r.subject("log", core.InSync(3, 2, core.FlushEach), false))) {
			return
		}
		r.timeoutFault(set)
		duration := 30 * core.Second
		if load {
			duration = faultTime
		}
		if watchLeases(w).run(duration); len(w.diverged) > 0 {
			return
		}
		r.calm = true
		w.Run(4 * core.Second) // for the faults that are already scheduled
		w.Repair()
		r.heal()
		if !w.Until(20*core.Second, r.allMembers) {
			r.fail(Stuck, "not all nodes have rejoined")
		}
		w.Nodes[0].setFailureTimeout(core.Second)
		if !w.Until(20*core.Second, func() bool { return w.timeoutIs(core.Second) }) {
			r.fail(Stuck, "the change of the timeout does not complete: %+v", w.Nodes[0].failureTimeout())
		}
		if load {
			r.end()
		}
	})
}

func TestNoLeaseOutlivesAFenceWhileTheTimeoutChanges(t *testing.T) {
	t.Parallel()
	from, n := 1, seeds(t, 16)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	var trace io.Writer
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	for seed := from; seed < from+n; seed++ {
		if r := runTimeoutChanges(uint64(seed), trace, (*Node).setFailureTimeout, seed%16 == 0); len(r.Broken) > 0 {
			t.Errorf("SIM_SEED=%d: %q", seed, r.Broken[:min(3, len(r.Broken))])
		}
	}
}

func TestTimeoutChangeInTheWrongOrderIsCaught(t *testing.T) {
	t.Parallel()
	n, caught := max(seeds(t, 12), 12), 0 // fewer runs cannot estimate the share
	for seed := 1; seed <= n; seed++ {
		r := runTimeoutChanges(uint64(seed), nil, reverseOrder, false)
		if slices.ContainsFunc(r.Broken, func(f Finding) bool { return f.Class == leaseAfterFence }) {
			caught++
		}
	}
	if t.Logf("caught in %d of %d runs", caught, n); 3*caught < n {
		t.Error("too few")
	}
}

// TestIsolatedNodeIsFencedOnlyAfterItsLease covers each direction of a change, with and without the planted bug.
func TestIsolatedNodeIsFencedOnlyAfterItsLease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ from, to core.Time }{{1, 5}, {5, 1}} {
		for _, planted := range []bool{false, true} {
			w := start(t, 1, 3)
			settleTimeout(t, w, c.from*core.Second)
			if planted {
				reverseOrder(w.Nodes[0], c.to*core.Second)
			} else {
				w.Nodes[0].setFailureTimeout(c.to * core.Second)
			}
			w.Run(250 * core.Millisecond)
			w.Isolate(3)
			watchLeases(w).run(12 * core.Second)
			if len(w.diverged) > 0 != planted || w.Nodes[0].info(3).Alive && w.Nodes[1].info(3).Alive {
				t.Errorf("%d s to %d s, planted %v: %q, node 3: %+v", c.from, c.to, planted, w.diverged, w.Nodes[0].info(3))
			}
			if got := w.Nodes[0].failureTimeout(); !planted && got.Changing() {
				t.Errorf("%d s to %d s: a fenced node blocks the change: %+v", c.from, c.to, got)
			}
		}
	}
}

// TestRestartedVotersKeepTheirPromises: both peers of an isolated node lose power, and it does not notice.
// In one case their disks had stalled before the change, so that they may have applied it in memory only.
func TestRestartedVotersKeepTheirPromises(t *testing.T) {
	t.Parallel()
	for _, stalled := range []bool{false, true} {
		w := start(t, 1, 3)
		if stalled {
			w.Nodes[1].StallDisk()
		}
		w.Nodes[0].setFailureTimeout(5 * core.Second)
		w.Run(3 * core.Second)
		w.Isolate(3)
		for _, n := range w.Nodes[:2] {
			w.wire(n.ID, 3).up = false
			n.PowerCut()
			n.RepairDisk()
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		watchLeases(w).run(12 * core.Second)
		if len(w.diverged) > 0 || w.Nodes[0].info(3).Alive {
			t.Errorf("stalled %v: %q, node 3: %+v", stalled, w.diverged, w.Nodes[0].info(3))
		}
	}
}

// TestOutageShorterThanTheTimeoutCausesNoElection interrupts a leader for 3 s, while its streams are in use.
func TestOutageShorterThanTheTimeoutCausesNoElection(t *testing.T) {
	t.Parallel()
	outages := map[string]func(w *World){
		"leader paused":    func(w *World) { w.Nodes[0].Pause() },
		"followers paused": func(w *World) { w.Nodes[1].Pause(); w.Nodes[2].Pause() },
		"leader isolated":  func(w *World) { w.Isolate(1) },
	}
	for name, begin := range outages {
		for _, timeout := range []core.Time{core.Second, 5 * core.Second} {
			w := start(t, 1, 3)
			settleTimeout(t, w, timeout)
			var streams []*core.Stream
			for _, p := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach)} {
				st := define(t, w, w.Nodes[0], core.Definition{Name: p.Mode(), Policy: p, At: []core.NodeID{1, 2, 3}})
				if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
					t.Fatal(err)
				}
				streams = append(streams, st)
			}
			before := describeEpochs(w)
			begin(w)
			w.Run(3 * core.Second)
			w.Repair()
			for _, n := range w.Nodes {
				n.Resume()
			}
			w.Run(4 * core.Second)
			if after := describeEpochs(w); (after == before) != (timeout > 3*core.Second) {
				t.Errorf("%s, timeout %d s: epochs were %s and are %s", name, timeout/core.Second, before, after)
			}
			for _, st := range streams {
				if err := serves(w, w.Nodes[1], st, core.Second); err != nil {
					t.Errorf("%s, timeout %d s: %v", name, timeout/core.Second, err)
				}
			}
		}
	}
}

// describeEpochs returns the epochs of all streams on node 2, including the metadata.
func describeEpochs(w *World) (text string) {
	for _, d := range w.Nodes[1].sh.Digests() {
		text += fmt.Sprintf("%s:%d ", d.Name, d.Epoch)
	}
	return text
}

func TestCrashIsDetectedAtOnceUnderALongTimeout(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	settleTimeout(t, w, core.FailureTimeoutMax)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Mirror(3, core.FlushEach), At: []core.NodeID{1, 2, 3}})
	w.Nodes[0].Kill("test")
	if err := serves(w, w.Nodes[1], st, 300*core.Millisecond); err != nil {
		t.Error(err)
	}
}

// A removal waits for the node's lease, and delays all metadata behind it. That wait belongs to the drain.
func TestDrainedNodeIsRemovedPromptlyUnderALongTimeout(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 4)
	settleTimeout(t, w, core.FailureTimeoutMax)
	var outcomes []core.Kind
	operate := func(o core.Operation) {
		w.Nodes[0].Ask(&request.Operate{Args: &o, Done: func(err error) { outcomes = append(outcomes, core.KindOf(err)) }})
	}
	remove := core.Operation{Remove: &core.Removal{Node: 4}}
	operate(remove)
	operate(core.Operation{Drain: &core.Draining{Node: 4}})
	r, empty := &runner{w: w}, false
	for end := w.Now() + 2*core.FailureTimeoutMax; !empty && w.Now() < end; w.Run(200 * core.Millisecond) {
		r.left(w.Nodes[3], func(is bool) { empty = is })
	}
	operate(remove)
	watchLeases(w).run(4 * core.Second)
	if !empty || !slices.Equal(outcomes, []core.Kind{core.Unavailable, core.OK, core.OK}) || len(w.diverged) > 0 {
		t.Errorf("remove, drain and remove: %v; empty %v; %q", outcomes, empty, w.diverged)
	}
}
