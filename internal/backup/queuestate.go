package backup

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"trine/internal/backup/archive"
	"trine/internal/core"
)

// queueStatesAtOnce is the number of queues whose state is restored concurrently. Each waits for a flush.
const queueStatesAtOnce = 64

// restoreQueueStates calls restoreQueueState for all staged queues.
func (r *restoring) restoreQueueStates(ctx context.Context, streams []archive.Held) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(queueStatesAtOnce)
	for i := range streams {
		if h, st := &streams[i], r.streams[streams[i].Number]; !h.Gone && st != nil && st.Queue != nil && st.next > 0 {
			group.Go(func() error { return r.restoreQueueState(ctx, st, h) })
		}
	}
	return group.Wait()
}

// restoreQueueState marks the messages of a staged queue as redelivered, because consumers may have received any of them
// since the backup. It also assigns to them the TTLs that their queue had when they arrived. Without rules, as in the
// backup of an earlier release, the queue's last TTL applies.
func (r *restoring) restoreQueueState(ctx context.Context, st *staged, h *archive.Held) error {
	rules := h.TTLRules
	if len(rules) == 0 {
		rules = []core.TTLRule{{Ms: min(st.Queue.TTLMs, core.TTLRuleMaxMs)}}
	}
	if !slices.ContainsFunc(rules, func(rule core.TTLRule) bool { return rule.Ms >= 0 }) {
		rules = nil
	}
	if rules == nil && h.Records == 0 {
		return nil
	}
	return r.adoptState(ctx, core.Adoption{Stream: st.id, Restore: true,
		State: core.QueueState{Known: st.next, Delivered: st.next, Unsettled: []core.OffsetRange{{To: st.next - 1}}, TTLRules: rules}})
}
