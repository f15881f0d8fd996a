package sim

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// The service that the liveness check demands. These rules restate docs/MODES.md, and do not use
// core.Outlook: a mistake in status must not excuse an outage.

func (l *liveness) isHealthy(id core.NodeID) bool {
	return id != 0 && slices.Contains(l.healthy, l.w.Nodes[id-1])
}

func (l *liveness) promisedStreams() []*subject {
	return slices.DeleteFunc(slices.Clone(l.subjects), func(s *subject) bool { return !l.promises(s) })
}

// promises reports whether a stream's mode promises to survive the faulty nodes.
func (l *liveness) promises(s *subject) bool {
	v := newestView(l.healthy, s)
	if v == nil {
		return false
	}
	healthy, inSync, voters := 0, 0, 0
	for _, m := range v.Members {
		if m.InSync {
			voters++
		}
		if l.isHealthy(m.Node) {
			healthy++
			if m.InSync && (l.recovered || l.hasLatest(m.Node, s, v)) {
				inSync++
			}
		}
	}
	switch {
	case v.From != nil && healthy < len(v.Members):
		return false // its replicas are moving, and either set may count
	case v.Policy.Raft() && v.Witness.Disk != 0:
		if l.isHealthy(v.Witness.Node) {
			healthy++
		}
		return inSync > 0 && 2*healthy > len(v.Members)+1
	case v.Policy.Raft():
		return 2*inSync > voters
	case v.Policy.Election == core.ElectNone:
		return l.isHealthy(cmp.Or(v.Leader, v.Home, v.Members[0].Node)) && healthy >= v.Policy.MinInSync
	}
	return inSync > 0 && healthy >= v.Policy.MinInSync
}

// hasLatest reports whether a replica that the metadata counts can lead. It cannot if a power cut
// may have taken its unflushed messages, or if the witness voted for entries that it lacks.
func (l *liveness) hasLatest(id core.NodeID, s *subject, v *core.Stream) bool {
	if v.Policy.Flush == core.FlushLazy && l.cuts[id] {
		return false
	}
	if v.Witness.Disk == 0 || v.Leader == id || !l.isHealthy(v.Witness.Node) {
		return true
	}
	return l.w.Nodes[id-1].lastIndex(s) >= l.w.Nodes[v.Witness.Node-1].lastIndex(s)
}

// lastIndex returns the end of the node's log of a stream.
func (n *Node) lastIndex(s *subject) core.Index {
	for _, d := range n.sh.Digests() {
		if d.Stream == s.id {
			return d.Last
		}
	}
	return 0
}

// survey returns the state of the node's replica of a stream, or the zero value if it has none.
func (n *Node) survey(s *subject) (about core.Survey) {
	n.ask(&request.Survey{Args: &core.SurveyAsk{Stream: s.id, Here: true, Unsettled: 1},
		Done: func(x core.Survey, _ error) { about = x }})
	return about
}

// mustServe returns the nodes whose clients a stream must serve. Messages are not relayed between
// nodes, so these are:
//
//   - all healthy nodes, if a healthy in-sync replica that may lead reaches all running nodes;
//   - otherwise the healthy nodes that reach the leader;
//   - faulty nodes that reach the leader and a majority of the voters, if they were members when
//     their fault began and it does not flap. A node with a bad disk stays a gateway.
func (l *liveness) mustServe(s *subject) (nodes []*Node) {
	w, v := l.w, newestView(l.healthy, s)
	everywhere := v.Policy.Election != core.ElectNone && slices.ContainsFunc(v.Members, func(m core.Member) bool {
		return m.InSync && l.isHealthy(m.Node) && len(l.contacts(w.Nodes[m.Node-1])) == l.running()
	})
	for _, n := range w.clients() {
		leaders := l.leaders[s.name].since
		reaches := !slices.ContainsFunc(leaders, func(id core.NodeID) bool { return !l.contact[[2]*Node{n, w.Nodes[id-1]}] })
		flaps := slices.ContainsFunc(l.faults, func(f *lastingFault) bool { return f.node == n && f.flaps })
		if l.isHealthy(n.ID) && (everywhere || reaches) || reaches && l.recovered && !flaps && l.wasQuorate[n] && l.quorate(l.contacts(n)) {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 && v.Leader != 0 && l.quorate(l.contacts(w.Nodes[v.Leader-1])) {
		return []*Node{w.Nodes[v.Leader-1]} // of two nodes that only a witness connects, either may lead
	}
	if len(nodes) == 0 && l.lossy() { // a leader may stay if its links return after each stall
		return slices.DeleteFunc(slices.Clone(l.healthy), func(n *Node) bool { return n.ID == w.witness })
	}
	return nodes
}

// contacts returns the nodes that a node reaches while all faults are active, including itself if it runs.
func (l *liveness) contacts(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(l.w.Nodes), func(o *Node) bool { return !l.contact[[2]*Node{n, o}] })
}

// running counts the nodes that run while all faults are active.
func (l *liveness) running() (count int) {
	for _, n := range l.w.Nodes {
		if l.contact[[2]*Node{n, n}] {
			count++
		}
	}
	return count
}

// slowestNeeded returns the flush time of the slowest replica that a stream may keep waiting for,
// because a slow replica is never removed from an in-sync set of two.
func (l *liveness) slowestNeeded(v *core.Stream) (flush core.Time) {
	healthy := 0
	for _, m := range v.Members {
		if l.isHealthy(m.Node) {
			healthy++
		}
	}
	for _, f := range l.faults {
		if healthy < 2 && slices.ContainsFunc(v.Members, func(m core.Member) bool { return m.Node == f.node.ID }) {
			flush = max(flush, f.flush)
		}
	}
	return flush
}

// answerLimit returns how long a request may take after the deadline, unless it meets a leadership transfer.
func (l *liveness) answerLimit(v *core.Stream) core.Time {
	limit := answerWithin + 3*l.slowestNeeded(v) // the flush under way, its own, and a vote or checkpoint
	limit += answerTrips * l.w.network.latency
	if l.w.network.loss > 0 { // a packet may be lost twice
		limit += 3 * (retransmitMin + 2*l.w.network.latency)
	}
	for _, f := range l.faults {
		switch {
		case f.flaps && f.kind == faultSlow, f.kind == faultLossy: // retransmissions can stall a link at any time
			limit += resumeSlowWithin - answerWithin
		case f.flaps:
			limit += resumeWithin - answerWithin
		}
	}
	return limit
}

// withTransfers returns the time limit of an operation with the given beginning and end. It exceeds limit only if the
// stream's leadership moved meanwhile, a link stalled twice, or a fault had its first effect. The nodes learn of a move at
// different times, hence the margin.
func (l *liveness) withTransfers(s *subject, limit core.Time) func(begun, ended core.Time) core.Time {
	latency := l.w.network.latency
	margin := trackLeadersEvery + 2*latency
	return func(begun, ended core.Time) core.Time {
		allowed := max(limit+l.repeatedStalls(begun, ended), l.untilDetection(begun, ended))
		if slices.ContainsFunc(l.leaders[s.name].moves, func(m leaderMove) bool { return begun-margin <= m.at && m.at <= ended+margin }) {
			return allowed + (failoverTrips-answerTrips)*latency + l.witnessDelay(s)
		}
		return allowed
	}
}

// untilDetection returns how long an operation may take because a fault blocked its first packet before it ended. No node
// can notice such a fault while the connection is idle, so resumeSlowWithin counts from that packet.
func (l *liveness) untilDetection(begun, ended core.Time) (allowed core.Time) {
	for _, f := range l.faults {
		var first core.Time
		for _, c := range f.cuts {
			if at := l.w.wire(f.node.ID, c.peer).firstBlocked; at != 0 && (first == 0 || at < first) {
				first = at
			}
		}
		if f.dropsSome() && first != 0 && first <= ended {
			allowed = max(allowed, first+resumeSlowWithin+failoverTrips*l.w.network.latency-begun)
		}
	}
	return allowed
}

// witnessDelay returns how long a stream's new leader may wait before it commits with the witness's vote. A replica
// that has only its disk reserve left still stores acknowledgments, so each leader waits for it once.
func (l *liveness) witnessDelay(s *subject) core.Time {
	v := newestView(l.healthy, s)
	healthy, onlyReserve := 0, false
	for _, m := range v.Members {
		if l.isHealthy(m.Node) {
			healthy++
		}
		onlyReserve = onlyReserve || slices.ContainsFunc(l.faults, func(f *lastingFault) bool {
			return f.node.ID == m.Node && f.kind == faultFull && f.free == OnlyReserve
		})
	}
	if needsWitness := v.Witness.Disk != 0 && 2*healthy <= len(v.Members)+1; needsWitness && onlyReserve {
		return witnessWait
	}
	return 0
}

// splitVotes returns the time that failed elections have added to a stream's failover.
func (l *liveness) splitVotes(s *subject) core.Time {
	rounds := 0
	for _, m := range l.leaders[s.name].moves {
		rounds = max(rounds, m.extraRounds)
	}
	return core.Time(rounds*electionTrips) * l.w.network.latency
}

// repeatedStalls returns the additional time for an operation during which a lossy link was closed twice. Such a link
// can pass its probe by chance, and must then be found stalled again.
func (l *liveness) repeatedStalls(begun, ended core.Time) core.Time {
	closed := 0
	for _, at := range l.w.stallResets {
		if begun <= at && at <= ended {
			closed++
		}
	}
	if closed < 2 || !slices.ContainsFunc(l.faults, func(f *lastingFault) bool { return f.kind == faultLossy }) {
		return 0
	}
	return resumeSlowWithin - resumeWithin
}

// checkService judges the operations of a stream's clients since the deadline.
func (l *liveness) checkService(s *subject) {
	v, nodes := newestView(l.healthy, s), l.mustServe(s)
	fail := func(format string, args ...any) {
		l.failf(Unavailable, "%s (replicas %v, leaders %v): "+format, append([]any{s.name, placement(v), l.leaders[s.name].since}, args...)...)
	}
	if len(nodes) == 0 {
		fail("it has no leader that reaches a majority")
		return
	}
	limit, consumed := l.answerLimit(v), opRead
	if s.queue {
		consumed = opSettle
	}
	h, usual := l.leaders[s.name], l.withTransfers(s, limit)
	allowed := func(begun, ended core.Time) core.Time {
		if begun < h.slowUntil {
			return usual(begun, ended) + 3*max(h.slowFlush-l.slowestNeeded(v), 0)
		}
		return usual(begun, ended)
	}
	for _, n := range nodes {
		if o := s.meter.late(n, l.deadline+l.splitVotes(s), allowed); o != nil {
			fail("%s", o)
			return
		}
		for _, kind := range []string{opPublish, consumed} {
			served := func() bool { return slices.ContainsFunc(s.meter.since(l.deadline, kind, n.ID), (*operation).succeeded) }
			if l.lossy() && !served() { // one operation may take longer than the observation
				l.w.Until(limit, served)
			}
			if !served() {
				fail("no %s succeeded on node %d", kind, n.ID)
				return
			}
		}
		if took := s.meter.median(max(l.deadline, h.slowUntil), n); l.slowestNeeded(v) == 0 && took >= slowFlushMin+answerTrips*l.w.network.latency && !l.flapping() && !l.lossy() {
			fail("the median publish on node %d takes %s", n.ID, seconds(took))
			return
		}
	}
	if !s.queue {
		return
	}
	if o := s.meter.late(nil, l.deadline+redeliverWithin, l.withTransfers(s, limit+redeliverWithin)); o != nil {
		fail("%s", o)
	} else if value := l.stuckMessage(s, v, l.withTransfers(s, limit+redeliverWithin)); value != "" {
		fail("message %s is neither consumed nor redelivered", value)
	}
}

func (l *liveness) flapping() bool {
	return slices.ContainsFunc(l.faults, func(f *lastingFault) bool { return f.flaps })
}

func (l *liveness) lossy() bool {
	return slices.ContainsFunc(l.faults, func(f *lastingFault) bool { return f.kind == faultLossy })
}

// stuckMessage returns the oldest message that a queue's leader still has, if it was delivered longer ago than limit.
func (l *liveness) stuckMessage(s *subject, v *core.Stream, limit func(begun, ended core.Time) core.Time) string {
	if v.Leader == 0 {
		return ""
	}
	unsettled := l.w.Nodes[v.Leader-1].survey(s).Unsettled
	for value, offset := range s.offsets {
		if len(unsettled) > 0 && offset == unsettled[0].From && s.lent[value] > 0 && l.w.now-s.since[value] > limit(s.since[value], l.w.now) {
			return value
		}
	}
	return ""
}

// placement returns the nodes of a stream's replicas; those that are not in sync are negative.
func placement(v *core.Stream) (nodes []int) {
	for _, m := range v.Members {
		if m.InSync {
			nodes = append(nodes, int(m.Node))
		} else {
			nodes = append(nodes, -int(m.Node))
		}
	}
	return nodes
}
