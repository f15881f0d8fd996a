package shard

import (
	"slices"

	"trine/internal/core"
)

// The deletion of a queue waits for the dead letters in progress. It checks them at this interval, and up to this limit.
const (
	deadLetterPoll    = 5 * core.Millisecond
	deadLetterWaitMax = 10 * core.Second
)

// put changes the metadata for a front end. If the first change deletes a queue that this node leads, such as the
// exclusive queue of a closed connection, the queue first forwards the messages that it has just dead-lettered.
func (s *Shard) put(changes []core.Change, done func(core.Revision, error)) {
	c := s.queueDeletedBy(changes)
	// A conditional change, such as the deletion of an object that only this queue uses, could become wrong by waiting.
	conditional := func(ch core.Change) bool { return ch.Expect != core.AnyRevision }
	if c == nil || slices.ContainsFunc(changes, conditional) {
		s.commands.Put(changes, done)
		return
	}
	end, deadline := c.Next, s.loop.Now.Mono+deadLetterWaitMax
	var try func()
	try = func() {
		if s.queueDeletedBy(changes) == c && c.Queue.DeadLettering(end) && s.loop.Now.Mono < deadline {
			s.loop.After(deadLetterPoll, try)
			return
		}
		s.commands.Put(changes, done)
	}
	s.loop.After(deadLetterPoll, try) // rejections of this step have not reached the queue yet
}

// queueDeletedBy returns the queue that the first change deletes, if this node leads it and it has a dead-letter target.
func (s *Shard) queueDeletedBy(changes []core.Change) *copyOf {
	if len(changes) == 0 || changes[0].IfID == 0 || changes[0].Alter != nil || changes[0].To != "" {
		return nil
	}
	c := s.get(changes[0].IfID)
	if c == nil || c.Queue == nil || !c.Leads || len(c.Def.Queue.ForwardTo) == 0 {
		return nil
	}
	return c
}
