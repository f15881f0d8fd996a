package shard

import (
	"slices"

	"trine/internal/core"
)

// The deletion of a queue waits for the dead letters in progress. It checks them at this interval, and up to this limit.
const (
	deadLetterPoll    = 5 * core.Millisecond
	deadLetterWaitMax = 5 * core.Second // less than the timeout of management requests
)

// put changes the metadata for a front end. If the first change deletes a queue, the queue first forwards the messages
// that it has just dead-lettered.
func (s *Shard) put(changes []core.Change, done func(core.Revision, error)) {
	// A conditional change, such as the deletion of an object that only this queue uses, could become wrong by waiting.
	conditional := func(ch core.Change) bool { return ch.Expect != core.AnyRevision }
	if !s.deletesDeadLetterSource(changes) || slices.ContainsFunc(changes, conditional) {
		s.commands.Put(changes, done)
		return
	}
	waiting := true
	proceed := func() {
		if waiting {
			waiting = false
			s.commands.Put(changes, done)
		}
	}
	var poll func()
	poll = func() {
		s.delivery.Inspect(&core.InspectAsk{Stream: changes[0].IfID}, func(info core.QueueInfo, _ error) {
			if waiting && info.DeadLettering {
				s.loop.After(deadLetterPoll, poll)
			} else {
				proceed()
			}
		})
	}
	s.loop.After(deadLetterPoll, poll) // rejections of this step have not reached the queue yet
	s.loop.After(deadLetterWaitMax, proceed)
}

// deletesDeadLetterSource reports whether the first change deletes a queue that has a dead-letter target and a leader.
func (s *Shard) deletesDeadLetterSource(changes []core.Change) bool {
	if len(changes) == 0 || changes[0].IfID == 0 || changes[0].Alter != nil || changes[0].To != "" {
		return false
	}
	def := s.meta.Stream(changes[0].IfID)
	return def != nil && def.Queue != nil && len(def.Queue.ForwardTo) > 0 && def.Role == core.RoleOwn && s.peers.Reachable(def.Leader)
}
