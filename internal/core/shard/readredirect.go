package shard

import (
	"slices"

	"trine/internal/core"
)

// A demoted node sends its readers to the leader, including those that already wait for its disk.

// readsElsewhere reports whether a read that any replica may answer should go to another node,
// because the replica on this node falls behind and a better one is within reach.
func (s *Shard) readsElsewhere(r *core.Read) bool {
	own := &s.condition.own
	if own.penalty == 0 || !r.Copy || len(r.Parts) != 1 {
		return false
	}
	c, v := s.copies[r.Parts[0].Stream], s.views[r.Parts[0].Stream]
	if c == nil || c.leads || v == nil || !own.demoted && !slices.Contains(own.unreachable, v.Leader) {
		return false
	}
	return slices.ContainsFunc(v.Members, func(m core.Member) bool {
		return m.InSync && m.Node != s.cfg.Self.Node && s.living(m.Node) && !s.detector.Of(m.Node).Demoted
	})
}

// releaseReaders ends the wait of readers that should read elsewhere, so that they ask again.
func (s *Shard) releaseReaders() {
	for _, c := range s.list {
		for _, r := range slices.Clone(c.waiters) {
			if !r.over && r.waits && !r.split && s.readsElsewhere(&r.ask) {
				s.of(c.id).tryRead(r)
			}
		}
	}
}

// clientLoad is a read from disk for a client's request.
type clientLoad struct {
	id     uint64
	stream core.StreamID
}

// loadForClient is load for a request that another node can answer too. It fails with NotLeader if
// the disk stalls and another node leads the stream.
func (s *Shard) loadForClient(c *copyOf, l core.Load, done func([]core.Entry, error)) {
	s.load(l, done)
	s.clientLoads = append(s.clientLoads, clientLoad{s.out.Loads[len(s.out.Loads)-1].ID, c.id})
}

// redirectLoads fails the clients' reads from a stalled disk that another leader can answer, and
// forgets those that have finished.
func (s *Shard) redirectLoads() {
	s.clientLoads = slices.DeleteFunc(s.clientLoads, func(l clientLoad) bool { return s.loads[l.id] == nil })
	if s.ownHealth().Disk != core.DiskStalled {
		return
	}
	for _, l := range s.clientLoads {
		if err := s.notLeader("read", l.stream); err.Leader != 0 {
			s.failed(l.id, err)
		}
	}
}
