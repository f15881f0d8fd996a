package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/links"
	"trine/internal/util/uptime"
)

// The phases of a link, in addition to links.PhaseComplete.
const (
	phaseFollowing = "following"
	phaseCutover   = "cutover"
)

// problemDelay is how long a partition may fail before that is reported. Leader elections take less.
const problemDelay = 5 * time.Second

const noTopicsAdvice = "check its --topic patterns, and that its user may read the source's topics"

// task identifies a background task of a runner. The error of the first one that fails is the link's error.
type task int

const (
	topicsTask task = iota
	aclsTask
	groupsTask
	settingsTask
	alarmsTask
	taskCount
)

// report contains the findings of a runner's tasks.
type report struct {
	connected bool
	contactAt time.Time
	refreshed bool // the source's topics have been listed
	ready     bool

	errors        [taskCount]string
	warnings      map[string][]string // by subject
	topicProblems map[string]string
	alarms        map[string]string // by moved topic
	groups        map[string]groupReport
}

type groupReport struct {
	activity, problem string
	unknown           bool // the source did not describe the group
	movedTwice        bool // it has moved, was used on the source again, and has stopped there
}

func newReport() report {
	return report{warnings: map[string][]string{}, alarms: map[string]string{}, groups: map[string]groupReport{}}
}

func (r *runner) setError(t task, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.report.errors[t] = ""; err != nil {
		r.report.errors[t] = err.Error()
	}
}

// warn replaces the warnings about a subject.
func (r *runner) warn(subject string, warnings ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.report.warnings[subject] = warnings; len(warnings) == 0 {
		delete(r.report.warnings, subject)
	}
}

// Describe returns the part of a link's status that is stored in the cluster metadata.
func (d *Driver) Describe(link links.Link) links.Status {
	s := links.Status{Phase: phaseFollowing, Peer: configOf(link).From, Paused: d.store.paused(link.Name)}
	count := map[phase]int{}
	for _, t := range d.store.topicsOf(link.Name) {
		count[t.Phase]++
		s.Total++
	}
	switch {
	case count[holding]+count[aborting] > 0:
		s.Phase = phaseCutover
	case s.Total > 0 && count[moved] == s.Total && len(d.store.waitingGroups(link.Name)) == 0:
		s.Phase = links.PhaseComplete
	}
	return s
}

// Status returns one object for each topic and group.
func (r *runner) Status(context.Context) (links.Status, error) {
	s := r.Describe(r.link)
	topics, groups := r.store.topicsOf(r.link.Name), r.store.groupsOf(r.link.Name)
	r.mu.Lock()
	s.Connected, s.Error = r.report.connected, cmp.Or(r.report.errors[:]...)
	if !r.report.contactAt.IsZero() {
		s.ContactAt = core.Stamp(front.TimeOf(r.Core.Cluster(), r.report.contactAt).UnixMilli())
	}
	if len(r.report.alarms) > 0 {
		s.Error = r.report.alarms[slices.Min(slices.Collect(maps.Keys(r.report.alarms)))]
	}
	r.addTopics(&s, topics)
	r.addGroups(&s, groups)
	if r.report.refreshed && len(topics) == 0 {
		s.Warnings = append(s.Warnings, "the link copies no topics; "+noTopicsAdvice)
	}
	for _, subject := range slices.Sorted(maps.Keys(r.report.warnings)) {
		s.Warnings = append(s.Warnings, r.report.warnings[subject]...)
	}
	r.mu.Unlock()
	s.Total = len(s.Objects)
	slices.SortFunc(s.Objects, func(a, b links.Object) int {
		return cmp.Or(cmp.Compare(b.Problem, a.Problem), cmp.Compare(b.Backlog, a.Backlog), cmp.Compare(a.Name, b.Name))
	})
	return s, nil
}

// addTopics adds the topics and their lag. The caller holds r.mu.
func (r *runner) addTopics(s *links.Status, topics []topicState) {
	backlogs, problems := map[string]int64{}, map[string]*partition{}
	caughtUp, known := r.report.refreshed, r.report.refreshed && r.report.connected && !s.Paused
	for _, p := range r.partitions {
		if r.report.topicProblems[p.topic] == missingProblem {
			continue
		}
		if p.sourceEnd < 0 || p.copied < 0 {
			caughtUp, known = false, false
		}
		backlog := int64(max(p.sourceEnd-max(p.copied, p.sourceStart), 0))
		backlogs[p.topic] += backlog
		s.Backlog += backlog
		if p.behindSince.IsZero() {
			continue
		}
		lag := uptime.Since(p.behindSince)
		s.LagMs = max(s.LagMs, lag.Milliseconds())
		caughtUp = caughtUp && p.reachedEnd
		if first := problems[p.topic]; p.problem != "" && lag > problemDelay && (first == nil || p.index < first.index) {
			problems[p.topic] = p
		}
	}
	r.report.ready = r.report.ready || caughtUp
	if s.Ready = r.report.ready; !s.Ready || !known {
		s.LagMs = -1
	}
	if !known && s.Phase != links.PhaseComplete {
		s.Backlog = -1
	}
	uncovered := maps.Clone(r.report.topicProblems)
	for _, t := range topics {
		o := links.Object{Name: "kafka topic " + t.name, State: string(t.Phase), Backlog: backlogs[t.name],
			Problem: cmp.Or(t.Problem, r.report.alarms[t.name], uncovered[t.name])}
		if p := problems[t.name]; p != nil && o.Problem == "" {
			o.Problem = fmt.Sprintf("partition %d: %s", p.index, p.problem)
		}
		delete(uncovered, t.name)
		s.Objects = append(s.Objects, o)
	}
	for name, problem := range uncovered {
		s.Objects = append(s.Objects, links.Object{Name: "kafka topic " + name, State: "not copied", Backlog: -1, Problem: problem})
	}
}

// addGroups adds the groups. The caller holds r.mu.
func (r *runner) addGroups(s *links.Status, groups []groupState) {
	unknown := maps.Clone(r.report.groups)
	for _, g := range groups {
		report := unknown[g.Name]
		o := links.Object{Name: "kafka group " + g.Name, State: cmp.Or(report.activity, "idle"), Problem: report.problem}
		if g.Moved {
			o.State = string(moved)
		}
		if report.movedTwice {
			s.Warnings = append(s.Warnings, fmt.Sprintf("group %q was used on the source after it had moved; "+
				"it receives the records that it consumed there again", g.Name))
		}
		delete(unknown, g.Name)
		s.Objects = append(s.Objects, o)
	}
	for name, report := range unknown {
		if report.problem != "" {
			s.Objects = append(s.Objects, links.Object{Name: "kafka group " + name, State: "unknown", Problem: report.problem})
		}
	}
}
