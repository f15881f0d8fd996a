package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
)

// The phases and the bounds of the slow-node check.
const (
	slowWarmUp    = 4 * core.Second
	slowSampleFor = 5 * core.Second
	slowRampFor   = 10 * core.Second // of a gradual fault
	slowRampSteps = 20
	slowFaultFor  = 60 * core.Second // several probation periods
	slowPoll      = 50 * core.Millisecond

	demoteWithin = 10 * core.Second
	returnWithin = 2 * core.Minute
	// stallPauseMax is how long a link can stay closed after packet loss.
	stallPauseMax = core.Minute
	// relapsesMax allows for one trial, because some faults are invisible on a node without load.
	relapsesMax = 1

	regainedPercent = 90
	// latencyNoise is about the random delay that the network adds to a few messages.
	latencyNoise = 25 * core.Millisecond
)

// slowNodeReplaced is the key of Report.Fired that counts the slow nodes that had to give up their roles, and did.
const slowNodeReplaced = "slow node replaced"

// slowNodes is the state of one run of the slow-node check.
type slowNodes struct {
	*runner
	condition *slowCondition
	subject   *Node // has a replica of every replicated stream; the condition affects it, or all nodes
	busy      *Node // a healthy node whose volume an unreplicated stream saturates; nil: none
	writers   []*pacedWriter
	gradual   bool
	evenLoad  bool
	story     string

	fenced bool // the subject has been declared failed
}

// RunSlowNodes plays one seed of the slow-node check, which combines an uneven load with one of slowConditions. A node
// that holds the others back must give up its leaderships and leave the in-sync sets, so that clients regain their rate
// and latency. It must stay out until the repair, and return afterward. No other node may ever be demoted.
func RunSlowNodes(seed uint64, v Variant) *Report {
	n, conditions := seed%shardedSeeds, uint64(len(slowConditions))
	return runWith(3+2*int((n+n/conditions)%2), seed, v.Trace, v.Plant, func(r *runner) {
		s := &slowNodes{runner: r, condition: &slowConditions[n%conditions]}
		if s.setUp() && s.endure() && s.repair() {
			s.finish()
		}
	})
}

func (s *slowNodes) failf(c Class, format string, args ...any) bool {
	s.fail(c, "at %s, %s; %s; nodes %s", seconds(s.w.now), fmt.Sprintf(format, args...), s.story, describeNodes(s.observer().Infos))
	return false
}

// others returns all nodes but the subject.
func (s *slowNodes) others() []*Node {
	return slices.DeleteFunc(slices.Clone(s.w.Nodes), func(n *Node) bool { return n == s.subject })
}

func (s *slowNodes) observer() *Node { return s.w.Nodes[int(s.subject.ID)%len(s.w.Nodes)] }

func (s *slowNodes) setUp() bool {
	w := s.w
	w.light, w.ampleMemory = true, true
	s.subject, s.gradual = w.Nodes[w.rng.IntN(len(w.Nodes))], w.chance(40)
	s.story = fmt.Sprintf("%s, node %d of %d", s.condition.name, s.subject.ID, len(w.Nodes))
	if s.equipNodes(); s.gradual {
		s.story += ", gradual"
	}
	if !s.begin() || !s.startLoad() {
		return false
	}
	w.fired(s.condition.name)
	if w.trace("%s", s.story); w.Trace != nil {
		s.tracePace()
	}
	return s.watch(slowWarmUp, nil)
}

// tracePace prints what each node measures, once per second.
func (s *slowNodes) tracePace() {
	for _, n := range s.w.Nodes {
		s.w.trace("node %d has pace %+v", n.ID, n.info(n.ID).Health.Pace)
	}
	s.w.After(core.Second, s.tracePace)
}

// watch lets time pass until done reports true or the limit is reached; done may be nil. It reports whether the healthy
// nodes have kept their standing meanwhile.
func (s *slowNodes) watch(limit core.Time, done func() bool) bool {
	for end := s.w.now + limit; s.w.now < end && len(s.broken) == 0 && (done == nil || !done()); s.w.Run(slowPoll) {
		s.fenced = s.fenced || !s.observer().info(s.subject.ID).Alive
		for _, n := range s.w.Nodes {
			if n == s.subject && s.condition.faulty {
				continue
			}
			if n.info(n.ID).Health.Demoted {
				return s.failf(Misjudged, "the healthy node %d is demoted", n.ID)
			}
		}
	}
	return len(s.broken) == 0
}

// sample returns the service that each writer gets during the next slowSampleFor.
func (s *slowNodes) sample() (latencies [][]core.Time, ok bool) {
	for _, c := range s.writers {
		c.latencies = nil
	}
	ok = s.watch(slowSampleFor, nil)
	for _, c := range s.writers {
		latencies = append(latencies, slices.Sorted(slices.Values(c.latencies)))
	}
	return latencies, ok
}

// endure applies the condition, and checks the cluster while it lasts.
func (s *slowNodes) endure() bool {
	before, ok := s.sample()
	for step := 1; ok && s.gradual && step < slowRampSteps; step++ {
		s.condition.apply(s, severity(100*step/slowRampSteps))
		ok = s.watch(slowRampFor/slowRampSteps, nil)
	}
	if !ok {
		return false
	}
	s.condition.apply(s, fullSeverity)
	switch {
	case !s.condition.faulty:
		return s.expectRolesKept()
	case s.busy != nil && len(s.w.Nodes) == 3: // no majority is faster than the slow node
		return s.watch(slowFaultFor/2, nil)
	}
	return s.expectReplacement() && s.expectService(before) && s.expectNoAlternation()
}

func (s *slowNodes) expectRolesKept() bool {
	change := func() string { return s.displaced(!s.condition.lags) }
	if !s.watch(slowFaultFor/2, func() bool { return change() != "" }) {
		return false
	}
	return change() == "" || s.failf(Restless, "no node is at fault, but %s", change())
}

// displaced describes a stream that lacks its preferred leader, or with allInSync an in-sync replica, or returns "".
func (s *slowNodes) displaced(allInSync bool) string {
	for _, c := range s.writers {
		v := s.observer().Streams[c.s.name]
		if v.Leader != c.s.at[0] || allInSync && !v.Policy.Raft() && v.InSyncCount() < len(v.Members) {
			return fmt.Sprintf("%s has leader %d and replicas %v", v.Name, v.Leader, placement(v))
		}
	}
	return ""
}

// role describes a role of the subject that another node could take, or returns "".
func (s *slowNodes) role() string {
	if s.observer().info(s.subject.ID).Leads {
		return "leads the metadata"
	}
	for _, c := range s.writers {
		v := s.observer().Streams[c.s.name]
		inSync := slices.ContainsFunc(v.Members, func(m core.Member) bool { return m.Node == s.subject.ID && m.InSync })
		switch {
		case s.mustKeepLeading(c):
		case v.Leader == s.subject.ID:
			return "leads " + v.Name
		case inSync && !v.Policy.Raft() && !c.needsAllReplicas():
			return "is an in-sync replica of " + v.Name
		}
	}
	return ""
}

// mustKeepLeading reports whether the subject leads an asynchronous stream whose followers do not catch up. A transfer
// would lose acknowledged messages.
func (s *slowNodes) mustKeepLeading(c *pacedWriter) bool {
	if c.ack != core.AckLeader || s.observer().Streams[c.s.name].Leader != s.subject.ID {
		return false
	}
	return s.condition.lags || !slices.ContainsFunc(s.subject.survey(c.s).Copies, func(o core.CopyState) bool {
		return o.Disk != s.subject.disk && o.InSync && o.Lag < core.Second/2
	})
}

func (s *slowNodes) expectReplacement() bool {
	began := s.w.now
	if !s.watch(demoteWithin, func() bool { return s.role() == "" }) {
		return false
	}
	if role := s.role(); role != "" {
		return s.failf(HeldBack, "the slow node still %s after %s", role, seconds(demoteWithin))
	}
	s.w.fired(slowNodeReplaced)
	s.w.trace("the slow node was replaced after %s", seconds(s.w.now-began))
	return s.watch(began+demoteWithin-s.w.now, nil)
}

// expectService compares the rate and the latency of each writer with those before the fault.
func (s *slowNodes) expectService(before [][]core.Time) bool {
	dependent := slices.DeleteFunc(slices.Clone(s.writers), func(c *pacedWriter) bool { return !s.mustKeepLeading(c) })
	after, ok := s.sample()
	for i, c := range s.writers {
		was, is := before[i], after[i]
		switch {
		case !ok:
			return false
		case c.needsAllReplicas(), slices.Contains(dependent, c):
		case c.s.policy.Raft() && s.busy != nil && slices.Contains(c.s.at, s.busy.ID): // its majority now needs the busy node
		case 100*len(is) < regainedPercent*len(was):
			return s.failf(HeldBack, "%s acknowledged %d writes in %s, and %d before the fault", c.s.name, len(is), seconds(slowSampleFor), len(was))
		case percentile99(is) > 2*percentile99(was)+latencyNoise:
			return s.failf(HeldBack, "the p99 of %s is %s, and was %s before the fault", c.s.name, seconds(percentile99(is)), seconds(percentile99(was)))
		}
	}
	return true
}

func percentile99(sorted []core.Time) core.Time {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)-1)*99/100]
}

// expectNoAlternation counts how often the subject takes a role again while its fault lasts.
func (s *slowNodes) expectNoAlternation() bool {
	var relapses []string
	var since core.Time // when it took its current role; 0: it has none
	failed := func() bool {
		if role := s.role(); role == "" {
			since = 0
		} else if since == 0 {
			since, relapses = s.w.now, append(relapses, fmt.Sprintf("%s at %s", role, seconds(s.w.now)))
			s.w.trace("the slow node %s again", role)
		}
		return len(relapses) > relapsesMax || since != 0 && s.w.now-since > demoteWithin
	}
	if !s.watch(slowFaultFor-demoteWithin-slowSampleFor, failed) {
		return false
	}
	return !failed() || s.failf(Restless, "the slow node has returned before its repair: %q", relapses)
}

func (s *slowNodes) repair() bool {
	s.condition.apply(s, 0)
	began := s.w.now
	returned := func() bool { return s.displaced(true) == "" && !s.subject.info(s.subject.ID).Health.Demoted }
	if !s.watch(returnWithin, returned) {
		return false
	}
	s.w.trace("all roles were restored after %s", seconds(s.w.now-began))
	return returned() || s.failf(Stuck, "the node has not returned %s after its repair: %s", seconds(returnWithin), s.displaced(true))
}

// finish checks that every write was answered, and that the acknowledged ones are stored.
func (s *slowNodes) finish() {
	for _, t := range s.subjects {
		t.stop = true
	}
	pending := func(t *subject) bool { return len(t.makers[0].open) > 0 }
	if !s.watch(demoteWithin, func() bool { return !slices.ContainsFunc(s.subjects, pending) }) || !s.watch(core.Second, nil) {
		return
	}
	if !s.awaitStatusOK(stallPauseMax, "after the load") {
		return
	}
	for _, t := range s.subjects {
		t.check()
	}
	for _, n := range s.w.Nodes {
		s.w.check(n)
	}
}
