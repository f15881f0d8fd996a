package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/service/links"
	"trine/internal/util/uptime"
)

const (
	// directWriteWindow is how long a producer counts as running after its last write to the source.
	directWriteWindow = 5 * time.Second
	cutoverLagMax     = 5 * time.Second
)

// lateWrites ends each warning that the source may accept writes after a cutover.
const lateWrites = "records written to the source after the cutover are not copied, " +
	"and trine status stops reporting them once you delete the link"

// cutoverPlan is the result of the checks before a cutover.
type cutoverPlan struct {
	links.CutoverResult
	topics   []topicState // to cut over, with Fence set
	detached []topicState // that are no longer being copied, and can only be taken over as they are
}

// planCutover selects the topics, and checks whether they can be cut over. It changes nothing on the source.
func (r *runner) planCutover(ctx context.Context, patterns, confirmed []string) (*cutoverPlan, error) {
	selection := links.Selection{Topics: patterns}
	if err := selection.Check(); err != nil {
		return nil, err
	}
	if r.store.paused(r.link.Name) {
		return nil, links.Errorf(core.Conflict, "link %q is paused; resume it first", r.link.Name)
	}
	if err := r.refresh(ctx); err != nil {
		return nil, err
	}
	plan := &cutoverPlan{}
	if matched := r.selectTopics(plan, selection, confirmed); !matched && len(patterns) > 0 {
		return nil, links.Errorf(core.NotExist, "no topic of link %q matches %q", r.link.Name, patterns)
	} else if len(r.store.topicsOf(r.link.Name)) == 0 {
		return nil, links.Errorf(core.NotExist, "link %q has no topics to cut over; %s", r.link.Name, noTopicsAdvice)
	}
	if len(plan.topics) == 0 {
		return plan, nil
	}
	if err := cmp.Or(r.planFences(ctx, plan), r.checkPartitions(ctx, plan)); err != nil {
		return nil, err
	}
	return plan, r.checkGroups(ctx, plan)
}

// selectTopics adds the selected topics to the plan, and reports whether there are any, including finished ones.
// See links.CutoverArgs for confirmed.
func (r *runner) selectTopics(plan *cutoverPlan, selection links.Selection, confirmed []string) (matched bool) {
	isConfirmed := setOf(confirmed)
	r.mu.Lock()
	problems := maps.Clone(r.report.topicProblems)
	r.mu.Unlock()
	for _, t := range r.store.topicsOf(r.link.Name) {
		if !selection.HasTopic(protocolName, t.name) {
			continue
		}
		matched = true
		switch problem := problems[t.name]; {
		case t.Phase == moved:
		case confirmed != nil && !isConfirmed[t.name]:
			plan.Unconfirmed = append(plan.Unconfirmed, t.name)
		case t.Phase == stopped || problem == missingProblem:
			plan.detached = append(plan.detached, t)
			plan.obstacle("topic %q can only be taken over as it is: %s", t.name, cmp.Or(t.Problem, problem))
		case problem != "":
			plan.obstacle("topic %q: %s", t.name, problem)
			fallthrough
		default:
			plan.topics = append(plan.topics, t)
		}
	}
	plan.Planned = namesOf(slices.Concat(plan.topics, plan.detached))
	for _, name := range slices.Sorted(maps.Keys(problems)) {
		if !r.Covers(name) && selection.HasTopic(protocolName, name) {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("topic %q is left out: %s", name, problems[name]))
			matched = true
		}
	}
	return matched
}

func (p *cutoverPlan) obstacle(format string, args ...any) {
	p.Obstacles = append(p.Obstacles, fmt.Sprintf(format, args...))
}

func (r *runner) planFences(ctx context.Context, plan *cutoverPlan) error {
	all, err := r.source.describeACLs(ctx, r.source)
	if errors.Is(err, errNoAuthorizer) {
		plan.Warnings = append(plan.Warnings, "the source has no authorizer, so it continues to accept writes; "+lateWrites)
		return nil
	} else if err != nil {
		return err
	}
	present := setOf(all)
	var open []string
	for i := range plan.topics {
		// An identical ACL that exists already belongs to the operator, so an abort must not remove it.
		t := &plan.topics[i]
		if !hasACL(all, t.name) {
			open = append(open, t.name)
		} else if t.Fence = !present[fenceOf(t.name)]; t.Fence {
			plan.SourceChanges = append(plan.SourceChanges, fmt.Sprintf("add an ACL that denies all users WRITE on topic %q", t.name))
		}
	}
	if len(open) > 0 {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("the source continues to accept writes to topics without any ACL, "+
			"such as %q (%d in total), because a first ACL could also lock out their readers; %s", open[0], len(open), lateWrites))
	}
	if len(open) < len(plan.topics) {
		plan.Warnings = append(plan.Warnings, "ACLs do not block the source's super users, or anyone if the source stores "+
			"ACLs without enforcing them; "+lateWrites)
	}
	return nil
}

func (r *runner) partitionsOf(topics []topicState) []*partition {
	names := setOf(namesOf(topics))
	partitions := r.selectPartitions(func(p *partition) bool { return names[p.topic] })
	slices.SortFunc(partitions, func(a, b *partition) int { return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index)) })
	return partitions
}

// checkPartitions finds lag, producers that are connected to the source, and open transactions.
func (r *runner) checkPartitions(ctx context.Context, plan *cutoverPlan) error {
	partitions := r.partitionsOf(plan.topics)
	ends, err := r.source.listOffsets(ctx, endOffset, keysOf(partitions))
	if err != nil {
		return err
	}
	stable, err := r.source.listOffsets(ctx, stableOffset, keysOf(partitions))
	if err != nil {
		return err
	}
	reported := map[string]bool{}
	once := func(topic, format string, args ...any) { // for each topic
		if !reported[topic+format] {
			reported[topic+format] = true
			plan.obstacle(format, args...)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range partitions {
		end := ends[p.topicPartition]
		if uptime.Since(p.directAt) < directWriteWindow {
			once(p.topic, "a producer still writes to topic %q on the source", p.topic)
		}
		if stable[p.topicPartition] < end {
			once(p.topic, "a transaction is open in %v on the source", p.topicPartition)
		}
		if p.copied < end && !p.behindSince.IsZero() && uptime.Since(p.behindSince) > cutoverLagMax {
			once(p.topic, "the copy of %v lags by %d records", p.topicPartition, end-max(p.copied, 0))
		}
	}
	return nil
}

// checkGroups finds the groups that still read the topics from the source.
func (r *runner) checkGroups(ctx context.Context, plan *cutoverPlan) error {
	if err := r.syncGroups(ctx, true); err != nil {
		return err
	}
	topics := setOf(namesOf(plan.topics))
	r.groups.Lock()
	defer r.groups.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(r.report.groups)) {
		g, report := r.groups.byName[name], r.report.groups[name]
		switch {
		case g == nil || report.unknown:
			plan.obstacle("group %q could not be checked: %s", name, report.problem)
		case g.rebalancing && len(g.offsets) == 0:
			plan.obstacle("group %q could not be checked, because it is rebalancing on the source", name)
		case g.activity() != "" && g.usesAny(func(topic string) bool { return topics[topic] }):
			plan.obstacle("group %q %s", name, g.activity())
		}
	}
	return nil
}
