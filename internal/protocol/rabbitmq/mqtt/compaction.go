package mqtt

import (
	"context"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt/retained"
)

const (
	garbageCheckInterval = 10 * core.Second
	garbageBytesMin      = 16 << 20 // less is not worth an early compaction
	recordOverhead       = 128      // on disk, for a retained message in its own batch
)

// A compaction is normally due when half of a stream's bytes are new. Tombstones are too small to cause that, however
// large the messages that they delete. These rules start one nevertheless.
var (
	compactNow    = core.LocalRules{MaxCompactionLagMs: 1000}
	compactHourly = core.LocalRules{MaxCompactionLagMs: 3_600_000} // if the amount of garbage is unknown
)

// garbageMonitor requests a compaction while most of this node's replica of a retained store is deleted or replaced.
type garbageMonitor struct {
	server *Server
	stream *core.Stream

	liveBytes int64
	countedAt core.Offset // the replica's committed offset before the leader reported liveBytes
}

// schedule checks the replica periodically, until the store is deleted or the server is closed.
func (m *garbageMonitor) schedule() {
	s := m.server
	s.later(s.clock().Mono+garbageCheckInterval, func() { s.tasks.start(m.check) })
}

func (m *garbageMonitor) check() {
	s := m.server
	current := s.core.Streams().Lookup(m.stream.Name)
	if current == nil || current.ID != m.stream.ID || s.ctx.Err() != nil {
		s.disk.SetLocalRules(m.stream.ID, core.LocalRules{})
		return
	}
	s.disk.SetLocalRules(m.stream.ID, m.rules())
	m.schedule()
}

// rules returns the rules that the replica needs now.
func (m *garbageMonitor) rules() core.LocalRules {
	s := m.server
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	replica, err := front.Await(ctx, func(done func(core.Survey, error)) {
		s.core.Log().Survey(core.SurveyAsk{Stream: m.stream.ID, Here: true}, done)
	})
	if err != nil || replica.Bytes <= garbageBytesMin { // the survey fails on a node without a replica
		return core.LocalRules{}
	}
	if replica.Committed != m.countedAt {
		var live retained.Answer
		err := s.ask(ctx, m.stream.Name, new(retained.Request).Fields, live.Fields)
		if err != nil { // for example, on a standby
			return compactHourly
		}
		m.liveBytes = live.Bytes + live.Count*recordOverhead
		m.countedAt = replica.Committed
	}
	if replica.Bytes > 2*m.liveBytes+garbageBytesMin {
		return compactNow
	}
	return core.LocalRules{}
}
