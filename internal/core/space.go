package core

// Reserve says how much of a disk's reserve the batches of a write may use. Entries other than batches, such as a
// queue's acknowledgments, may use all of it.
type Reserve uint8

// The values of Reserve.
const (
	ReserveNone Reserve = iota
	ReserveHalf
	ReserveThreeQuarters
)

// Floor returns how many bytes of a reserve must stay free.
func (r Reserve) Floor(reserveBytes int64) int64 { return reserveBytes >> r }

// CommitQuorum returns the least number of replicas, including a witness, with which the stream commits.
func (s *Stream) CommitQuorum() int {
	if !s.Policy.Raft() {
		return max(1, min(s.Policy.MinInSync, len(s.Members)))
	}
	voters := s.InSyncCount()
	if s.Witness.InSync {
		voters++
	}
	return voters/2 + 1
}

// OutOfSpace reports whether the stream has replicas on full disks, and cannot commit without them. Its leader then
// rejects new messages. state reports whether a node is reachable, and whether it is low on disk space.
func (s *Stream) OutOfSpace(state func(NodeID) (reachable, full bool)) bool {
	usable, anyFull := 0, false
	for _, m := range s.Members {
		reachable, full := state(m.Node)
		if reachable && full && m.Node == s.Leader && s.Policy.Election == ElectNone {
			return true
		}
		if anyFull = anyFull || reachable && full; reachable && !full && m.InSync {
			usable++
		}
	}
	if s.Witness.InSync && usable > 0 {
		if reachable, _ := state(s.Witness.Node); reachable {
			usable++
		}
	}
	return anyFull && usable < s.CommitQuorum()
}
