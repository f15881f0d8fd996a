package standby

import (
	"fmt"
	"testing"
)

func TestOnlyAStandbyReportsALastingProblem(t *testing.T) {
	for phase, want := range map[Phase]string{Standby: errTransient.Error(), Primary: ""} {
		c := newScriptedCluster(t, State{Phase: phase})
		c.worker.stepError = errTransient
		expectEqual(t, "new problem", c.worker.lastingProblem(), "")
		c.run(problemDelay - 1)
		expectEqual(t, "short problem", c.worker.lastingProblem(), "")
		c.run(1)
		expectEqual(t, fmt.Sprint("lasting problem in the phase ", phase), c.worker.lastingProblem(), want)
		c.worker.stepError = nil
		expectEqual(t, "solved problem", c.worker.lastingProblem(), "")
	}
}

func TestPollDescribesTheLastingProblemsOfStreams(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Standby})
	f := c.worker.follower
	describe := func() []streamEnd {
		var r pollRequest
		f.describeBacklog(&r)
		return r.Behind
	}
	c.track("a", 5, 5, nil)
	slow, failing, unknown := c.track("b", 1, 5, nil), c.track("c", 2, 5, nil), c.track("d", 5, 5, func(s *stream) { s.known = false })
	diverged := c.track("e", 5, 5, func(s *stream) { s.diverged, s.lostFrom, s.problem, s.since = true, 4, "lost", c.now })
	f.setProblem(failing, "first")
	f.setProblem(unknown, noLeaderAtSource)
	c.run(problemDelay - 1)
	f.setProblem(failing, "second")
	want := []streamEnd{{slow.ID, 1, ""}, {failing.ID, 2, ""}, {unknown.ID, 5, ""}, {diverged.ID, 4, "lost"}}
	expectList(t, "short problems", describe(), want...)
	c.run(1)
	want[1].Problem = "second"
	expectList(t, "lasting problems", describe(), want...)

	for i := range problemsMax - 1 {
		c.track(fmt.Sprint(100+i), 0, 1, func(s *stream) { s.problem = "disk" })
	}
	behind := describe()
	expectEqual(t, "last description within the limit", behind[len(behind)-2].Problem, "disk")
	expectEqual(t, "description beyond the limit", behind[len(behind)-1].Problem, "cannot be copied")
}

func TestSolvedProblemIsNoLongerReported(t *testing.T) {
	c := newStandby(t, "a")
	c.failures["append a"] = errTransient
	c.report(endAt("a", 1))
	c.idle(int(problemDelay / pollInterval))
	expectList(t, "failing", c.lastRequest().Poll.Behind, streamEnd{sourceID("a"), 0, errTransient.Error()})
	clear(c.failures)
	c.idle(1)
	expectList(t, "solved", c.lastRequest().Poll.Behind)
}
