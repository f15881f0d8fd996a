package migration

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/service/monitor"
	"trine/internal/util/uptime"
)

// quietTime is how long the offsets of a group without members must stay the same before its standalone consumers are
// considered stopped. It is twice the default auto.commit.interval.ms.
const quietTime = 10 * time.Second

const groupsPerRequest = 500

// groupTracker contains what a runner has seen of the source's groups.
type groupTracker struct {
	sync.Mutex // held while groups are copied
	byName     map[string]*trackedGroup
	listedAt   time.Time
}

type trackedGroup struct {
	sourceGroup                                    // as last described, without the topics that are not selected
	seenAt      time.Time                          // first
	committedAt time.Time                          // when its offsets were last seen to change while it had no members
	copied      map[topicPartition]committedOffset // what this runner has committed here
}

// observe records a new description of the group.
func (g *trackedGroup) observe(now *sourceGroup) {
	switch {
	case g.seenAt.IsZero():
		g.seenAt = uptime.Now()
	case now.members == 0 && g.members == 0 && !g.unstable && len(now.offsets) > 0 && !maps.Equal(now.offsets, g.offsets):
		g.committedAt = uptime.Now()
	}
	g.sourceGroup = *now
}

// activity describes how clients use the group on the source. It is empty if none are known to.
func (g *trackedGroup) activity() string {
	switch {
	case g.members > 0:
		return fmt.Sprintf("has members on the source (%d)", g.members)
	case g.unstable:
		return "has offsets in an open transaction on the source"
	case uptime.Since(g.committedAt) < quietTime:
		return "has recently committed offsets on the source"
	}
	return ""
}

// idle reports whether the group has no clients on the source, as far as that can be known.
func (g *trackedGroup) idle() bool {
	return g.activity() == "" && (!g.standalone || len(g.offsets) == 0 || uptime.Since(g.seenAt) >= quietTime)
}

// usesAny reports whether the group subscribes to, or has offsets for, a topic for which match reports true.
func (g *sourceGroup) usesAny(match func(topic string) bool) bool {
	for tp := range g.offsets {
		if match(tp.topic) {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(g.topics)), match)
}

func (g *sourceGroup) sum() (sum int64) {
	for _, o := range g.offsets {
		sum += o.offset
	}
	return sum
}

// syncGroupsIfDue handles the groups whose clients are waiting, and all groups once per groupsInterval.
func (r *runner) syncGroupsIfDue(ctx context.Context) error {
	r.groups.Lock()
	due := uptime.Since(r.groups.listedAt) >= groupsInterval-repeatInterval
	r.groups.Unlock()
	return r.syncGroups(ctx, due && !r.store.paused(r.link.Name))
}

// syncGroups copies the offsets of groups, and moves those that are wanted here and idle on the source.
func (r *runner) syncGroups(ctx context.Context, all bool) (err error) {
	r.groups.Lock()
	defer r.groups.Unlock()
	r.mu.Lock()
	wanted := r.wanted
	r.wanted = map[string]bool{}
	r.mu.Unlock()
	names := slices.Collect(maps.Keys(wanted))
	if all {
		var listed, shareGroups []string
		listed, shareGroups, err = r.source.listGroups(ctx)
		r.groups.listedAt = uptime.Now()
		names = slices.Concat(names, listed, r.store.waitingGroups(r.link.Name))
		r.warnOfShareGroups(shareGroups)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if all && err == nil {
		r.forgetGroupsExcept(names)
	}
	for chunk := range slices.Chunk(names, groupsPerRequest) {
		err = cmp.Or(r.copyGroups(ctx, r.source.describeGroups(ctx, chunk), wanted), err)
	}
	return err
}

func (r *runner) warnOfShareGroups(names []string) {
	var warnings []string
	for _, name := range names {
		warnings = append(warnings, fmt.Sprintf("the state of share group %q is not copied", name))
	}
	r.warn("share groups", warnings...)
}

func (r *runner) forgetGroupsExcept(sorted []string) {
	gone := func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return !found
	}
	maps.DeleteFunc(r.groups.byName, func(name string, _ *trackedGroup) bool { return gone(name) })
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.report.groups, func(name string, _ groupReport) bool { return gone(name) })
}

// groupUpdate is what a round does for one group. The document changes only if the offsets were committed.
type groupUpdate struct {
	offsets  map[topicPartition]committedOffset
	final    bool
	document *core.Change
}

func (r *runner) copyGroups(ctx context.Context, described map[string]*sourceGroup, wanted map[string]bool) error {
	updates, reports := map[string]groupUpdate{}, map[string]groupReport{}
	for name, now := range described {
		if now.err != nil {
			reports[name] = groupReport{problem: now.err.Error(), unknown: true}
			continue
		}
		maps.DeleteFunc(now.offsets, func(tp topicPartition, _ committedOffset) bool { return !r.selects(tp.topic) })
		g := r.groups.byName[name]
		if g == nil {
			g = &trackedGroup{}
			r.groups.byName[name] = g
		}
		g.observe(now)
		if state, _ := r.store.group(r.link.Name, name); state.Moved {
			reports[name] = r.reappearance(g, state)
			continue
		}
		update, err := r.planGroup(ctx, name, g, wanted[name])
		report := groupReport{activity: g.activity()}
		if err != nil {
			report.activity = "waits: " + err.Error()
		}
		updates[name], reports[name] = update, report
	}
	var changes []core.Change
	failed := r.commitGroups(ctx, updates)
	for name, update := range updates {
		if problem, ok := failed[name]; ok {
			reports[name] = groupReport{activity: "waits: failed to commit its offsets here: " + problem}
		} else if update.document != nil {
			changes = append(changes, *update.document)
		}
	}
	r.mu.Lock()
	maps.Copy(r.report.groups, reports)
	r.mu.Unlock()
	return r.put(ctx, changes...)
}

// reappearance reports whether a group that has moved uses the source again. Once it has left the source a second time,
// nothing remains to be fixed.
func (r *runner) reappearance(g *trackedGroup, state groupState) groupReport {
	committed := g.sum() > state.Sum
	if committed && !g.idle() || g.members > 0 && (r.link.Selection.All() || g.usesAny(r.selects)) {
		return groupReport{problem: "the group has moved to this cluster, but was used on the source again; " +
			"its offsets are no longer copied, so records are processed twice"}
	}
	return groupReport{movedTwice: committed}
}

// planGroup decides what to do for a group that has not moved. The error explains why it cannot move yet.
func (r *runner) planGroup(ctx context.Context, name string, g *trackedGroup, wanted bool) (u groupUpdate, err error) {
	_, known := r.store.group(r.link.Name, name)
	linked := func(topic string) bool { return r.selects(topic) && !r.isOwnTopic(topic) }
	relevant := g.usesAny(linked) || g.members > 0 && (wanted || known || r.link.Selection.All())
	// A group moves without a client once it needs nothing more from the source, so that the source can be shut down.
	finished := g.usesAny(r.hasMoved) && !g.usesAny(func(topic string) bool { return linked(topic) && !r.hasMoved(topic) })
	key := groupKey(r.link.Name, name)
	var complete bool
	if u.offsets, complete = r.localOffsets(g); g.idle() && (wanted || finished) {
		if !complete {
			err = r.checkOffsetsCopied(ctx, g, u.offsets)
		}
		if err == nil {
			u.final, u.document = true, &core.Change{Key: key, Value: marshal(groupState{Name: name, Moved: true, Sum: g.sum()})}
			return u, nil
		}
	}
	switch {
	case relevant && !known:
		u.document = &core.Change{Key: key, Value: marshal(groupState{Name: name})}
	case !relevant && known:
		u.document = &core.Change{Key: key}
	}
	return u, err
}

func (r *runner) hasMoved(topic string) bool {
	t, _ := r.store.topic(topic)
	return t.Phase == moved && t.link == r.link.Name
}

// isOwnTopic reports whether this cluster has a topic that no link has created.
func (r *runner) isOwnTopic(name string) bool {
	_, exists := r.Topics.Info(name)
	return exists && !r.Covers(name)
}

// localOffsets returns a group's offsets for the link's topics, limited to the records that are stored here. It reports
// whether these are all of its offsets for the selected topics, unchanged.
func (r *runner) localOffsets(g *trackedGroup) (offsets map[topicPartition]committedOffset, complete bool) {
	offsets, complete = map[topicPartition]committedOffset{}, true
	unchanged := map[string]bool{} // by moved topic: whether it has not been deleted here since
	for tp, o := range g.offsets {
		t, _ := r.store.topic(tp.topic)
		end := core.Offset(-1)
		if t.Phase == moved && int(tp.index) < len(t.Ends) {
			if _, checked := unchanged[t.name]; !checked {
				info, _ := r.Topics.Info(t.name)
				unchanged[t.name] = bytes.Equal(info.ID[:], t.LocalID)
			}
			if unchanged[t.name] {
				end = t.Ends[tp.index] // later offsets on the source belong to other records
			}
		} else if t.active() {
			r.mu.Lock()
			if p := r.partitions[tp]; p != nil && r.divergences[tp.topic] == "" {
				end = p.copied
			}
			r.mu.Unlock()
		}
		complete = complete && o.offset <= int64(end)
		if end >= 0 {
			offsets[tp] = committedOffset{min(o.offset, int64(end)), o.metadata}
		}
	}
	return offsets, complete
}

// checkOffsetsCopied returns an error if more copying would bring local closer to the group's offsets on the source.
func (r *runner) checkOffsetsCopied(ctx context.Context, g *trackedGroup, local map[topicPartition]committedOffset) error {
	var behind []topicPartition
	for tp, o := range g.offsets {
		t, covered := r.store.topic(tp.topic)
		copied, positioned := local[tp]
		switch {
		case !covered && !r.isOwnTopic(tp.topic), t.active() && !positioned:
			signal(r.refreshNeeded)
			return fmt.Errorf("%v is not being copied yet", tp)
		case t.active() && copied.offset < o.offset:
			behind = append(behind, tp)
		}
	}
	ends, err := r.source.listOffsets(ctx, endOffset, behind)
	if err != nil {
		return err
	}
	for _, tp := range behind {
		if local[tp].offset < int64(ends[tp]) { // otherwise, the group has committed an offset that does not exist
			return errors.New("the records up to its committed offsets have not been copied yet")
		}
	}
	return nil
}

// commitGroups commits the offsets that have changed at the groups' coordinators, and returns the errors by group.
func (r *runner) commitGroups(ctx context.Context, updates map[string]groupUpdate) map[string]string {
	failed, requests := map[string]string{}, map[core.NodeID]nodeRequest{}
	for name, u := range updates {
		positions := r.groups.byName[name].changedPositions(u, r.stillOnSource)
		if len(positions) == 0 {
			continue
		}
		node := r.Groups.EnsureCoordinator(ctx, name)
		if node == 0 {
			failed[name] = "the group has no coordinator"
			continue
		}
		if requests[node].Offsets == nil {
			requests[node] = nodeRequest{Offsets: map[string][]monitor.Progress{}}
		}
		requests[node].Offsets[name] = positions
	}
	responses, errs := r.callNodes(ctx, requests)
	for node, q := range requests {
		for name := range q.Offsets {
			if problem, ok := responses[node].Failed[name]; ok {
				failed[name] = problem
			} else if errs[node] != nil {
				failed[name] = errs[node].Error()
			} else {
				r.groups.byName[name].copied = updates[name].offsets
			}
		}
	}
	return failed
}

// stillOnSource reports whether a topic is being copied. A group keeps its offsets here if the source deletes a topic.
func (r *runner) stillOnSource(topic string) bool {
	t, _ := r.store.topic(topic)
	if !t.active() {
		return false
	}
	// The source deletes the offsets together with the topic, possibly before the next refresh.
	m, err := r.source.metadata(r.ctx, []string{topic})
	return err == nil && len(m.Topics) == 1 && m.Topics[0].ErrorCode == 0 && !recreated(t, &m.Topics[0])
}

// changedPositions returns the offsets that u must commit. Offsets that the source has deleted are negative.
func (g *trackedGroup) changedPositions(u groupUpdate, follows func(topic string) bool) (positions []monitor.Progress) {
	add := func(tp topicPartition, o committedOffset) {
		offset := core.Offset(o.offset)
		positions = append(positions, monitor.Progress{Topic: tp.topic, Partition: int(tp.index), Offset: &offset, Metadata: o.metadata})
	}
	for tp, o := range u.offsets {
		if copied, ok := g.copied[tp]; u.final || !ok || copied != o {
			add(tp, o)
		}
	}
	for tp, copied := range g.copied {
		_, current := u.offsets[tp]
		if _, exists := g.offsets[tp]; !exists && !g.unstable && follows(tp.topic) {
			add(tp, committedOffset{offset: -1})
		} else if !current {
			u.offsets[tp] = copied
		}
	}
	slices.SortFunc(positions, func(a, b monitor.Progress) int { return cmp.Compare(a.Topic, b.Topic) })
	return positions
}
