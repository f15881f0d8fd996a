package shard

import (
	"slices"

	"trine/internal/core"
)

// After deleting a queue, a client may read its dead letters or remove their route. The response therefore waits for
// the queue's remnant, which is checked at this interval and up to this limit.
const (
	remnantPoll    = 5 * core.Millisecond
	remnantWaitMax = 2 * core.Second
)

// put changes the metadata for a front end, and implements core.Change.KeepDeadLetters.
func (s *Shard) put(changes []core.Change, done func(core.Revision, error)) {
	if !slices.ContainsFunc(changes, s.needsRemnant) {
		s.commands.Put(changes, done)
		return
	}
	var remnants []core.StreamID
	converted := slices.Clone(changes)
	for i, ch := range changes {
		if s.needsRemnant(ch) {
			converted[i] = s.meta.Stream(ch.IfID).ToRemnant(s.loop.Now.Wall)
			converted[i].IfUnused = ch.IfUnused
			remnants = append(remnants, ch.IfID)
		}
	}
	s.commands.Put(converted, func(revision core.Revision, err error) {
		if err != nil {
			done(revision, err)
			return
		}
		s.awaitRemnants(remnants, s.loop.Now.Mono+remnantWaitMax, func() { done(revision, nil) })
	})
}

// needsRemnant reports whether a change deletes a queue that may have dead letters to forward. A queue that is down and
// cannot elect a leader is deleted completely, because it may never return.
func (s *Shard) needsRemnant(ch core.Change) bool {
	if !ch.KeepDeadLetters {
		return false
	}
	def := s.meta.Stream(ch.IfID)
	if def == nil || !s.delivery.MayLeaveRemnant(def) || !s.mayHaveLeader(def) {
		return false
	}
	if c := s.copies[def.ID]; c != nil && c.Ready {
		messages, _ := c.Queue.Live()
		return messages > 0
	}
	return true
}

// mayHaveLeader reports whether a stream has a reachable leader, or can be expected to elect one.
func (s *Shard) mayHaveLeader(def *core.Stream) bool {
	reachable := 0
	for _, m := range def.Members {
		if m.InSync && s.peers.Reachable(m.Node) {
			reachable++
		}
	}
	elects := def.Policy.Election != core.ElectNone && reachable > 0 && (!def.Policy.Raft() || 2*reachable > len(def.Members))
	return elects || s.peers.Reachable(def.Leader)
}

// awaitRemnants calls done when the streams are gone, or at the deadline.
func (s *Shard) awaitRemnants(ids []core.StreamID, deadline core.Time, done func()) {
	exists := func(id core.StreamID) bool { return s.meta.Stream(id) != nil }
	if s.loop.Now.Mono >= deadline || !slices.ContainsFunc(ids, exists) {
		done()
		return
	}
	s.loop.After(remnantPoll, func() { s.awaitRemnants(ids, deadline, done) })
}
