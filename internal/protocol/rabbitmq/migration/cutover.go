package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/links"
	"trine/internal/util/ctxtime"
	"trine/internal/util/english"
	"trine/internal/util/uptime"
)

const (
	cutoverTimeout = 5 * time.Minute // unless the command has its own
	cutoverPoll    = 100 * time.Millisecond

	// statisticsDelay is how late RabbitMQ can report an unacknowledged message. By default, a queue emits its statistics
	// every 5 s, and the management plugin collects them at the same interval.
	statisticsDelay = 11 * time.Second
)

// cutover starts to drain the source, and waits until the runner has found it empty.
func (r *runner) cutover(ctx context.Context, args links.CutoverArgs) (result links.CutoverResult, err error) {
	switch st := r.view().state; {
	case len(args.Topics) > 0:
		return result, links.Errorf(core.Invalid, "a cutover from RabbitMQ applies to all queues of link %q", r.link.Name)
	case args.Abort && st.Phase == links.PhaseComplete:
		return result, links.Errorf(core.Conflict, "the cutover of link %q is complete and cannot be aborted", r.link.Name)
	case args.Abort && st.Phase != phaseDraining:
		return result, links.Errorf(core.Conflict, "link %q has no cutover in progress, so nothing was aborted", r.link.Name)
	case args.Abort && args.DryRun:
		return result, nil
	case args.Abort:
		return result, r.setPhase(ctx, phaseDraining, phaseFollowing, false)
	case st.Paused:
		return result, links.Errorf(core.Conflict, "link %q is paused; resume it first", r.link.Name)
	}
	if r.view().state.Phase != links.PhaseComplete {
		var counts map[string]queueCount
		err := r.refresh(ctx)
		v := r.view()
		if err == nil {
			counts, err = r.count(ctx, v.snapshot)
		}
		if err != nil {
			return result, links.Errorf(core.Conflict, "failed to check the source: %v", err)
		}
		result.Obstacles, result.Warnings = r.obstacles(v.snapshot, counts)
		if args.DryRun || len(result.Obstacles) > 0 && !args.Force && v.state.Phase == phaseFollowing {
			return result, nil
		}
		result.Obstacles, result.Warnings = nil, append(result.Obstacles, result.Warnings...)
		if err := r.setPhase(ctx, v.state.Phase, phaseDraining, args.Force); err != nil {
			return result, err
		}
		r.wakeUp()
	}
	if err := r.awaitComplete(ctx, cmp.Or(time.Duration(args.TimeoutMs)*time.Millisecond, cutoverTimeout)); err != nil {
		return result, err
	}
	v := r.view()
	for _, name := range slices.Sorted(maps.Keys(v.movers)) {
		result.Completed = append(result.Completed, "queue "+name)
	}
	result.Warnings = append(result.Warnings, v.warnings...)
	return result, nil
}

// setPhase changes the phase, unless that has changed meanwhile or the cutover is complete.
func (r *runner) setPhase(ctx context.Context, from, to string, forced bool) error {
	return r.updateState(ctx, func(st *state) {
		if st.Phase == from && from != links.PhaseComplete {
			st.Phase, st.Forced = to, forced
		}
	})
}

func (r *runner) awaitComplete(ctx context.Context, timeout time.Duration) error {
	for deadline := uptime.Now().Add(timeout); ; {
		switch v := r.view(); {
		case v.state.Phase == links.PhaseComplete:
			return nil
		case v.state.Phase != phaseDraining || v.state.Paused:
			return links.Errorf(core.Conflict, "the cutover of link %q was aborted or paused", r.link.Name)
		case uptime.Now().After(deadline):
			return links.Errorf(core.Conflict, "the cutover of link %q is not complete after %s, and continues in the "+
				"background: %s", r.link.Name, timeout, v.drainStatus())
		case ctxtime.Sleep(ctx, cutoverPoll) != nil:
			return ctx.Err()
		}
	}
}

// drainStatus returns what an unfinished cutover waits for.
func (v *view) drainStatus() string {
	if v.err != nil {
		return v.err.Error()
	}
	return cmp.Or(v.remaining, "checking that the source stays empty")
}

// obstacles returns the reasons not to cut over yet, and what the operator should know besides.
func (r *runner) obstacles(s *snapshot, counts map[string]queueCount) (obstacles, warnings []string) {
	if !s.hasClients {
		obstacles = append(obstacles, unknownClients)
	}
	if r.link.Selection.All() {
		obstacles = append(obstacles, s.publisherFindings()...)
	} else { // the source does not report to which queues they publish
		warnings = append(warnings, s.publisherFindings()...)
	}
	if len(s.others) > 0 {
		warnings = append(warnings, "the source has "+summarize("idle connection", s.others))
	}
	for _, name := range slices.Sorted(maps.Keys(s.queues)) {
		q := s.queues[name]
		clients := q.clients()
		if n := counts[name].consumers; n > 0 && clients == "" { // they are not in the statistics yet
			clients = english.Count(n, "consumer")
		}
		if clients != "" {
			obstacles = append(obstacles, fmt.Sprintf("queue %q has %s on the source", name, clients))
		}
		switch problem := r.localProblem(name); {
		case q.excluded == "" && q.outage() != "":
			obstacles = append(obstacles, fmt.Sprintf("queue %q %s", name, q.outage()))
		case q.excluded == "" && problem != "":
			obstacles = append(obstacles, fmt.Sprintf("queue %q cannot be moved: %s", name, problem))
		case q.excluded != "" && (q.messages > 0 || q.excluded == topology.Stream):
			warnings = append(warnings, fmt.Sprintf("the messages in %q stay on the source (%s)", name, q.excluded))
		}
	}
	return obstacles, warnings
}

// Delete implements links.Runner. Without force, it refuses to leave messages on the source.
func (r *runner) Delete(ctx context.Context, force bool) ([]core.Change, error) {
	if force {
		return deleteState(r.link.Name), nil
	}
	if err := r.awaitLoaded(ctx); err != nil {
		return nil, err
	}
	final, err := r.checkSourceEmpty(ctx)
	if err == nil && !final {
		if err := ctxtime.Sleep(ctx, statisticsDelay); err != nil {
			return nil, err
		}
		_, err = r.checkSourceEmpty(ctx)
	}
	if err != nil {
		return nil, err
	}
	return deleteState(r.link.Name), nil
}

// checkSourceEmpty returns an error if messages may remain on the source. final is false if newer statistics could
// still reveal some.
func (r *runner) checkSourceEmpty(ctx context.Context) (final bool, err error) {
	s, err := r.readSnapshot(ctx)
	var counts map[string]queueCount
	if err == nil {
		counts, err = r.count(ctx, s)
	}
	v := r.view()
	if err != nil {
		if v.state.Phase == links.PhaseComplete && s == nil && v.snapshot != nil && v.snapshot.backlog() == 0 {
			return true, nil // the source has been shut down
		}
		return false, links.Errorf(core.Conflict, "failed to check whether messages remain on the source: %v; "+
			"use --force to delete the link anyway", err)
	}
	var queues []string
	var total int64
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if reason := s.queues[name].uncounted(); reason != "" {
			return false, links.Errorf(core.Conflict, "queue %q %s; try again later, or use --force to leave them there", name, reason)
		}
		if left := max(counts[name].ready, s.queues[name].messages); left > 0 {
			queues, total = append(queues, fmt.Sprintf("%q", name)), total+left
		}
	}
	if total > 0 {
		return false, links.Errorf(core.Conflict, "the source still has %s in %s; run trine link cutover to move them, "+
			"or use --force to leave them there", english.Count(total, "message"), summarize("queue", queues))
	}
	return len(counts) == 0, nil
}
