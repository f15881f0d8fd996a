package sim

import (
	"fmt"
	"hash"
	"hash/fnv"
	"io"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/standby"
)

// The classes of findings that need two clusters.
const (
	TwoWritable Class = "both clusters accept writes"
	Ahead       Class = "position ahead of its data"
	Vanished    Class = "moved message vanished"
	Misreported Class = "loss report is wrong"
)

// sites is a run with two clusters and a standby link between them.
type sites struct {
	*World // of the first site; it provides the clock and the random numbers
	both   [2]*site
	whole  bool // the link copies the whole cluster, not a selection
	wan    wan
	plant  sitePlant

	calm       bool // no new faults begin
	skewed     bool // wall clocks jump, so times in reports cannot be checked
	fragile    bool // some queues and logs stop while a node is down
	forgetful  bool // nodes ignore requests to keep settled messages, so the standby finds gaps
	trap       *trap
	load       siteLoad
	promotions []*promotion

	findings []Finding
	reached  map[string]int
	digest   hash.Hash64
	out      io.Writer
}

// site is one of the two clusters.
type site struct {
	*runner
	x     *sites
	name  string
	other *site
	hosts []*host // by node ID - 1

	state      standby.State // the newest that any node has seen
	ledTerm    int64         // the last term in which the site was writable
	tookOverAt core.Time
	changedAt  core.Time // of the state
	leftOutAt  core.Time // the last time at which its checkpoint named a stream as left out
	checkpoint core.Revision
	seenAt     map[*message]core.Time // when an audit first found a message, since the last rejoin
	epochs     map[core.StreamID]core.Epoch

	positions map[*topic]core.Offset // of a selection, which keeps them outside the copied streams
}

// siteSizes lists the numbers of nodes. Small clusters are frequent because they are cheap.
var siteSizes = [][2]int{{3, 3}, {1, 1}, {3, 1}, {3, 3}, {1, 3}, {1, 1}, {4, 3}}

// RunStandby runs one seed with two clusters.
func RunStandby(seed uint64, trace io.Writer) *Report {
	return newSites(seed, "", trace).run((*sites).operate)
}

// run creates the link, runs a story, and checks that the clusters converge afterward.
func (x *sites) run(story func(*sites)) (report *Report) {
	defer func() {
		if e := recover(); e != nil {
			if x.out != nil {
				panic(e)
			}
			x.fail(Ended, "%v", e)
		}
		report = x.report()
	}()
	if x.begin() {
		story(x)
		x.finish()
	}
	return nil
}

// newSites returns the sites of a seed. plant is the name of a deliberate bug, or "".
func newSites(seed uint64, plant string, trace io.Writer) *sites {
	x := &sites{reached: map[string]int{}, digest: fnv.New64a(), out: trace, plant: sitePlant{name: plant}}
	for i, nodes := range siteSizes[seed%uint64(len(siteSizes))] {
		w := NewWorld(2*seed+uint64(i), nodes)
		if i == 0 {
			x.World = w
		}
		s := &site{runner: &runner{w: w, calm: true, cuts: map[core.NodeID]bool{}, churn: map[string]bool{}},
			x: x, name: string(rune('A' + i)), hosts: make([]*host, nodes),
			epochs: map[core.StreamID]core.Epoch{}, positions: map[*topic]core.Offset{}, seenAt: map[*message]core.Time{}}
		w.timeline, w.light, w.drifts = x.timeline, true, x.chance(50)
		if w.onView = s.viewChanged; plant == SessionsKept {
			w.lies = &Plant{Name: plant}
		}
		w.onForward = func(n *Node, f core.Forward) { s.host(n).deadLetter(f) }
		w.onAppend = s.observeAppends
		if w.tiny = x.chance(50); w.tiny {
			w.opt.TailBytes = 2 << 10
		}
		x.both[i] = s
	}
	x.both[0].other, x.both[1].other = x.both[1], x.both[0]
	x.whole, x.skewed, x.fragile, x.forgetful = x.chance(65), x.chance(15), x.chance(25), x.chance(40)
	x.wan.latency = x.between(core.Millisecond, 60*core.Millisecond)
	if isNetworkSeed(seed) {
		x.wan.latency, x.wan.bandwidth = x.between(60*core.Millisecond, latencyMax), 100_000<<x.rng.IntN(4)
	}
	x.load.init(x)
	return x
}

func (x *sites) report() *Report {
	r := &Report{Seed: x.Seed / 2, Fired: x.reached, Broken: x.findings, Acked: len(x.load.confirmed)}
	for _, s := range x.both {
		r.Steps += s.w.steps
		r.Broken = slices.Concat(r.Broken, s.broken, s.w.diverged)
		for name, n := range s.w.Fired {
			r.Fired[name] += n
		}
	}
	x.log("%d steps", r.Steps)
	r.Hash = x.digest.Sum64()
	return r
}

func (x *sites) log(format string, args ...any) {
	line := fmt.Sprintf("%12.6f %s\n", float64(x.now)/float64(core.Second), fmt.Sprintf(format, args...))
	io.WriteString(x.digest, line)
	if x.out != nil {
		io.WriteString(x.out, line)
	}
}

// count records that the run has reached a situation.
func (x *sites) count(situation string) {
	x.reached[situation]++
	x.log("%s", situation)
}

func (x *sites) fail(c Class, format string, args ...any) {
	f := found(c, format, args...)
	if x.log("BROKEN %s", f); len(x.findings) < 20 {
		x.findings = append(x.findings, f)
	}
}

// begin starts both clusters and the load, and creates the link.
func (x *sites) begin() bool {
	x.log("whole %v, %d and %d nodes", x.whole, len(x.both[0].hosts), len(x.both[1].hosts))
	if !x.both[0].begin() || !x.both[1].begin() || !x.load.start() {
		return false
	}
	x.Run(x.between(0, core.Second))
	for i, phase := range []standby.Phase{standby.Primary, standby.Joining} {
		h := x.both[i].anyHost()
		if err := x.await(h.putting(standby.Init(phase, siteRules{h}, h.n.now().Wall))); err != nil {
			x.fail(Stuck, "failed to create the link: %v", err)
			return false
		}
	}
	x.auditRegularly()
	return true
}

var errTimeout = core.Fail("simulate", core.Unknown, "timed out")

// await lets time pass until an asynchronous operation has a result.
func (x *sites) await(operation func(done func(error))) error {
	var result error = errTimeout
	finished := false
	operation(func(err error) { result, finished = err, true })
	x.Until(3*core.Second, func() bool { return finished })
	return result
}

// eventually lets time pass until a condition holds, which it tests at intervals.
func (x *sites) eventually(limit, interval core.Time, condition func() bool) bool {
	for deadline := x.now + limit; !condition(); x.Run(interval) {
		if x.now > deadline {
			return false
		}
	}
	return true
}

// roles returns the primary and the standby, or nil if the link is in any other state.
func (x *sites) roles() (primary, follower *site) {
	for _, s := range x.both {
		if o := s.other; s.state.Phase == standby.Primary && o.state.Phase == standby.Standby && s.state.Term == o.state.Term {
			return s, o
		}
	}
	return nil, nil
}

func (s *site) writable() bool {
	return s.state.Phase == standby.Primary || s.state.Phase == standby.TakingOver || s.state.Phase == "" && s == s.x.both[0]
}

func (s *site) viewChanged(n *Node, v *shard.View) {
	for _, stream := range v.Streams {
		s.epochs[stream.ID] = max(s.epochs[stream.ID], stream.Epoch)
		if stream.Policy.Flush == core.FlushLazy {
			s.w.unsure[stream.Name] = true
		}
	}
	for _, d := range v.Documents {
		switch d.Key {
		case standby.StateKey:
			if state, err := standby.ParseState(d.Value); err == nil && state.Sequence > s.state.Sequence {
				s.stateChanged(state)
			}
		case standby.Prefix + "checkpoint":
			s.checkpointChanged(d)
		case standby.Prefix + "promotion":
			s.x.excuseLeftOut(leftOut(d))
		}
	}
	s.host(n).viewChanged(v)
}

func (s *site) stateChanged(state standby.State) {
	x, previous := s.x, s.state
	x.log("%s: %+v", s.name, state)
	if state.Phase != s.state.Phase {
		x.count(fmt.Sprintf("phase %s > %s", s.state.Phase, state.Phase))
	}
	if state.Phase == standby.Standby && !state.Ready {
		clear(s.seenAt)
	}
	if s.state, s.changedAt = state, x.now; !s.writable() {
		return
	}
	if state.Term > s.ledTerm {
		s.ledTerm, s.tookOverAt = state.Term, x.now
		if p := x.promotionAfter(s, previous.Term); p != nil && previous.Phase == standby.Fenced {
			p.undone = true
		}
		if state.Term > 1 && state.Switched == 0 {
			x.promotions = append(x.promotions, &promotion{site: s, term: state.Term})
		}
		// This is the last moment at which the site's own consumers cannot have committed a position.
		if s.switchedFrom(s.other) && !maps.Equal(s.positions, s.other.positions) {
			x.fail(Lost, "the switch changed the consumer positions")
		}
	}
	for _, newer := range x.both {
		if older := newer.other; older.writable() && newer.writable() && newer.switchedFrom(older) {
			x.fail(TwoWritable, "%s is %s after a switch, but %s is %s", newer.name, newer.state.Phase, older.name, older.state.Phase)
		}
	}
}

// switchedFrom reports whether the site got its term through a switch from the other's last term.
func (s *site) switchedFrom(other *site) bool {
	return s.state.Switched != 0 && s.ledTerm > other.ledTerm
}

// host returns the front end of a node's current process.
func (s *site) host(n *Node) *host {
	h := s.hosts[n.ID-1]
	if h == nil || h.run != n.run {
		h = newHost(s, n)
		s.hosts[n.ID-1] = h
	}
	return h
}

// anyHost returns the front end of a random running node, or nil.
func (s *site) anyHost() *host {
	first := s.x.rng.IntN(len(s.hosts))
	for i := range s.hosts {
		if n := s.w.Nodes[(first+i)%len(s.hosts)]; n.runs() && n.Member {
			return s.host(n)
		}
	}
	return nil
}

// workerHost returns the front end with the newest claim to the link, or nil.
func (s *site) workerHost() (newest *host) {
	for _, h := range s.hosts {
		if h != nil && h.alive() && h.worker != nil && (newest == nil || h.claim > newest.claim) {
			newest = h
		}
	}
	return newest
}
