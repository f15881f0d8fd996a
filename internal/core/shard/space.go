package shard

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// Consumers must be able to free the space of a full disk. Their acknowledgments may use the disk's whole reserve, but a
// log is written in order, so they would wait forever behind a batch that the disk has refused. Three rules prevent that:
//
//   - A stream that cannot commit without full disks rejects new messages at its leader, before disks refuse them.
//   - Its replicas store the batches that were already accepted in the first half of the reserve.
//   - Streams with the state of consumers (Options.ConsumerState) keep accepting batches. They may use the first half of
//     the reserve, and another quarter while they cannot commit without full disks.
//
// A full replica that the stream can do without falls behind, so traffic through other nodes cannot use up its reserve.

// fullLogInterval is the least time between two log entries about refused writes.
const fullLogInterval = 60 * core.Second

// hasSpace reports whether a node has disk space for more messages.
func (s *Shard) hasSpace(n core.NodeID) bool {
	if n == s.cfg.Self.Node {
		return !s.cramped
	}
	p := s.peers[n]
	return p != nil && !p.cramped
}

// isConsumerState reports whether Options.ConsumerState includes a stream. def is nil for the metadata.
func (s *Shard) isConsumerState(def *core.Stream) bool {
	return def != nil && s.opt.ConsumerState != nil && s.opt.ConsumerState(def.Name)
}

// outOfSpace reports whether a stream cannot commit without full disks.
func (s *Shard) outOfSpace(c *copyOf) bool {
	return (s.cramped || s.condition.penalized) && c.def != nil &&
		c.def.OutOfSpace(func(n core.NodeID) (reachable, full bool) { return s.living(n), !s.hasSpace(n) })
}

// checkSpace returns an error if a leader must reject an entry for lack of disk space.
func (s *Shard) checkSpace(c *copyOf, hasMessages bool) *core.Error {
	if len(c.refused) == 0 && (!hasMessages || c.consumerState || !s.lacksRoom(c)) {
		return nil
	}
	e := &core.Error{Op: "append", Name: c.def.Name, Kind: core.Full, Detail: "the leader's disk is full"}
	if len(c.refused) == 0 && !s.cramped {
		e.Detail = "too few replicas have free disk space"
	}
	return e
}

// lacksRoom reports whether a leader rejects new messages. A tiered stream is stricter, because only later entries can
// release its space: it continues without a minority of full replicas only while uploads work.
func (s *Shard) lacksRoom(c *copyOf) bool {
	if !c.def.Keep.Tier.Upload {
		return s.outOfSpace(c)
	}
	members, full := len(c.def.Members), 0
	for _, m := range c.def.Members {
		if p := s.peers[m.Node]; p != nil && p.verdict.cramped {
			full++
		}
	}
	return s.cramped || full > 0 && (s.uploadsStalled || members-full < cmp.Or(c.def.Policy.MinInSync, members/2+1))
}

// reserveFor returns how much of the disk's reserve a write may use.
func (s *Shard) reserveFor(c *copyOf, w *core.Write) core.Reserve {
	needed := s.cramped && s.outOfSpace(c) && (!w.Fill || c.consumerState || s.indispensable(c))
	switch {
	case needed && c.consumerState:
		return core.ReserveThreeQuarters
	case needed, c.consumerState, c.def != nil && c.def.Keep.Tier.Upload && !w.Fill:
		return core.ReserveHalf
	}
	return core.ReserveNone
}

// releasedThrough returns the index of a tiered replica's refused checkpoint if all its records are in the bucket, and
// otherwise 0. The entries up to it may use more of the reserve, because a disk can delete its last segment only if
// that ends at a checkpoint.
func releasedThrough(c *copyOf, refused []writeRef) core.Index {
	i := slices.IndexFunc(refused, func(w writeRef) bool { return w.checkpoint != nil })
	if m := c.mem.Manifest(); i < 0 || !m.HasObjects() || m.Local < refused[i].checkpoint.Next {
		return 0
	}
	if es := refused[0].write.Entries; len(es) > 0 && c.lastCheckpoint != nil && es[0].Base <= c.lastCheckpoint.Next {
		return 0 // it already does
	}
	return refused[i].checkpoint.Index
}

// indispensable reports whether too few other replicas are reachable for the stream to commit without this one.
func (s *Shard) indispensable(c *copyOf) bool {
	reachable := 0
	for _, m := range c.def.Members {
		if s.living(m.Node) {
			reachable++
		}
	}
	return reachable <= c.def.CommitQuorum()
}

// mayRejoin reports whether a node has enough disk space for its replica to return to the in-sync set. A full one
// returns only if consumers depend on it.
func (s *Shard) mayRejoin(c *copyOf, n core.NodeID) bool {
	return s.hasSpace(n) || s.canFlush(n) && s.outOfSpace(c) && (c.consumerState || c.def.InSyncCount() < c.def.CommitQuorum())
}

// logFull logs a refused write, unless another one was logged recently.
func (s *Shard) logFull(c *copyOf, err error) {
	if s.now.Mono >= s.fullLogAt {
		s.fullLogAt = s.now.Mono + fullLogInterval
		s.note(8, "disk is full; retrying rejected writes", "stream", s.nameOf(c), "err", err)
	}
}

// removeData deletes what the disk has of a replica that was dropped.
func (s *Shard) removeData(c *copyOf) {
	w := core.Write{ID: s.id(), Stream: c.id, Road: c.road, Remove: true}
	s.writes[w.ID] = writeRef{c: c, write: w}
	s.out.Writes = append(s.out.Writes, w)
}

// retryRemoval repeats a deletion that found no space for its note, unless the stream has a new replica on this disk.
func (s *Shard) retryRemoval(c *copyOf) {
	s = s.control()
	s.timers.Add(s.now.Mono+fullAgain, func() {
		if s.copies[c.id] == nil {
			s.removeData(c)
		}
	})
}
