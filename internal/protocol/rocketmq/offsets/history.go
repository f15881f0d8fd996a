package offsets

import (
	"maps"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/topology"
)

// Each stored offset names the history of its queue's log (package position). A client that was running when the log
// was truncated still pulls and commits offsets of the earlier history. Its group therefore stays in that history until
// it pulls from an offset that both histories share. Until then, a pull from a later offset gets PULL_OFFSET_MOVED.

// rewindDelay lets one pass of rewindAll cover all queues of a restarted node.
const rewindDelay = core.Second

// CommittedIn is like Committed, and also returns the first epoch of the offset's history in the queue's stream.
func (s *Store) CommittedIn(group string, q *topology.Queue, stream *core.Stream) (_ core.Offset, _ core.Epoch, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offset, history, known := s.lookup(group, q)
	return offset, stream.EpochOfHistory(history), known
}

// Resolve finds the offset at which a group continues in the current history of a queue. Call Sync first. Resolve may call
// done before it returns.
func (s *Store) Resolve(group string, q *topology.Queue, done func(offset core.Offset, known bool, err error)) {
	stream := q.Stream.Load()
	offset, epoch, known := s.CommittedIn(group, q, stream)
	if !known {
		done(0, false, nil)
		return
	}
	s.resolveIn(stream, offset, epoch, func(offset core.Offset, err error) { done(offset, true, err) })
}

// SyncAndResolve combines Sync and Resolve.
func (s *Store) SyncAndResolve(group string, q *topology.Queue, done func(offset core.Offset, known bool, err error)) {
	s.Sync(func(err error) {
		if err != nil {
			done(0, false, err)
			return
		}
		s.Resolve(group, q, done)
	})
}

// mayBeRecreated reports whether a stream can be the empty replacement of a log whose only node was removed by force. Such
// a stream has a loss, but no truncation.
func mayBeRecreated(stream *core.Stream) bool {
	return stream != nil && stream.Losses.Certain > 0 && !stream.TruncatedSince(0)
}

// resolveIn is like position.Resolve, but returns 0 for an offset in a log that the stream has replaced.
func (s *Store) resolveIn(stream *core.Stream, offset core.Offset, epoch core.Epoch, done func(core.Offset, error)) {
	if !mayBeRecreated(stream) || s.available.SlavesOnly(stream) {
		position.Resolve(s.node.Core.Log(), stream, offset, epoch, done)
		return
	}
	s.node.Core.Log().Find(core.Find{Stream: stream.ID, Kind: core.FindEnd}, func(end core.Found, err error) {
		if offset > end.Offset {
			offset = 0
		}
		done(offset, err)
	})
}

// commitInStoredHistory commits an offset in the history that its group is in.
func (s *Store) commitInStoredHistory(group string, q *topology.Queue, offset core.Offset, done func(error)) {
	finished := env.Callbacks{done, s.pending.begin()}
	s.Sync(func(err error) {
		if err != nil || s.orderOf([]byte(group), q).resetPending() {
			finished.Appended(0, core.Appended{}, err)
			return
		}
		if stream := q.Stream.Load(); stream != nil && !stream.TruncatedSince(0) {
			s.onCommit(group, q, offset)
		}
		s.Append([]core.Record{s.recordInStoredHistory(group, q, offset)}, finished...)
	})
}

// recordInStoredHistory is like Record, but a group that has an offset stays in that offset's history and generation.
func (s *Store) recordInStoredHistory(group string, q *topology.Queue, offset core.Offset) core.Record {
	r := Record([]byte(group), q, offset)
	s.mu.Lock()
	if _, history, known := s.lookup(group, q); known {
		r.Headers = headers(history, q.Number)
	}
	s.mu.Unlock()
	order := s.orderOf([]byte(group), q)
	return s.withOrder(r, commitOrder{flags: order.flags & orderPending, generation: order.generation})
}

// needsRewind reports whether this node leads a stream that may have lost messages.
func (s *Store) needsRewind(stream *core.Stream) bool {
	return (stream.TruncatedSince(0) || mayBeRecreated(stream)) && stream.Leader == s.node.ID()
}

// NoticeTruncation corrects the stored offsets in a queue that this node leads, once for each history, so that lag
// figures, backups and links do not depend on their groups' next query. The groups stay in their histories.
func (s *Store) NoticeTruncation(stream *core.Stream) {
	if !s.needsRewind(stream) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if history, noticed := s.truncations[stream.ID]; !noticed || history != stream.History() {
		s.truncations[stream.ID] = stream.History()
		s.scheduleRewind()
	}
}

// scheduleRewind schedules rewindAll. The caller holds s.mu.
func (s *Store) scheduleRewind() {
	if !s.rewindScheduled {
		s.rewindScheduled = true
		s.node.After(rewindDelay, func(core.Now) { s.Sync(s.rewindAll) })
	}
}

// rewindAll calls rewind for the offsets of consumer groups in all queues that need it. err is the result of Sync.
func (s *Store) rewindAll(err error) {
	s.mu.Lock()
	s.rewindScheduled = false
	s.mu.Unlock()
	if err != nil {
		s.retryRewind()
		return
	}
	queues := s.queues.Queues(func(string) bool { return true })
	maps.DeleteFunc(queues, func(_ core.StreamID, q *topology.Queue) bool { return !s.needsRewind(q.Stream.Load()) })
	for p := range s.In(queues) {
		if p.Group != TransactionReader && p.Group != topology.ScheduleReader {
			s.rewind(p.Group, p.Queue)
		}
	}
}

func (s *Store) retryRewind() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scheduleRewind()
}

// rewind lowers a stored offset to where its queue was truncated.
func (s *Store) rewind(group string, q *topology.Queue) {
	stream := q.Stream.Load()
	offset, epoch, _ := s.CommittedIn(group, q, stream)
	retry := func(err error) {
		if err != nil && core.KindOf(err) != core.NotExist && core.KindOf(err) != core.NotWritable {
			s.retryRewind()
		}
	}
	s.resolveIn(stream, offset, epoch, func(to core.Offset, err error) {
		latest, latestEpoch, _ := s.CommittedIn(group, q, stream)
		if err == nil && to < offset && latest == offset && latestEpoch == epoch {
			s.Append([]core.Record{s.recordInStoredHistory(group, q, to)}, retry)
		}
		retry(err)
	})
}

// InCurrentHistory reports whether the offsets that a group sends on this connection are known to belong to the
// current history of a queue.
func (c *Session) InCurrentHistory(group []byte, q *topology.Queue) bool {
	stream := q.Stream.Load()
	if stream == nil {
		return false
	}
	if !stream.TruncatedSince(0) {
		return true
	}
	if r := c.readers[Position{string(group), q}]; r != nil && r.verified && !stream.TruncatedSince(r.epoch) {
		return true
	}
	_, epoch, _ := c.store.CommittedIn(string(group), q, stream)
	return !stream.TruncatedSince(epoch)
}

// EnterHistory moves a group to the current history of a queue's stream, by committing an offset that both histories share.
func (c *Session) EnterHistory(group string, q *topology.Queue, stream *core.Stream, offset core.Offset, generation uint64) {
	c.add(c.store.withOrder(RecordIn(stream.History(), []byte(group), q, offset), commitOrder{generation: generation}))
	c.Flush()
}
