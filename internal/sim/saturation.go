package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// The load and the bounds of the saturation check.
const (
	loadPercent = 90

	steadyFor     = 6 * core.Second
	recordFraming = 120 // about the bytes that replication adds to a record

	// A restarted replica must use at least catchUpPercent of the free bandwidth, once it has had rejoinWithin.
	catchUpPercent = 50
	rejoinWithin   = 3 * core.Second
)

// saturation is the state of one run of the saturation check. Node 1 leads all streams and has the producer.
type saturation struct {
	*runner
	bandwidth int
	size      int // of a record
	sent      int
	answered  int
	stop      bool
	story     string

	catchUpPath *netPath  // to the restarted follower
	waited      core.Time // its netPath.waited at the last write
}

// RunSaturated plays one seed of the saturation check. Clients load the links of a leader to loadPercent. That must
// cause no election, remove no replica from an in-sync set and fail no write. Then a follower restarts, and must catch
// up with the bandwidth that is left.
func RunSaturated(seed uint64, v Variant) *Report {
	return runWith(3, seed, v.Trace, v.Plant, func(r *runner) {
		s := &saturation{runner: r}
		if s.setUp() && s.holdSteady() && s.restartFollower() {
			s.finish()
		}
	})
}

func (s *saturation) setUp() bool {
	w := s.w
	w.light, w.ampleMemory = true, true
	w.drawNetwork()
	s.bandwidth = 100_000 << w.rng.IntN(3)
	s.size = s.bandwidth / (8 << w.rng.IntN(3))
	if w.chance(50) { // what a follower misses leaves the leader's memory
		w.opt.TailBytes = s.bandwidth
	}
	w.eachWire(func(l *wire) { w.SetBandwidth(l.a.ID, l.b.ID, s.bandwidth) })
	if !s.begin() {
		return false
	}
	policies := []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushEach), core.InSync(3, 2, core.FlushLazy),
		core.Mirror(3, core.FlushEach)}
	var names []string
	for i := range 1 + w.rng.IntN(4) {
		p := policies[w.rng.IntN(len(policies))]
		names = append(names, fmt.Sprintf("log%d-%s", i, p.Mode()))
		t := s.subject(names[i], p, false)
		if t.at = []core.NodeID{1, 2, 3}; !s.define(t) {
			return false
		}
	}
	s.story = fmt.Sprintf("%d bytes per second, %+v, records of %d bytes, tails of %d bytes, %v",
		s.bandwidth, w.network, s.size, w.opt.TailBytes, names)
	return s.awaitHealth(20*core.Second, "after its start")
}

func (s *saturation) failf(c Class, format string, args ...any) bool {
	s.fail(c, "%s; %s", fmt.Sprintf(format, args...), s.story)
	return false
}

// produce writes at a constant rate, whatever the answers are. overhead is the link's other traffic per second.
func (s *saturation) produce(overhead int) {
	if s.stop {
		return
	}
	s.w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: s.subjects[s.sent%len(s.subjects)].id, To: s,
		Records: []core.Record{{Stamp: -1, Value: make([]byte, s.size)}}}}})
	s.sent++
	pause := core.Time(s.size+recordFraming) * core.Second / core.Time(s.bandwidth*loadPercent/100-overhead)
	// TCP cannot use a link while it waits to retransmit, so that time is not free bandwidth.
	if h := s.catchUpPath; h != nil {
		pause, s.waited = pause+h.waited-s.waited, h.waited
	}
	s.w.After(pause, func() { s.produce(overhead) })
}

// Appended implements core.Appender.
func (s *saturation) Appended(_ uint64, _ core.Appended, err error) {
	if s.answered++; err != nil && len(s.broken) == 0 {
		s.failf(Unavailable, "a write failed at %s: %v", seconds(s.w.now), err)
	}
}

// epochs returns the epochs of the metadata and of all streams.
func (s *saturation) epochs() (epochs []core.Epoch) {
	for _, d := range s.w.Nodes[0].sh.Digests() {
		epochs = append(epochs, d.Epoch)
	}
	return epochs
}

// rate returns the bytes per second that node 1 sends to node 2 while something happens.
func (s *saturation) rate(during func()) int {
	began, before := s.w.now, s.w.Carried(1, 2)
	during()
	return int(core.Time(s.w.Carried(1, 2)-before) * core.Second / (s.w.now - began))
}

func (s *saturation) holdSteady() bool {
	w, before, trouble := s.w, s.epochs(), ""
	overhead := s.rate(func() { w.Run(core.Second) })
	for again := 0; overhead > core.ProbeBytes && again < 5; again++ { // probes are not steady traffic
		overhead = s.rate(func() { w.Run(core.Second) })
	}
	s.produce(overhead)
	w.Run(core.Second)
	percent := 100 * s.rate(func() {
		for end := w.now + steadyFor; w.now < end && trouble == ""; w.Run(500 * core.Millisecond) {
			trouble = s.trouble()
		}
	}) / s.bandwidth
	switch {
	case !slices.Equal(s.epochs(), before):
		return s.failf(Restless, "the load changed the epochs from %v to %v", before, s.epochs())
	case trouble != "":
		return s.failf(Unavailable, "under load, %s", trouble)
	case percent < loadPercent-3 || percent > loadPercent+3 && w.network.loss == 0: // a late heartbeat causes probes
		return s.failf(Stuck, "the link is loaded to %d %%", percent)
	}
	w.fired(fullLink)
	return true
}

func (s *saturation) restartFollower() bool {
	w, n := s.w, s.w.Nodes[2]
	if n.info(n.ID).Leads { // its restart would need an election
		n = w.Nodes[1]
	}
	before, killed := s.epochs(), w.now
	n.Kill("fault")
	w.Run(w.between(500*core.Millisecond, 2*core.Second))
	if err := n.Start(); err != nil {
		return s.failf(Stuck, "%v", err)
	}
	missed := w.now - killed + (handshakeTrips+failoverTrips)*w.network.latency
	// It also fetches again what it had since its last checkpoints, which follow each other after four tails.
	missed += core.Time(4*w.opt.TailBytes*len(s.subjects)) * core.Second / core.Time(s.bandwidth)
	limit := rejoinWithin + missed*loadPercent/(100-loadPercent)*100/catchUpPercent
	s.catchUpPath = w.path(1, n.ID)
	s.waited = s.catchUpPath.waited
	for began := w.now - s.waited; !s.caughtUp(n); w.Run(250 * core.Millisecond) {
		if w.now-s.waited-began > limit {
			return s.failf(Stuck, "node %d missed %s of the load, and has not caught up after %s", n.ID, seconds(missed), seconds(limit))
		}
	}
	w.trace("node %d has caught up within %s", n.ID, seconds(limit))
	w.Run(2 * core.Second)
	if !slices.Equal(s.epochs(), before) {
		return s.failf(Restless, "a follower's catch-up changed the epochs from %v to %v", before, s.epochs())
	}
	return true
}

// caughtUp reports whether a follower is in sync, and lacks no more than what is on its way in a steady state.
func (s *saturation) caughtUp(n *Node) bool {
	lag, inSync := core.Offset(0), true
	for _, t := range s.subjects {
		lag += s.w.Nodes[0].survey(t).End - n.survey(t).End
		inSync = inSync && s.w.Nodes[0].Streams[t.name].InSyncCount() == 3
	}
	s.w.trace("node %d lacks %d records, and was sent %d bytes", n.ID, lag, s.w.Carried(1, n.ID))
	return inSync && int(lag)*s.size <= s.bandwidth
}

func (s *saturation) finish() {
	s.stop = true
	if !s.w.Until(2*answerWithin+answerTrips*s.w.network.latency, func() bool { return s.answered == s.sent }) {
		s.failf(Unavailable, "%d writes are still pending", s.sent-s.answered)
	}
}
