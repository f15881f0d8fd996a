package election

import "slices"

// Voter is a voting member of a Raft group, as this node sees it.
type Voter struct {
	Self    bool
	Unable  bool // it can neither campaign nor vote: it is unreachable, or its disk has stalled
	Witness bool // it votes, but never leads
	Penalty int  // voters with a higher penalty campaign later
}

// Rank returns how many voters campaign before this node: those with a lower penalty, and those with the
// same penalty that precede it in the list. It returns false if this node should not campaign, because
// it cannot lead or because no majority is able to vote.
func Rank(voters []Voter) (rank int, ok bool) {
	self := slices.IndexFunc(voters, func(v Voter) bool { return v.Self && !v.Unable && !v.Witness })
	if self < 0 || ableVoters(voters) <= len(voters)/2 {
		return 0, false
	}
	own := voters[self].Penalty
	for i, v := range voters {
		if !v.Unable && !v.Witness && (v.Penalty < own || v.Penalty == own && i < self) {
			rank++
		}
	}
	return rank, true
}

func ableVoters(voters []Voter) (n int) {
	for _, v := range voters {
		if !v.Unable {
			n++
		}
	}
	return n
}
