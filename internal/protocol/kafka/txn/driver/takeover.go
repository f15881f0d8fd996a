package driver

import (
	"context"
	"maps"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// After a promotion, the copied coordinator state is older than the partitions. They can contain transactions that it
// does not know, and epochs above its own. So the coordinators stay paused while the open transactions are ended from
// the partitions' side. Then the transactional IDs are deleted, which fences their producers, whose last records
// may be lost.

// Pause stops all coordinators on this node, or starts them again.
func (d *Desk) Pause(paused bool) {
	d.leading.Lock()
	defer d.leading.Unlock()
	if d.paused == paused {
		return
	}
	d.paused = paused
	for i := range d.cfg.Partitions() {
		d.lead(i, d.cfg.State(i))
	}
}

// openSpan is a transaction that is open in one stream.
type openSpan struct {
	stream *core.Stream
	core.ProducerState
}

const recoverOp = "end copied transactions"

// Recover ends the transactions that are open in the given streams after a promotion. If the coordinator state was
// copied too, the coordinators must be paused; committed transactions are completed, and all others are aborted.
// Otherwise, Recover aborts the transactions that are not this cluster's own.
func (d *Desk) Recover(ctx context.Context, streams []*core.Stream, stateCopied bool) error {
	spans, unread, err := d.openSpans(ctx, streams)
	if err != nil {
		return err
	}
	stored, err := d.stored(ctx) // second, so that it includes the producers that have just begun in this cluster
	if err != nil {
		return err
	}
	known := map[int64]*txn.Stored{}
	for _, ids := range stored {
		for i := range ids {
			for _, producer := range ids[i].Producers() {
				known[producer] = &ids[i]
			}
		}
	}
	if !stateCopied {
		spans = slices.DeleteFunc(spans, func(s openSpan) bool { return known[s.Producer] != nil })
	}
	if err := d.endSpans(ctx, spans, known); err != nil || !stateCopied {
		return err
	}
	return d.deleteIDs(ctx, stored, unread)
}

// openSpans returns the open transactions of the streams, and the streams that are unavailable. Waiting for those
// would keep all others from their clients; the check for hanging transactions covers them later.
func (d *Desk) openSpans(ctx context.Context, streams []*core.Stream) (spans []openSpan, unread map[core.StreamID]bool, err error) {
	unread = map[core.StreamID]bool{}
	ends, err := each(ctx, len(streams), func(i int, done func(core.ReadAnswer)) {
		read := core.Read{Parts: []core.ReadPart{{Stream: streams[i].ID, From: math.MaxInt64}}, FailFast: true}
		d.cfg.Core.Log().Read(read, func(as []core.ReadAnswer) { done(as[0]) }) // returns only the offsets
	})
	for i, end := range ends {
		s := streams[i]
		switch kind := core.KindOf(end.Err); {
		case kind == core.NotExist:
		case kind != core.OutOfRange:
			d.cfg.Logger.Warn("partition is unavailable; its open transactions will be ended later", "stream", s.Name, "err", end.Err)
			unread[s.ID] = true
		case end.Stable < end.Committed:
			about, err := front.Await(ctx, func(done func(core.Survey, error)) {
				d.cfg.Core.Log().Survey(core.SurveyAsk{Stream: s.ID, Producers: true}, done)
			})
			if err != nil {
				return nil, nil, err
			}
			for _, p := range about.Producers {
				if p.Open >= 0 {
					spans = append(spans, openSpan{s, p})
				}
			}
		}
	}
	return spans, unread, err
}

// each calls ask for the indexes below n, lookParts at a time, and returns the results.
func each[T any](ctx context.Context, n int, ask func(i int, done func(T))) ([]T, error) {
	results := make([]T, n)
	finished := make(chan struct{}, n)
	for next, running := 0, 0; next < n || running > 0; running-- {
		for ; next < n && running < lookParts; next, running = next+1, running+1 {
			result := &results[next]
			ask(next, func(v T) {
				*result = v
				finished <- struct{}{}
			})
		}
		select {
		case <-finished:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return results, nil
}

// stored returns the transactional IDs of each coordinator.
func (d *Desk) stored(ctx context.Context) (map[core.StreamID][]txn.Stored, error) {
	all := map[core.StreamID][]txn.Stored{}
	for i := range d.cfg.Partitions() {
		s := d.cfg.State(i)
		if s == nil { // a forced promotion interrupted the initial copy
			continue
		}
		if err := d.hosts.Observe(ctx, i, s, func(m statemachine.Machine) { all[s.ID] = m.(*txn.Coordinator).Stored() }); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// endSpans writes a marker for each open transaction.
func (d *Desk) endSpans(ctx context.Context, spans []openSpan, known map[int64]*txn.Stored) error {
	markers := make([]*Marker, len(spans))
	for i := range spans {
		s := &spans[i]
		m := &Marker{Producer: s.Producer, Epoch: int16(s.Epoch), Coordinator: max(s.Coordinator, 0),
			Append: core.TxnAppend{Begin: true, Marker: s.Marker}}
		var err error
		if id := known[s.Producer]; id != nil {
			p, _ := d.cfg.Name(s.stream)
			m.Commit = id.Commits(p, &s.ProducerState, func() (at core.Stamp) {
				at, err = d.stampAt(ctx, s.stream, s.Marker)
				return at
			})
		}
		if markers[i] = m; err != nil {
			return err
		}
	}
	results, err := each(ctx, len(spans), func(i int, done func(txn.Marked)) { d.mark(spans[i].stream, markers[i], done) })
	for i, result := range results {
		if result.Code != errcode.None {
			return core.Fail(recoverOp, core.Unavailable, "failed to write a marker to %s (Kafka error code %d)", spans[i].stream.Name, result.Code)
		}
		d.cfg.Logger.Info("ended transaction that was open at the promotion", "stream", spans[i].stream.Name,
			"producer", spans[i].Producer, "offset", spans[i].Open, "committed", markers[i].Commit)
	}
	return err
}

// mark writes one marker, on whichever node leads the stream.
func (d *Desk) mark(s *core.Stream, m *Marker, done func(txn.Marked)) {
	if p, named := d.cfg.Name(s); named { // a group coordinator has to write it itself
		d.marked(m, p, txn.Marked{Last: m.Append.Marker})
		d.endAll(m, []txn.Partition{p}, func(results []txn.Marked) { done(results[0]) })
		return
	}
	a := d.marker(s, m, func(_ int, result txn.Marked) { done(result) }, 0)
	a.Here = false
	d.cfg.Core.Log().Append([]core.Append{a})
}

// stampAt returns the timestamp of the batch at an offset, or 0 if retention has removed it.
func (d *Desk) stampAt(ctx context.Context, s *core.Stream, at core.Offset) (core.Stamp, error) {
	return front.Await(ctx, func(done func(core.Stamp, error)) {
		read := core.Read{Parts: []core.ReadPart{{Stream: s.ID, From: at, BytesMax: 1}}, BytesMax: 1}
		d.cfg.Core.Log().Read(read, func(as []core.ReadAnswer) {
			if a := &as[0]; len(a.Batches) > 0 {
				h, err := record.Parse(a.Batches[0])
				done(h.Max, err)
			} else if core.KindOf(a.Err) == core.OutOfRange {
				done(0, nil)
			} else {
				done(0, a.Err)
			}
		})
	})
}

// deleteIDs deletes the transactional IDs, except those that still have to commit in an unavailable partition.
func (d *Desk) deleteIDs(ctx context.Context, stored map[core.StreamID][]txn.Stored, unread map[core.StreamID]bool) error {
	const recordsMax = 1000
	var appends []core.Append
	for _, stream := range slices.Sorted(maps.Keys(stored)) {
		var records []core.Record
		for _, id := range stored[stream] {
			if !slices.ContainsFunc(id.Committing(), func(p txn.Partition) bool {
				s, _ := d.cfg.Find(p)
				return s != nil && unread[s.ID]
			}) {
				records = append(records, id.Deletion())
			}
		}
		for batch := range slices.Chunk(records, recordsMax) {
			appends = append(appends, core.Append{Stream: stream, Origin: core.OriginClient, Ack: core.AckCommit, Records: batch})
		}
	}
	results, err := each(ctx, len(appends), func(i int, done func(txn.Marked)) {
		appends[i].To = marking(func(_ int, result txn.Marked) { done(result) })
		d.cfg.Core.Log().Append(appends[i : i+1])
	})
	if i := slices.IndexFunc(results, func(m txn.Marked) bool { return m.Code != errcode.None }); i >= 0 {
		return core.Fail(recoverOp, core.Unavailable, "failed to reset the transactional IDs (Kafka error code %d)", results[i].Code)
	}
	return err
}

// markReadOnly handles a marker for a partition that a link has made read-only. The coordinator has to wait only
// while the producer's records are open there, which also makes the link cancel its switch.
//
// Only a leader that has applied its whole log knows that they are not. Records that missed their commit marker would
// later be aborted as a hanging transaction.
func (d *Desk) markReadOnly(s *core.Stream, producer int64, done func(txn.Marked)) {
	d.cfg.Core.Log().Survey(core.SurveyAsk{Stream: s.ID, Producers: true}, func(about core.Survey, err error) {
		open := slices.ContainsFunc(about.Producers, func(p core.ProducerState) bool { return p.Producer == producer && p.Open >= 0 })
		code := errcode.UnknownTopicOrPartition // needs no marker
		switch {
		case err != nil || !about.Leads:
			code = errcode.NotLeaderForPartition
		case s.Role == core.RoleFenced && (open || about.Committed < about.End):
			code = errcode.NotEnoughReplicas
		}
		done(txn.Marked{Code: code, Last: unmarked})
	})
}
