package step

import (
	"math"

	"trine/internal/core"
)

// Work whose size depends on the number of streams or messages is divided into slices, so that it cannot delay the other
// clients of a loop. Each step has a budget for such work. The budget counts work instead of time, which keeps the steps
// deterministic. A unit stands for about a microsecond.
//
// A job charges its work with Spend. When the budget is used up, it calls Continue, and waits for its turn behind the other
// jobs. Events are never postponed, and a job that fits into the budget runs as if there were none.
const (
	// DefaultBudget is the number of units for each step.
	DefaultBudget = 512

	// After each slice, the jobs pause for as long as the loop was busy with it, within these limits. Most steps then carry
	// no slice, and the node's other goroutines get to run, however slow the machine is.
	pauseMin = 200 * core.Microsecond
	pauseMax = 2 * core.Millisecond
)

// jobs is the work that a loop continues in later steps.
type jobs struct {
	budget    int // of each step; 0: unlimited
	flush     func()
	waiting   []func()
	scheduled bool
}

// SetBudget limits the work of each step, which is unlimited at first. flush must process the replicas that a job has marked.
func (l *Loop) SetBudget(units int, flush func()) { l.jobs.budget, l.jobs.flush = units, flush }

// FullBudget returns the units with which a step begins.
func (l *Loop) FullBudget() int {
	if l.jobs.budget == 0 {
		return math.MaxInt32 / 16 // leaves room for conversions to smaller units
	}
	return l.jobs.budget
}

// Budget returns the units that are left in this step. It is negative if the last piece of work has exceeded them.
func (l *Loop) Budget() int { return l.FullBudget() - l.spent }

// Spend charges work to this step.
func (l *Loop) Spend(units int) { l.spent += units }

// Continue calls do in a later step of this loop that has some budget left. Calls are made in order.
func (l *Loop) Continue(do func()) {
	l.jobs.waiting = append(l.jobs.waiting, do)
	l.scheduleJobs()
}

// InSlices calls next until that reports true: at once while the budget lasts, and then in later steps. next must call Spend.
func (l *Loop) InSlices(next func() (done bool)) {
	for l.Budget() > 0 {
		if next() {
			return
		}
	}
	l.Continue(func() { l.InSlices(next) })
}

func (l *Loop) scheduleJobs() {
	if len(l.jobs.waiting) == 0 || l.jobs.scheduled {
		return
	}
	l.jobs.scheduled = true
	began := l.Now.Mono
	l.After(1, func() { l.After(min(max(l.Now.Mono-began, pauseMin), pauseMax), l.resumeJobs) }) // runs in the next step
}

// resumeJobs has a budget of its own, so that a step's events cannot starve the jobs.
func (l *Loop) resumeJobs() {
	j := &l.jobs
	l.spent, j.scheduled = 0, false
	for n := len(j.waiting); n > 0 && l.Budget() > 0; n-- {
		do := j.waiting[0]
		j.waiting[0], j.waiting = nil, j.waiting[1:]
		if do(); j.flush != nil {
			j.flush()
		}
	}
	l.scheduleJobs()
}
