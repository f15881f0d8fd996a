package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// zoneOutageMax is how long a stream may be unavailable after the loss of a zone.
const zoneOutageMax = 3 * core.Second

// zonedRun is a run whose nodes are described by one letter each, which is the zone. W is the witness.
type zonedRun struct {
	*runner
	zones string
}

// runZoned starts the first nodes of a cluster with the given one-way latency between zones, and calls
// play. It then checks that nothing acknowledged is lost.
func runZoned(t *testing.T, seed uint64, zones string, first int, latency core.Time, play func(zonedRun) bool) {
	t.Helper()
	rep := runWith(len(zones), seed, nil, "", func(r *runner) {
		w, z := r.w, zonedRun{r, zones}
		w.opt.EvenAfter = core.Second
		w.witness = core.NodeID(strings.Index(zones, "W") + 1)
		w.SetRacks(strings.Split(zones, "")...)
		for i, n := range w.Nodes {
			for _, o := range w.Nodes[:i] {
				if n.Rack != o.Rack {
					w.SetLatency(n.ID, o.ID, latency)
				}
			}
		}
		w.founders = first
		if !z.startNodes(w.Nodes[:first]) || !play(z) {
			return
		}
		for _, s := range r.subjects {
			s.stop = true
		}
		w.Run(2 * core.Second)
		for _, s := range r.subjects {
			if s.queue && !w.Until(10*core.Second, s.drained) {
				s.broken(Stuck, "the queue is not drained")
			}
			s.check()
		}
	})
	if len(rep.Broken) > 0 {
		t.Errorf("seed %d: %q", seed, rep.Broken[:min(4, len(rep.Broken))])
	}
}

func (z zonedRun) nodesIn(zone string) []*Node {
	return slices.DeleteFunc(slices.Clone(z.w.Nodes), func(n *Node) bool { return n.Rack != zone })
}

// startNodes starts nodes. The first node of each zone gets clients for all streams.
func (z zonedRun) startNodes(nodes []*Node) bool {
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			z.fail(Stuck, "%v", err)
			return false
		}
	}
	if !z.w.Until(15*core.Second, func() bool { return !slices.ContainsFunc(nodes, func(n *Node) bool { return !n.Member }) }) {
		z.fail(Stuck, "the nodes do not join")
		return false
	}
	for _, s := range z.subjects {
		z.connect(s, nodes)
	}
	return true
}

func (z zonedRun) connect(s *subject, nodes []*Node) {
	for _, n := range nodes {
		if n.up && n.ID != z.w.witness && n == z.nodesIn(n.Rack)[0] {
			z.clients(s, n)
		}
	}
}

func (z zonedRun) open(name string, p core.Policy, queue bool, at ...core.NodeID) bool {
	s := z.subject(name, p, queue)
	if s.at = at; !z.define(s) {
		return false
	}
	z.w.Run(core.Second / 2)
	z.connect(s, z.w.Nodes)
	return true
}

// openAll opens a stream of each electing kind. Raft groups ask for the default of three replicas.
func (z zonedRun) openAll(inSyncReplicas int) bool {
	return z.open("raft-queue", core.Majority(3), true, 1) &&
		z.open("mirror", core.Mirror(inSyncReplicas, core.FlushEach), true, 2) &&
		z.open("in-sync/0", core.InSync(inSyncReplicas, 2, core.FlushLazy), false) &&
		z.open("raft/0", core.Majority(3), false)
}

// awaitCalm waits until all replicas are in sync and no replica or vote has moved for five seconds.
func (z zonedRun) awaitCalm() bool {
	last, calm := "", 0
	for range 30 {
		z.w.Run(core.Second)
		var state []any
		for _, n := range z.w.Nodes[0].Infos {
			state = append(state, n.Voter)
		}
		for _, s := range z.subjects {
			state = append(state, z.w.Nodes[0].Streams[s.name].Revision)
		}
		if calm++; fmt.Sprint(state) != last || !z.replaceable() {
			last, calm = fmt.Sprint(state), 0
		}
		for _, s := range z.subjects {
			s.rests = calm > 0 && calm < 4 // replicas must catch up under load, but waiting needs none
		}
		if calm == 5 {
			return true
		}
	}
	for _, s := range z.subjects {
		z.fail(Stuck, "the cluster does not settle; %s has %v", s.name, z.w.Nodes[0].Streams[s.name].Members)
	}
	return false
}

// lose ends the nodes of a zone. With silent, they lose power and their connections are not reset.
func (z zonedRun) lose(zone string, silent bool) {
	for _, n := range z.nodesIn(zone) {
		if silent {
			z.w.Isolate(n.ID)
		}
	}
	for _, n := range z.nodesIn(zone) {
		if silent {
			n.PowerCut()
		} else {
			n.Kill("zone lost")
		}
	}
}

func (z zonedRun) restore(zone string) bool {
	z.w.Repair()
	return z.startNodes(z.nodesIn(zone)) && z.awaitCalm()
}

// watchOutages reports the streams whose publishers or consumers pause for more than zoneOutageMax.
func (z zonedRun) watchOutages(zone string) {
	type progress struct {
		count int
		at    core.Time
	}
	seen, start := map[string]progress{}, z.w.now
	for ; z.w.now-start < zoneOutageMax+core.Second; z.w.Run(20 * core.Millisecond) {
		for _, s := range z.subjects {
			for who, count := range map[string]int{"publishers": len(s.acked), "consumers": len(s.settled)} {
				key := s.name + who
				if last, known := seen[key]; !known || count > last.count || who == "consumers" && !s.queue {
					seen[key] = progress{count, z.w.now}
				} else if z.w.now-last.at > zoneOutageMax {
					s.broken(Stuck, "its %s pause for more than 3 s without zone %s", who, zone)
					return
				}
			}
		}
	}
}

// loseEachZone also loses the metadata leader, which stays in its zone until that is lost.
func (z zonedRun) loseEachZone() bool {
	lostLeader := false
	for i, zone := range slices.Compact(slices.Sorted(strings.SplitSeq(z.zones, ""))) {
		lostLeader = lostLeader || slices.ContainsFunc(z.nodesIn(zone), func(n *Node) bool { return n.info(n.ID).Leads })
		z.lose(zone, (i+int(z.w.Seed))%2 == 0)
		z.watchOutages(zone)
		if !z.restore(zone) {
			return false
		}
	}
	if !lostLeader {
		z.fail(Stuck, "the metadata leader was in none of the lost zones")
	}
	return true
}

// TestMinZonesWritesSurviveTheirZone cuts off the second site. The first must acknowledge nothing that
// the second lacks, keep serving consumers, and accept writes again afterward.
func TestMinZonesWritesSurviveTheirZone(t *testing.T) {
	t.Parallel()
	runZoned(t, 1, "aabbW", 5, 5*core.Millisecond, func(z zonedRun) bool {
		if !z.open("raft", core.Majority(3).WithMinZones(2), true, 1) ||
			!z.open("in-sync", core.InSync(4, 2, core.FlushEach).WithMinZones(2), true, 1) ||
			!z.open("no-minimum", core.Majority(3), true, 1) || !z.awaitCalm() {
			return false
		}
		// A write that one node of the second site has may be acknowledged after the other has left the in-sync set.
		replicated := map[*subject]core.Offset{}
		for _, s := range z.subjects {
			for _, n := range z.nodesIn("b") {
				replicated[s] = max(replicated[s], n.survey(s).End)
			}
		}
		z.lose("b", true)
		z.w.Run(200 * core.Millisecond) // for what the second site had confirmed
		for _, refuses := range []bool{true, false} {
			var before []int
			for _, s := range z.subjects {
				before = append(before, s.ackedFrom(replicated[s]))
			}
			z.w.Run(5 * core.Second)
			for i, s := range z.subjects {
				if acked := s.ackedFrom(replicated[s]) - before[i]; (acked == 0) != (refuses && s.policy.MinZones > 0) {
					s.broken(Lost, "%d writes acknowledged (second site down: %v)", acked, refuses)
				}
			}
			if refuses && !(z.refusesAndDelivers() && z.restore("b")) {
				return false
			}
		}
		return true
	})
}

// ackedFrom counts the acknowledged writes that are not known to lie below an offset.
func (s *subject) ackedFrom(from core.Offset) (n int) {
	for value := range s.acked {
		if at, known := s.offsets[value]; !known || at >= from {
			n++
		}
	}
	return n
}

// refusesAndDelivers checks the streams with a minimum of zones while they have too few.
func (z zonedRun) refusesAndDelivers() bool {
	for _, s := range z.subjects[:2] {
		if err := appendOne(z.w, z.w.Nodes[1], s.id); core.KindOf(err) != core.Refused {
			s.broken(Refused, "a write with too few zones returned %v", err)
		}
		for value := range s.acked {
			if !s.settled[value] && !s.tried[value] {
				s.broken(Stuck, "%s is not delivered with too few zones", value)
				return false
			}
		}
	}
	return true
}

func appendOne(w *World, n *Node, id core.StreamID) error {
	var o outcome
	n.Ask(&request.Append{Appends: []core.Append{{Stream: id, To: &o, Records: []core.Record{{Stamp: -1, Value: []byte("probe.0")}}}}})
	if !w.Until(2*core.Second, func() bool { return len(o.errs) > 0 }) {
		return errors.New("no answer")
	}
	return o.errs[0]
}
