package operations

import (
	"context"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/service/impact"
	"trine/internal/service/operation"
)

// beyond is above every offset: a read from there says where a stream begins and ends.
const beyond = core.Offset(1) << 60

// InspectTimeout is how long to wait for a queue's counts if they are not essential.
const InspectTimeout = time.Second

// The requests for counts are spread over time, because clients wait behind them in the event loops.
const (
	inspectBatch = 64
	inspectPause = time.Millisecond
)

// countStream counts the messages in a stream. It calls done on the event loop.
func (s *Service) countStream(q *core.Stream, done func(int64, error)) {
	log := s.Front.Core().Log()
	log.Read(core.Read{Parts: []core.ReadPart{{Stream: q.ID, From: beyond}}}, func(as []core.ReadAnswer) {
		start, end := as[0].Start, as[0].Committed
		switch {
		case core.KindOf(as[0].Err) != core.OutOfRange:
			done(0, as[0].Err)
		case q.Takeover == nil:
			done(int64(end-start), nil)
		default:
			log.Find(core.Find{Stream: q.ID, Kind: core.FindStart}, func(found core.Found, err error) {
				done(found.Gap.Count(start, end), err)
			})
		}
	})
}

// Inspect requests the counts of queues concurrently, and omits those that fail or do not respond. It waits up to
// maxWait for healthy queues. All messages of a stream count as ready, as in RabbitMQ.
func (s *Service) Inspect(ctx context.Context, queues []*core.Stream, maxWait time.Duration) map[core.StreamID]core.QueueInfo {
	type outcome struct {
		id core.StreamID
		core.QueueInfo
		err error
	}
	told := make(chan outcome, len(queues))
	pending := make(map[core.StreamID]*core.Stream, len(queues))
	for i, q := range queues {
		if i > 0 && i%inspectBatch == 0 {
			time.Sleep(inspectPause)
		}
		pending[q.ID] = q
		if q.Queue != nil {
			s.Front.Core().Queue().Inspect(q.ID, func(i core.QueueInfo, err error) { told <- outcome{q.ID, i, err} })
			continue
		}
		s.countStream(q, func(n int64, err error) { told <- outcome{q.ID, core.QueueInfo{Ready: n}, err} })
	}
	ticker := time.NewTicker(InspectTimeout) // unlike a deadline, it counts a stall of this process only once
	defer ticker.Stop()
	infos := map[core.StreamID]core.QueueInfo{}
	for waited := time.Duration(0); len(pending) > 0; {
		select {
		case o := <-told:
			delete(pending, o.id)
			if o.err == nil {
				infos[o.id] = o.QueueInfo
			}
		case <-ticker.C:
			waited += InspectTimeout
			if len(told) == 0 && (waited >= maxWait || !s.anyHealthy(pending)) {
				return infos
			}
		case <-ctx.Done():
			return infos
		}
	}
	return infos
}

// anyHealthy reports whether one of the queues is available, and has no leader on an unreachable node.
func (s *Service) anyHealthy(queues map[core.StreamID]*core.Stream) bool {
	outlook := forecast.NewOutlook(s.Cluster().Nodes())
	for _, q := range queues {
		leaderLost := slices.ContainsFunc(q.Members, func(m core.Member) bool { return m.Node == q.Leader && !outlook.Alive(m.Disk) })
		if !leaderLost && outlook.Service(q) != forecast.Stopped {
			return true
		}
	}
	return false
}

// counts has the counts of those queues that have responded.
type counts map[core.StreamID]core.QueueInfo

// count returns the counts for a plan.
func (s *Session) count(ctx context.Context, queues ...*core.Stream) counts {
	if s.SkipCounts {
		return nil
	}
	return s.Inspect(ctx, queues, 3*InspectTimeout)
}

// deleteAll adds all messages of a queue to those that a change deletes.
func (all counts) deleteAll(c *operation.Change, queue *core.Stream) {
	info, counted := all[queue.ID]
	c.Messages, c.Uncounted = c.Messages+info.Messages(), c.Uncounted || !counted
}

// survives returns the number of node failures that a healthy queue tolerates.
func (s *Session) survives(replication core.Policy) *int {
	if s.tolerance == nil {
		s.tolerance = impact.ToleranceOf(s.Cluster().Nodes())
	}
	return new(s.tolerance(replication))
}
