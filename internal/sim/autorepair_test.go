package sim

import (
	"io"
	"os"
	"slices"
	"strconv"
	"testing"

	"trine/internal/core"
)

const repairDelay = 10 * core.Second

// planningSlack is how long after the delay a repair may begin: the metadata leader plans every two seconds.
const planningSlack = 3 * core.Second

// repairStory is a cluster of five nodes with one stream of each replicated kind. All of them have a replica on the
// victim, which is neither node 1 nor node 2, because the checks use those.
type repairStory struct {
	*runner
	t      *testing.T
	victim *Node
}

// playRepairStory runs a story, then ends all faults and checks that nothing was lost.
func playRepairStory(t *testing.T, play func(s *repairStory)) {
	t.Parallel()
	report := runWith(5, 1, nil, "", func(r *runner) {
		s := &repairStory{runner: r, t: t, victim: r.w.Nodes[4]}
		r.w.light, r.w.opt.EvenAfter = true, core.Hour
		if !r.begin() {
			return
		}
		if got := core.DecodeRepairDelay(r.w.Nodes[0].Docs[core.RepairDelayKey].Value); got != core.RepairDelayDefault {
			t.Errorf("the repair delay of a new cluster is %s", seconds(got))
		}
		r.setRepairDelay(repairDelay)
		for i, p := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushEach)} {
			sub := r.subject(p.Mode(), p, i == 1)
			if sub.at = []core.NodeID{s.victim.ID}; !r.define(sub) {
				return
			}
		}
		s.write()
		play(s)
		s.write()
		for _, n := range r.w.Nodes {
			if !n.up {
				s.resume(n)
			}
		}
		if r.awaitHealth(core.Minute, "after the story") {
			for _, sub := range r.subjects {
				sub.check()
			}
		}
	})
	for _, f := range report.Broken {
		t.Error(f)
	}
}

// write appends a message to every stream, which must accept it.
func (s *repairStory) write() {
	for _, sub := range s.subjects {
		s.w.Until(core.Second, func() bool { return s.w.Nodes[1].Streams[sub.name] != nil })
		s.probe(sub, "probe."+strconv.Itoa(100+len(sub.sent)))
	}
}

func (s *repairStory) stop(n *Node) {
	n.held = true
	n.Kill("story")
}

func (s *repairStory) resume(n *Node) {
	n.held = false
	if err := n.Start(); err != nil {
		s.t.Fatal(err)
	}
}

// observer returns a running node.
func (s *repairStory) observer() *Node {
	return s.w.Nodes[slices.IndexFunc(s.w.Nodes, (*Node).runs)]
}

func (s *repairStory) metadataLeader() *Node {
	infos := s.observer().Infos
	return s.w.Nodes[infos[slices.IndexFunc(infos, func(i core.NodeInfo) bool { return i.Leads })].Node-1]
}

// moved reports whether a stream has left the victim, or is doing so.
func (s *repairStory) moved() bool {
	return slices.ContainsFunc(s.subjects, func(sub *subject) bool {
		v := s.observer().Streams[sub.name]
		return v != nil && (v.To != nil || !hosts(v, s.victim))
	})
}

func hosts(v *core.Stream, n *Node) bool {
	return slices.ContainsFunc(v.Members, func(m core.Member) bool { return m.Node == n.ID })
}

func (s *repairStory) nothingMovesFor(d core.Time, when string) {
	s.t.Helper()
	if began := s.w.now; s.w.Until(d, s.moved) {
		s.t.Fatalf("a replica moved %s %s", seconds(s.w.now-began), when)
	}
}

func (s *repairStory) await(state core.RepairState, within core.Time) core.Repair {
	s.t.Helper()
	if !s.w.Until(within, func() bool { return s.observer().repairOf(s.victim.ID).State == state }) {
		s.t.Fatalf("the repair is %+v after %s, want %q", s.observer().repairOf(s.victim.ID), seconds(within), state)
	}
	return s.observer().repairOf(s.victim.ID)
}

func TestRepairedStreamsSurviveASecondFailure(t *testing.T) {
	playRepairStory(t, func(s *repairStory) {
		failed := s.w.now
		s.stop(s.victim)
		pending := s.await(core.RepairPending, 2*planningSlack)
		if off := pending.BeginsAt - stampAt(failed+repairDelay); off < 0 || off > 1000 {
			t.Errorf("the repair is announced for %d ms after the end of the delay", off)
		}
		s.nothingMovesFor(failed+repairDelay-s.w.now, "before the end of the delay")
		s.await(core.RepairCompleted, 3*planningSlack)
		for _, second := range s.w.Nodes[2:4] {
			s.stop(second)
			s.write()
			s.resume(second)
			s.w.Run(5 * core.Second)
		}
		s.resume(s.victim)
		s.await("", 2*planningSlack)
		if !s.w.Until(5*core.Second, func() bool { return len(s.victim.sh.Digests()) == 1 }) {
			t.Errorf("the node that returned has %+v, want only the metadata", s.victim.sh.Digests())
		}
	})
}

func TestRollingRestartRepairsNothing(t *testing.T) {
	playRepairStory(t, func(s *repairStory) {
		placement := func() (all [][]core.Member) {
			for _, sub := range s.subjects {
				all = append(all, s.observer().Streams[sub.name].Members)
			}
			return all
		}
		before := placement()
		for _, n := range append(slices.Clone(s.w.Nodes), s.victim) { // two outages of a node do not add up
			s.stop(n)
			s.nothingMovesFor(repairDelay-2*core.Second, "into a restart")
			s.resume(n)
			s.awaitHealth(core.Minute, "after a restart")
		}
		s.nothingMovesFor(repairDelay, "after the restarts")
		if after := placement(); !slices.EqualFunc(before, after, slices.Equal) {
			t.Errorf("the replicas were on %v, and are on %v", before, after)
		}
	})
}

func TestRepairDelaySurvivesAChangeOfTheMetadataLeader(t *testing.T) {
	playRepairStory(t, func(s *repairStory) {
		s.stop(s.victim)
		s.nothingMovesFor(repairDelay-2*core.Second, "after the failure")
		leader := s.metadataLeader()
		s.stop(leader)
		s.w.Run(2 * core.Second)
		s.resume(leader)
		s.w.Run(core.Second)
		if s.metadataLeader() == leader {
			t.Fatal("the metadata leader has not changed")
		}
		if !s.w.Until(2*core.Second+planningSlack, s.moved) {
			t.Error("the new metadata leader began the delay again")
		}
	})
}

func TestLastNodeToReturnGetsTheWholeRepairDelay(t *testing.T) {
	for name, outage := range map[string]func(s *repairStory) (end func()){
		"all nodes are down": func(s *repairStory) func() {
			for _, n := range s.w.Nodes[:4] {
				s.stop(n)
			}
			return func() {
				for _, n := range s.w.Nodes[:4] {
					s.resume(n)
				}
			}
		},
		"all nodes are suspended": func(s *repairStory) func() {
			for _, n := range s.w.Nodes[:4] {
				n.Pause()
			}
			return func() {
				for _, n := range s.w.Nodes[:4] {
					n.Resume()
				}
			}
		},
		"the majority is lost": func(s *repairStory) func() {
			for _, n := range s.w.Nodes[:4] {
				s.w.Isolate(n.ID)
			}
			return s.w.Repair
		},
		"a second node is down": func(s *repairStory) func() {
			s.stop(s.w.Nodes[3])
			if r := s.await(core.RepairBlocked, 2*planningSlack); r.Obstacles[0].Reason != core.RepairSeveralDown {
				s.t.Errorf("the repair is %+v", r)
			}
			return func() { s.resume(s.w.Nodes[3]) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			playRepairStory(t, func(s *repairStory) {
				s.stop(s.victim)
				s.w.Until(5*core.Second, func() bool { return !s.observer().info(s.victim.ID).Alive })
				end := outage(s)
				s.w.Run(repairDelay + planningSlack)
				end()
				s.nothingMovesFor(repairDelay-2*core.Second, "after the outage")
				s.await(core.RepairCompleted, 3*repairDelay)
			})
		})
	}
}

// The names under which runRepairs counts what its outages led to.
const (
	repairStarted     = "repair started"
	repairFinished    = "repair completed"
	repairInterrupted = "repair interrupted"
)

// repairOutage keeps a node down until its repair is under way, then sometimes disturbs the repair, and plans the next outage.
func (r *runner) repairOutage() {
	w := r.w
	n := w.clients()[w.rng.IntN(len(w.clients()))]
	if r.calm {
		return
	}
	n.held = true
	if w.chance(70) || !n.up {
		n.Kill("fault")
	} else {
		w.Isolate(n.ID)
	}
	end := func() {
		n.held = false
		w.Repair()
		r.start(n)
		w.After(w.between(core.Second, 2*core.Second), r.repairOutage)
	}
	deadline, started := w.now+8*core.Second, false
	var watch func()
	watch = func() {
		state := core.RepairState("")
		if i := slices.IndexFunc(w.Nodes, func(o *Node) bool { return o != n && o.runs() && o.Member }); i >= 0 {
			state = w.Nodes[i].repairOf(n.ID).State
		}
		if state == core.RepairRunning && !started {
			started = true
			w.fired(repairStarted)
			switch other := w.Nodes[w.rng.IntN(len(w.Nodes))]; w.rng.IntN(3) {
			case 0:
				w.fired(repairInterrupted)
				deadline = w.now + w.between(0, 50*core.Millisecond)
			case 1:
				w.fired(repairInterrupted)
				w.After(w.between(0, 50*core.Millisecond), func() { r.powerCut(other, 3*core.Second) })
			}
		}
		switch {
		case state == core.RepairCompleted && started:
			w.fired(repairFinished)
			end()
		case r.calm || w.now >= deadline:
			end()
		default:
			w.After(5*core.Millisecond, watch)
		}
	}
	watch()
}

// runRepairs plays a seed in which nodes stay down for longer than the repair delay, among the usual faults.
func runRepairs(seed uint64, trace io.Writer) *Report {
	racks := []string{"-----", "----", "aabbcc", "-----"}[seed%4]
	return runWith(len(racks), seed, trace, "", func(r *runner) {
		r.w.light = true
		for i, n := range r.w.Nodes {
			if racks[i] != '-' {
				n.Rack = racks[i : i+1]
			}
		}
		if !r.storm(0) {
			return
		}
		r.setRepairDelay(core.Second)
		r.repairOutage()
		r.w.Run(14 * core.Second)
		r.calm = true
		r.w.Run(10 * core.Millisecond) // ends the outage
		r.end()
	})
}

func TestSeedsWithAutomaticRepairLoseNothing(t *testing.T) {
	t.Parallel()
	from, n, trace := 1, seeds(t, 10), io.Writer(nil)
	if s := os.Getenv("SIM_SEED"); s != "" {
		from, _ = strconv.Atoi(s)
		n = seeds(t, 1)
	}
	if os.Getenv("SIM_TRACE") != "" {
		trace = os.Stdout
	}
	fired := map[string]int{}
	for seed := from; seed < from+n; seed++ {
		r := runRepairs(mixedSeed(uint64(seed)), trace)
		for name, times := range r.Fired {
			fired[name] += times
		}
		if len(r.Broken) > 0 {
			t.Errorf("SIM_SEED=%d go test -run SeedsWithAutomaticRepair ./internal/sim: %q", seed, r.Broken[:min(3, len(r.Broken))])
		}
	}
	for _, name := range []string{repairStarted, repairFinished, repairInterrupted} {
		if t.Logf("%s: %d times in %d seeds", name, fired[name], n); fired[name] == 0 && n >= 10 {
			t.Errorf("%s in no seed", name)
		}
	}
}
