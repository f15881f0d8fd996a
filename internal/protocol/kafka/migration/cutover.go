package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/links"
	"trine/internal/util/ctxtime"
)

const (
	cutoverTimeout = 30 * time.Second // the default
	// settleTime is how long a broker may take to commit a write that it has accepted.
	settleTime = 300 * time.Millisecond
	// silenceTime is how long the source must receive no write while the forwarded writes are held.
	silenceTime = time.Second
	// epochMargin keeps the leader epochs here above those that clients may have seen on the source.
	epochMargin = 1024
)

// cutover runs the command. If the result has obstacles or unconfirmed changes, nothing was cut over.
func (r *runner) cutover(ctx context.Context, args links.CutoverArgs) (result links.CutoverResult, err error) {
	if err := r.awaitSource(ctx); err != nil {
		return result, err
	}
	if args.Abort {
		return result, r.abortOnRequest(ctx)
	}
	err = r.exclusive(func(ctx context.Context) error {
		if err := r.abortCutover(ctx); err != nil {
			return err
		}
		plan, err := r.planCutover(ctx, args.Topics, args.Confirmed)
		if err != nil {
			return err
		}
		blocked := len(plan.Obstacles) > 0 && !args.Force || len(plan.SourceChanges) > 0 && !args.Consent
		if !args.DryRun && !blocked {
			err = r.execute(ctx, plan, args)
		}
		result = plan.CutoverResult
		return err
	})(ctx)
	return result, err
}

// abortOnRequest cancels and undoes a cutover. It fails if there is none, or if it is too late.
func (r *runner) abortOnRequest(ctx context.Context) error {
	topics := r.interruptedTopics()
	if len(topics) == 0 {
		return links.Errorf(core.Conflict, "link %q has no unfinished cutover, so nothing was aborted; "+
			"a completed cutover cannot be undone", r.link.Name)
	}
	r.setCutover(nil)
	if err := r.exclusive(r.abortCutover)(ctx); err != nil {
		return err
	}
	for _, t := range topics {
		if r.hasMoved(t.name) {
			return links.Errorf(core.Conflict, "the cutover of topic %q was completed before it could be aborted", t.name)
		}
	}
	return nil
}

// setCutover cancels the cutover that is running, and sets the function that cancels the next one.
func (r *runner) setCutover(cancel context.CancelFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancelCutover != nil {
		r.cancelCutover()
	}
	r.cancelCutover = cancel
}

// errDirectWrites means that a cutover has found an obstacle after it had begun.
var errDirectWrites = errors.New("a producer still writes to the source")

// execute cuts the plan's topics over, or aborts.
func (r *runner) execute(ctx context.Context, plan *cutoverPlan, args links.CutoverArgs) error {
	if err := cmp.Or(r.copySettings(ctx), r.copyACLs(ctx), r.takeOverDetached(ctx, plan)); err != nil || len(plan.topics) == 0 {
		return err
	}
	timeout := cutoverTimeout
	if args.TimeoutMs > 0 {
		timeout = time.Duration(min(args.TimeoutMs, time.Hour.Milliseconds())) * time.Millisecond
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	r.setCutover(cancel)
	err := r.moveTopics(limited, plan, args.Force)
	timedOut := errors.Is(limited.Err(), context.DeadlineExceeded)
	r.setCutover(nil)
	defer signal(r.refreshNeeded)
	if err == nil {
		r.Log.Info("topics were cut over", "link", r.link.Name, "topics", len(plan.topics))
		if err := r.source.probeFences(ctx, fencedNames(plan.topics), r.Core.Cluster().Now().Wall); err != nil {
			plan.Warnings = append(plan.Warnings, err.Error()+"; "+lateWrites)
		}
		if err := r.syncGroups(ctx, true); err != nil {
			plan.Warnings = append(plan.Warnings, "some groups have not received their final offsets yet: "+err.Error())
		}
		return nil
	}
	cleanup, cancel := context.WithTimeout(r.ctx, requestTimeout) // also if the operator has disconnected
	defer cancel()
	abortErr := r.abortCutover(cleanup)
	if timedOut {
		err = fmt.Errorf("timed out after %v: %w", timeout, err)
	}
	switch {
	case abortErr != nil:
		signal(r.aclsNeeded)
		return links.Errorf(core.Conflict, "cutover failed: %v; writes are held until the link has undone it: %v", err, abortErr)
	case errors.Is(err, errDirectWrites):
		return nil
	}
	return links.Errorf(core.Conflict, "cutover was aborted, and the remaining topics follow the source again: %v", err)
}

// takeOverDetached makes topics writable that are no longer being copied. The link forgets them.
func (r *runner) takeOverDetached(ctx context.Context, plan *cutoverPlan) error {
	for _, t := range plan.detached {
		forget := core.Change{Key: stateKey(t.link, topicKind, t.name), Expect: t.revision}
		if err := r.put(ctx, append(r.takeoverChanges(t.name), forget)...); err != nil {
			return err
		}
		plan.Completed = append(plan.Completed, t.name)
		signal(r.refreshNeeded)
	}
	return nil
}

// moveTopics runs the steps of a cutover. The first one records the intent, so abortCutover can undo the others on any
// node.
func (r *runner) moveTopics(ctx context.Context, plan *cutoverPlan, force bool) error {
	names := namesOf(plan.topics)
	if err := r.setPhase(ctx, plan.topics, holding); err != nil {
		return err
	}
	if err := retry(ctx, func() error { return r.drainNodes(ctx, names) }); err != nil {
		return err
	}
	if !force {
		if err := r.checkSilence(ctx, plan); err != nil {
			return err
		}
	}
	if err := r.source.createFences(ctx, fencedNames(plan.topics)); err != nil {
		return err
	}
	if err := retry(ctx, func() error { return r.refresh(ctx) }); err != nil { // for new partitions
		return err
	}
	var ends map[topicPartition]core.Offset
	err := retry(ctx, func() (err error) {
		ends, err = r.checkCopiedToEnd(ctx, plan.topics)
		return err
	})
	if err == nil {
		err = r.flushTopics(ctx, plan.topics)
	}
	if err != nil {
		return err
	}
	return r.takeOver(ctx, plan, ends)
}

// flushTopics makes the copies durable before clients leave the source.
func (r *runner) flushTopics(ctx context.Context, topics []topicState) error {
	var streams []*core.Stream
	for _, t := range topics {
		if info, ok := r.Topics.Info(t.name); ok {
			streams = append(streams, info.Streams...)
		}
	}
	return front.FlushCopies(ctx, r.Core, streams)
}

// setPhase stores the topics with another phase.
func (r *runner) setPhase(ctx context.Context, topics []topicState, to phase) error {
	var changes []core.Change
	for _, t := range topics {
		if t.Phase != stopped {
			t.Phase = to
		}
		t.Fence = t.Fence && to != following
		changes = append(changes, t.change())
	}
	return r.put(ctx, changes...)
}

// checkSilence looks for producers that are connected to the source. While the forwarded writes are held, this also
// finds those whose batches have no producer ID.
func (r *runner) checkSilence(ctx context.Context, plan *cutoverPlan) error {
	partitions := keysOf(r.partitionsOf(plan.topics))
	var ends [2]map[topicPartition]core.Offset
	for i, wait := range []time.Duration{settleTime, silenceTime} {
		err := cmp.Or(ctxtime.Sleep(ctx, wait), retry(ctx, func() (err error) {
			ends[i], err = r.source.listOffsets(ctx, writtenOffset, partitions)
			return err
		}))
		if err != nil {
			return err
		}
	}
	written := map[string]bool{}
	for _, tp := range partitions {
		if ends[1][tp] > ends[0][tp] && !written[tp.topic] {
			written[tp.topic] = true
			plan.obstacle("a producer still writes to topic %q on the source", tp.topic)
		}
	}
	if len(written) > 0 {
		return errDirectWrites
	}
	return nil
}

// checkCopiedToEnd returns the ends of the topics' partitions if they no longer change, no transaction is open, and
// the local logs have the same range of offsets.
func (r *runner) checkCopiedToEnd(ctx context.Context, topics []topicState) (map[topicPartition]core.Offset, error) {
	partitions := r.partitionsOf(topics)
	stable, err := r.source.listOffsets(ctx, stableOffset, keysOf(partitions))
	if err = cmp.Or(err, ctxtime.Sleep(ctx, settleTime)); err != nil {
		return nil, err
	}
	// With acks=1, a record is acknowledged before it is replicated and can be fetched.
	ends, err := r.source.listOffsets(ctx, writtenOffset, keysOf(partitions))
	if err != nil {
		return nil, err
	}
	trimmed := r.trim()
	progress := r.progress(ctx, partitions)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range topics {
		if problem := cmp.Or(r.divergences[t.name], r.report.topicProblems[t.name]); problem != "" {
			return nil, fmt.Errorf("topic %q: %s", t.name, problem)
		}
	}
	for _, p := range partitions {
		local, known := progress[p.stream]
		switch end := ends[p.topicPartition]; {
		case stable[p.topicPartition] != end:
			return nil, fmt.Errorf("%v has an open transaction or unreplicated records on the source", p.topicPartition)
		case !known:
			return nil, fmt.Errorf("%v has no leader in this cluster", p.topicPartition)
		case local.Committed != end:
			if p.writes == 0 && p.copied > local.Committed { // the local log has lost its tail
				p.positioned = false
				signal(r.refreshNeeded)
			}
			return nil, fmt.Errorf("%v ends at offset %d on the source and at %d here", p.topicPartition, end, local.Committed)
		case p.parked || p.outOfRange || p.problem != "": // the source has not confirmed that the logs match
			return nil, fmt.Errorf("%v: %s", p.topicPartition, cmp.Or(p.problem, "it is not being fetched"))
		}
	}
	if !trimmed {
		return nil, errors.New("records that the source has deleted are still being deleted here")
	}
	return ends, nil
}

// takeOver makes the topics writable. A topic changes its roles and its phase in one step.
func (r *runner) takeOver(ctx context.Context, plan *cutoverPlan, ends map[topicPartition]core.Offset) error {
	var changes []core.Change
	var names []string
	for i, planned := range plan.topics {
		t, _ := r.store.topic(planned.name)
		if t.Phase != holding {
			return fmt.Errorf("topic %q is no longer being copied: %s", planned.name, t.Problem)
		}
		roles := r.takeoverChanges(t.name)
		for index := range roles {
			end, ok := ends[topicPartition{t.name, int32(index)}]
			if !ok {
				return fmt.Errorf("topic %q has a new partition", t.name)
			}
			t.Ends = append(t.Ends, end)
		}
		if len(roles) == 0 {
			return fmt.Errorf("topic %q not found", t.name)
		}
		t.Phase = moved
		changes, names = append(append(changes, roles...), t.change()), append(names, t.name)
		if len(changes) >= changesPerPut || i == len(plan.topics)-1 {
			if err := r.put(ctx, changes...); err != nil {
				return err
			}
			plan.Completed = append(plan.Completed, names...)
			changes, names = nil, nil
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.partitions, func(tp topicPartition, _ *partition) bool { _, done := ends[tp]; return done })
	return nil
}

// takeoverChanges returns one change for each partition of a topic, which makes it writable.
func (r *runner) takeoverChanges(topic string) (changes []core.Change) {
	info, ok := r.Topics.Info(topic)
	if !ok {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, s := range info.Streams {
		role := &core.RoleChange{Role: core.RoleOwn, EpochMin: epochMargin}
		if p := r.partitions[topicPartition{topic, int32(i)}]; p != nil {
			role.EpochMin += core.Epoch(min(max(p.leaderEpoch, 0), 1<<30))
		}
		changes = append(changes, core.Change{Stream: s.Name, IfID: s.ID, Alter: &core.Alteration{Role: role}})
	}
	return changes
}

// abortCutover undoes the cutover of all topics that have not been taken over. The caller holds r.commands.
func (r *runner) abortCutover(ctx context.Context) error {
	if err := front.Agreed(ctx, r.Core.Cluster()); err != nil || len(r.interruptedTopics()) == 0 {
		return err
	}
	// After this change, a takeover that is still on its way fails. Only then may the fences be removed.
	if err := r.setPhase(ctx, r.interruptedTopics(), aborting); err != nil {
		return err
	}
	topics := r.interruptedTopics()
	if err := r.source.deleteFences(ctx, fencedNames(topics)); err != nil {
		return err
	}
	err := r.setPhase(ctx, topics, following)
	if err == nil {
		r.Log.Warn("cutover was aborted", "link", r.link.Name, "topics", len(topics))
	}
	return err
}

// interruptedTopics returns the topics whose cutover has begun, and has been neither completed nor undone.
func (r *runner) interruptedTopics() (topics []topicState) {
	for _, t := range r.store.unfinished(r.link.Name) {
		if t.Phase == holding || t.Phase == aborting || t.Fence {
			topics = append(topics, t)
		}
	}
	return topics
}
