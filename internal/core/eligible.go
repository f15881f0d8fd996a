package core

// BelowMinInSync reports whether a leader-follower stream has too few in-sync replicas to commit anything.
func (s *Stream) BelowMinInSync() bool {
	return s.Policy.Commit == CommitInSync && s.InSyncCount() < min(s.Policy.MinInSync, s.Policy.Copies)
}

// IsEligible reports whether a disk is listed in Eligible.
func (s *Stream) IsEligible(d DiskID) bool { return containsDisk(s.Eligible, d) }

// ReceivedAll reports whether a replica of a leader-follower stream has received every committed entry. It may have
// lost some of them since, in an unclean shutdown.
func (s *Stream) ReceivedAll(m Member) bool {
	if s.Policy.Commit == CommitLeader {
		return m.Node == s.Home
	}
	return m.InSync || s.IsEligible(m.Disk) || containsDisk(s.LastKnownEligible, m.Disk)
}

// Awaited returns the nodes that a leader-follower stream without a leader waits for, because they may have
// acknowledged records that no running replica has. One that returns with a complete log ends the wait. Otherwise a
// stream that is ComparingLogs needs all of them.
func (s *Stream) Awaited(running func(Member) bool) []NodeID {
	if s.Leader != 0 || s.Policy.Raft() || s.ComparingLogs && s.Policy.Election == ElectAny {
		return nil
	}
	var nodes []NodeID
	for _, m := range s.Members {
		awaited := m.InSync || s.IsEligible(m.Disk)
		if s.ComparingLogs {
			awaited = s.ReceivedAll(m)
		} else if s.Policy.Election == ElectNone {
			awaited = m.Node == s.Home
		}
		if awaited && !running(m) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
