package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/util/uptime"
)

// fastRetryTime covers a leader election on the source.
const fastRetryTime = 20 * time.Second

// position sets the cursors of new partitions, and of those with a failed write, to the end of the local log.
func (r *runner) position(ctx context.Context) {
	partitions := r.selectPartitions(func(p *partition) bool { return !p.positioned && p.writes == 0 })
	if len(partitions) == 0 {
		return
	}
	progress := r.progress(ctx, partitions)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range partitions {
		local, ok := progress[p.stream]
		if !ok {
			p.problem = "the partition has no leader in this cluster"
			r.retrySoon(p)
			continue
		}
		p.cursor = cursor{end: local.Committed, from: local.Committed, lastEpoch: int32(local.SourceEpoch) - 1}
		p.copied, p.start, p.positioned, p.outOfRange = local.Committed, local.Start, true, false
	}
}

// retrySoon requests a refresh for a partition that has failed, unless that has been of no use for some time. The caller
// holds r.mu.
func (r *runner) retrySoon(p *partition) {
	if p.behindSince.IsZero() || uptime.Since(p.behindSince) < fastRetryTime {
		signal(r.refreshNeeded)
	}
}

// resolveOutOfRange finds out why the source does not have the offsets that partitions have asked for.
func (r *runner) resolveOutOfRange(ctx context.Context) error {
	partitions := r.selectPartitions(func(p *partition) bool { return p.outOfRange && p.positioned })
	starts, startsErr := r.source.listOffsets(ctx, startOffset, keysOf(partitions))
	ends, endsErr := r.source.listOffsets(ctx, endOffset, keysOf(partitions))
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range partitions {
		start, hasStart := starts[p.topicPartition]
		end, hasEnd := ends[p.topicPartition]
		switch c := &p.cursor; {
		case !hasStart || !hasEnd:
			continue
		case c.end > end:
			r.diverged(p, end)
			signal(r.refreshNeeded)
			continue
		case start-c.end > gapMax:
			p.problem = fmt.Sprintf("the source reports the invalid start offset %d", start)
			continue
		case c.from < start:
			if c.end > 0 {
				r.report.warnings["deleted/"+p.topic] = []string{fmt.Sprintf(
					"%v: the source deleted offsets %d to %d before they were copied", p.topicPartition, c.end, start-1)}
			}
			c.from = start
		}
		p.cursor.lastEpoch, p.outOfRange = -1, false // the source no longer knows that epoch
	}
	return cmp.Or(startsErr, endsErr)
}

// diverged stops a partition that has records which the source has lost. The caller holds r.mu.
func (r *runner) diverged(p *partition, at core.Offset) {
	problem := fmt.Sprintf("the source truncated partition %d to offset %d, but the copy has reached offset %d", p.index, at, p.cursor.end)
	p.park(problem)
	r.divergences[p.topic] = problem
}

// storeDivergences stops the topics that have a diverged partition.
func (r *runner) storeDivergences(ctx context.Context) error {
	r.mu.Lock()
	divergences := maps.Clone(r.divergences)
	r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(divergences)) {
		if t, _ := r.store.topic(name); t.active() {
			t.Phase, t.Problem = stopped, divergences[name]
			if err := r.stopTopic(ctx, t); err != nil {
				return err
			}
		}
		r.mu.Lock()
		delete(r.divergences, name)
		r.mu.Unlock()
	}
	return nil
}

// trim starts to delete the records that the source has deleted. It reports whether there were none.
func (r *runner) trim() (done bool) {
	trims := map[*partition]core.Offset{}
	r.mu.Lock()
	for _, p := range r.partitions {
		if before := min(p.sourceStart, p.copied); before > p.start {
			trims[p] = before
		}
	}
	r.mu.Unlock()
	for p, before := range trims {
		r.Core.Log().Trim(core.Trim{Stream: p.stream, Before: before, Copied: true}, func(start core.Offset, err error) {
			if err == nil { // otherwise, the next refresh tries again
				r.mu.Lock()
				defer r.mu.Unlock()
				p.start = max(p.start, start)
			}
		})
	}
	return len(trims) == 0
}
