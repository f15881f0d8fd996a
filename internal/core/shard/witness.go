package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

// A witness (Config.Witness) votes and keeps no messages (core/replica/witness.go). It has a copy of
// the catalog as every node, and of each stream in which it votes the log's indexes and epochs: over
// those there is no machine, and nothing of them is ever read.

// witnessTail is what a tail may have on a witness: all of it is indexes and epochs, and nobody
// asks for them again once they are committed.
const witnessTail = 256 << 10

// bare says whether a copy is a witness's, which has nothing but indexes and epochs.
func (s *Shard) bare(c *copyOf) bool { return s.cfg.Witness && c.def != nil }

// attests says whether this witness votes in a stream.
func (s *Shard) attests(st *core.Stream) bool {
	return st != nil && st.Witness.Disk != 0 && st.Witness.Disk == s.cfg.Self.Disk
}

// votersOf gives who votes for c's leader: its members, and the witness.
func (s *Shard) votersOf(c *copyOf) []core.Member {
	members := s.membersOf(c)
	if c.def != nil && c.def.Witness.Disk != 0 {
		return append(slices.Clone(members), c.def.Witness)
	}
	return members
}

// failedDisk says whether a disk's node is declared failed, or has another disk by now.
func (s *Shard) failedDisk(d core.DiskID) bool {
	n := s.nodeOf(d)
	if n == s.cfg.Self.Node {
		return false
	}
	p := s.peers[n]
	return n == 0 || p != nil && p.Failed()
}

// needWitnesses has leaders look anew whether they need a witness's vote.
func (s *Shard) needWitnesses() {
	if len(s.machine.Witnesses()) == 0 {
		return
	}
	for _, c := range s.list {
		if c.raft && c.leads {
			s.mark(c)
		}
	}
}

// witnessed gives what a witness has of a stream's checkpoint: where it stands, and who votes.
func (c *copyOf) witnessed(cp *core.Checkpoint) {
	c.mem, c.done, c.doneEpoch, c.next = stream.NewMemory(), cp.Index, cp.Epoch, cp.Next
	c.checkpoint, c.lastCheckpoint, c.bytesSince = cp.Index, cp, 0
}

// witnessAnew has a witness begin anew where its stream took another kind: its log is of the old one.
func (s *Shard) witnessAnew(c *copyOf, st *core.Stream) *copyOf {
	if c == nil || !s.cfg.Witness || st.Gen <= c.gen {
		return c
	}
	s.dropCopy(c)
	return s.newCopy(st)
}

// assignment gives the catalog's word of a group.
func (s *Shard) assignment(d *core.Stream) replica.Assignment {
	a := replica.Assignment{Gen: d.Gen, Epoch: d.Epoch, Members: d.Members, Policy: d.Policy}
	if d.Policy.Raft() {
		a.Witnesses = s.machine.Witnesses()
	}
	if d.Takeover != nil {
		a.EpochMin = d.Takeover.EpochMin
	}
	if d.Policy.MinZones > 0 {
		a.Zone = func(n core.NodeID) string { return s.machine.Zone(n) } // a checkpoint replaces s.machine
	}
	if d.Witness.Disk != 0 {
		a.Members = append(slices.Clone(d.Members), d.Witness)
	}
	return a
}
