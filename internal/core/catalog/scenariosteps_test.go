package catalog

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/planner"
)

// perform carries out a step that is not a query. A step with several nodes or streams returns the last output.
func (s *scenario) perform(verb string, a step) (out string) {
	name := a.names[0]
	switch verb {
	case "nodes", "new": // running nodes by their zones, or only the list of the first voters
		version := int(a.or("version", core.ClusterVersion))
		z := &zonedCluster{loadedCluster: loadedCluster{t: s.t}}
		if verb == "nodes" {
			z = newZonedCluster(s.t, version, a.args.args[0].Key)
		} else {
			var voters []core.Member
			for _, id := range a.list() {
				voters = append(voters, core.Member{Node: id, Disk: core.DiskID(id) * 16, InSync: true})
			}
			z.c = New(1, voters)
			z.must(Raise(core.Raise{To: version}))
		}
		s.repairCluster = withRepairPlanning(z)
		s.with.Absent = planning(s.c).Absent
		s.observe()
	case "define", "place": // the second leaves the planner free to move the replicas
		var cs []core.Change
		for _, name := range a.names {
			d := &core.Definition{Name: name, Policy: *a.policy, At: a.list()}
			if a.has("owner") {
				p := s.peer(core.NodeID(a.num("owner")), a)
				d.Owner = core.Owner{Node: p.Node, Incarnation: p.Incarnation, Conn: 1}
			}
			if a.has("queue") {
				d.Queue = &core.QueueSettings{}
			}
			cs = append(cs, core.Change{Define: d})
		}
		if out = s.do(name, Put(core.Peer{}, cs)); verb == "place" {
			for _, name := range a.names {
				s.stream(name).At = nil
			}
		}
	case "alter":
		return s.do(name, Put(core.Peer{}, s.alterations(a)))
	case "delete":
		return s.do(name, Put(core.Peer{}, []core.Change{{Stream: name}}))
	case "force":
		return s.do(name, Put(core.Peer{}, GoesAlone(s.stream(name), s.peer(a.list()[0], a).Disk)))
	case "vote":
		return s.do("voters", Vote(a.list()))
	case "arrangevoters":
		return s.do("voters", Arrange(core.Arrangement{Voters: a.list()}))
	case "raise":
		return s.do(name, Raise(core.Raise{To: int(a.or("to", 0)), Without: a.list()}))
	case "delay":
		return s.do(name, SetRepairDelay(a.numbers[0]*1000))
	case "plan":
		plan, any := planner.Plan(s.c.View(), s.with)
		if out = s.describePlan(plan); any != (out != "none") {
			s.t.Fatalf("Plan returns %v with the plan: %s", any, out)
		}
		if any {
			s.do(name, Arrange(plan))
		}
	case "catchup":
		for s.catchUp(0) {
		}
		s.world.look()
		return s.state(name)
	case "uneven":
		s.c.uneven = true
	case "epoch":
		s.stream(name).Epoch = core.Epoch(a.numbers[0])
	case "set":
		s.set(a)
	case "usage":
		s.reportUsage(a)
	case "recover":
		return s.recover(a)
	case "move", "arrange", "finish":
		for _, name := range a.names {
			out = s.do(name, s.streamCommand(verb, s.stream(name), a))
		}
	default:
		for _, id := range a.list() {
			for _, name := range a.names {
				out = s.do(name, s.nodeCommand(verb, s.peer(id, a), s.stream(name), a))
			}
		}
	}
	return out
}

// observe starts to follow the changes of a catalog that has not reported any yet.
func (s *scenario) observe() {
	s.world = newWorld()
	s.world.a = s.c
	s.world.look()
}

func (s *scenario) alterations(a step) (cs []core.Change) {
	for _, name := range a.names {
		cs = append(cs, core.Change{Stream: name, IfID: s.stream(name).ID, To: a.str("to"), Alter: &core.Alteration{Policy: a.policy, At: a.list()}})
	}
	return cs
}

// peer returns the current process of a node, unless the options "disk" and "run" specify another.
func (s *scenario) peer(id core.NodeID, a step) core.Peer {
	p := core.Peer{Node: id, Disk: core.DiskID(id) * 16}
	if n := s.c.nodes[id]; n != nil {
		p = n.Peer
	}
	p.Disk, p.Incarnation = core.DiskID(a.or("disk", int64(p.Disk))), core.Incarnation(a.or("run", int64(p.Incarnation)))
	return p
}

func (s *scenario) streamCommand(verb string, st *core.Stream, a step) []byte {
	switch verb {
	case "move": // by an operator
		return Move(st.Name, a.list())
	case "arrange": // by the planner
		return Arrange(core.Arrangement{Moves: []core.Relocation{{Stream: st.ID, Revision: st.Revision - core.Revision(a.num("age")), To: a.list(),
			Repair: a.has("repair"), Cancel: a.str("cancel")}}})
	}
	// The end of a mode change, in which the listed nodes have the whole log.
	k := KindChange{Stream: st.ID, Gen: st.Gen, Seal: core.Index(a.num("seal")), Floor: core.Epoch(a.num("floor"))}
	members := core.NodesOf(st.Members)
	if a.has("members") {
		members = step{numbers: []int64{a.num("members")}}.list()
	}
	for _, id := range members {
		k.Members = append(k.Members, core.Member{Node: id, Disk: s.peer(id, a).Disk, InSync: slices.Contains(a.list(), id)})
	}
	return Changed(k)
}

func (s *scenario) nodeCommand(verb string, p core.Peer, st *core.Stream, a step) []byte {
	gen, epoch := core.Generation(a.or("gen", int64(st.Gen))), core.Epoch(a.or("epoch", int64(st.Epoch)))
	switch verb {
	case "start":
		return s.registration(p, st, a)
	case "kill":
		return Fence(p)
	case "suspend":
		return Suspend(p)
	case "handover":
		return HandOver(p)
	case "drain":
		return Drain(core.Draining{Node: p.Node, Back: a.has("back"), Fewer: a.has("fewer")})
	case "remove":
		return Remove(core.Removal{Node: p.Node, Force: a.has("force"), Run: p})
	case "in", "out":
		return InSync([]InSyncChange{{Stream: st.ID, Gen: gen, Epoch: epoch, Disk: p.Disk, Add: verb == "in"}})
	case "yield":
		return Yield([]Yielding{{Stream: st.ID, Gen: gen, Epoch: epoch, To: p.Disk, Out: a.has("out")}})
	case "report": // the nodes, the epoch and the index
		return Report(p, []LogEnd{{Stream: st.ID, Epoch: core.Epoch(a.numbers[1]), Index: core.Index(a.numbers[2])}})
	case "decide":
		return Decide(a.names[0], p.Disk)
	case "partial":
		return MarkPartial(PartialChanges{By: p, Partial: []core.StreamID{st.ID}})
	case "complete":
		return MarkPartial(PartialChanges{By: p, Complete: []core.StreamID{st.ID}})
	}
	s.t.Fatalf("unknown step %q", verb)
	return nil
}

// registration starts a new process after a clean shutdown, or after a "power" failure. With "same", the last process rejoins.
func (s *scenario) registration(p core.Peer, st *core.Stream, a step) []byte {
	r := Registration{Rack: s.c.Zone(p.Node), Clean: !a.has("power"), Witness: a.has("witness"), Release: a.str("release"),
		Newest: int(a.or("newest", core.ClusterVersion))}
	if !a.has("same") {
		p.Incarnation = core.Incarnation(100 + s.c.Applied())
	}
	if a.has("zone") {
		r.Rack = a.str("zone")
	}
	if a.has("damaged") {
		r.Damaged = []core.StreamID{st.ID + 2, st.ID + 1, st.ID}
	}
	if a.has("diskrun") {
		r.Runs = core.DiskRuns{Last: core.DiskRun(a.num("last")) << 40, Tried: []core.DiskRun{core.DiskRun(a.num("diskrun")) << 40}}
	}
	if s.c.version == 1 || a.has("firstrelease") {
		return Register(p, r)
	}
	return RegisterRun(p, r)
}

// set changes what the planner knows. Times are in milliseconds.
func (s *scenario) set(a step) {
	w, ids := &s.with, a.list()
	listed := func(id core.NodeID) bool { return slices.Contains(ids, id) }
	others := func(id core.NodeID) bool { return s.c.nodes[id].alive && !listed(id) }
	switch what := a.args.args[0].Key; what {
	case "silent":
		w.Living, w.Stores = others, others
	case "unwritable":
		w.Stores = others
	case "full":
		w.Roomy = others
	case "absent":
		w.Absent = listed
	case "penalized":
		w.Penalized = listed
	case "cut":
		w.Cut = func(a, b core.NodeID) bool { return listed(a) && listed(b) }
	case "leader":
		w.Leader = func(core.StreamID) core.NodeID { return ids[0] }
	case "most":
		w.Most = int(a.numbers[0])
	case "nobalancing":
		w.Even = false
	case "reviewed":
		w.RecentlyReviewed = true
	case "later":
		w.Now += core.Stamp(a.numbers[0])
	case "down":
		s.downFor(core.Time(a.numbers[0]) * core.Millisecond)
	case "moving":
		w.MovingFor = func(core.StreamID) core.Time { return core.Time(a.numbers[0]) * core.Millisecond }
	default:
		s.t.Fatalf("unknown setting %q", what)
	}
}

// reportUsage lets the listed nodes report their disks. An in-sync replica has 90 bytes, unless "size" overrides that.
func (s *scenario) reportUsage(a step) {
	if s.with.Usage == nil {
		s.with.Usage, s.with.MovingFor = map[core.NodeID]*core.DiskUsage{}, func(core.StreamID) core.Time { return 0 }
	}
	s.with.UsageAt = s.c.revision()
	for _, id := range a.list() {
		u := &core.DiskUsage{Free: a.or("free", 10_000), Reserved: a.num("reserved"), Idle: core.Time(a.num("idle")) * core.Millisecond}
		for _, stream := range s.c.copiesOn(id) {
			used := core.StreamUsage{Stream: stream, Bytes: a.num("stored"), Fetched: a.num("fetched")}
			if s.c.streams[stream].inSync(s.c.nodes[id].Disk) {
				used.Bytes = a.or("size", 90)
			}
			u.Streams = append(u.Streams, used)
		}
		s.with.Usage[id] = u
	}
}

// recover continues with the listed nodes, of which "replaced" has a new disk, and "from" has the longest log of each stream.
func (s *scenario) recover(a step) string {
	r := &Recovery{Cluster: 2, Index: 1000, Epochs: 100}
	var left Remain
	for _, id := range a.list() {
		m := core.Member{Node: id, Disk: s.peer(id, a).Disk}
		if int64(id) == a.num("replaced") {
			m.Disk++
		}
		if r.Nodes = append(r.Nodes, m); int64(id) == a.num("from") {
			left = Remain{Disk: m.Disk, Index: 7, Epoch: 3}
		}
	}
	r.Voter, r.Remains = r.Nodes[0].Disk, func(core.StreamID) Remain { return left }
	c, renewed, err := s.c.Recover(r)
	if err != nil {
		s.failed = true
		return err.Error()
	}
	*s.c = *c
	s.observe()
	s.checkInvariants()
	return fmt.Sprintf("%s, renewed %s", s.state(a.names[0]), joined(s.namesOf(renewed)))
}
