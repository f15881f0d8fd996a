package core

import "fmt"

// Commit says when an append holds, which is also what readers may see.
type Commit uint8

// The rules of Commit.
const (
	CommitLeader   Commit = iota // the leader has it
	CommitInSync                 // every in-sync copy has it
	CommitMajority               // a majority of the voters has flushed it (Raft)
)

// Election says who may lead next.
type Election uint8

// The rules of Election.
const (
	ElectNone     Election = iota // nobody: the stream waits for its node
	ElectInSync                   // an in-sync copy, the longest in sync first
	ElectAny                      // an in-sync copy, else any: may lose what was acknowledged
	ElectMajority                 // who wins a majority's votes (Raft)
)

// Flush says what a copy has done when it says that it has an entry.
type Flush uint8

// The rules of Flush.
const (
	FlushLazy Flush = iota // written: it is in the page cache
	FlushEach              // on disk
)

// Policy says how a stream is kept. Only the named points are accepted: use one
// of the constructors, or Mode.
type Policy struct {
	Copies    int // asked for, 1 to 7; min(Copies, living nodes) are made
	MinInSync int // with fewer copies in sync nothing commits; 0 under majority
	Commit    Commit
	Election  Election
	Flush     Flush

	// MinZones is the number of zones whose replicas must have a write before it is acknowledged
	// with AckCommit. It is 0 for no minimum, or from 2 to Copies. Set it with WithMinZones.
	MinZones int
}

// WithMinZones returns p with a minimum number of zones. A value below 2 means no minimum.
func (p Policy) WithMinZones(n int) Policy {
	if p.MinZones = n; n < 2 {
		p.MinZones = 0
	}
	return p
}

// Single is one copy that nobody replaces. On which node it lives (a classic
// queue's home) is Definition.At, not the policy's business.
func Single(f Flush) Policy { return Policy{1, 1, CommitLeader, ElectNone, f, 0} }

// Mirror is n copies of which every one in sync holds what was acknowledged.
func Mirror(n int, f Flush) Policy { return Policy{n, 1, CommitInSync, ElectInSync, f, 0} }

// Majority is n copies under Raft.
func Majority(n int) Policy { return Policy{n, 0, CommitMajority, ElectMajority, FlushEach, 0} }

// InSync is n copies, of which min must be in sync for anything to commit.
func InSync(n, min int, f Flush) Policy { return Policy{n, min, CommitInSync, ElectInSync, f, 0} }

// Primary is a copy that acknowledges alone and n-1 that follow; nobody replaces it.
func Primary(n int, f Flush) Policy { return Policy{n, 1, CommitLeader, ElectNone, f, 0} }

// Pair is n copies that acknowledge together and elect nobody.
func Pair(n, min int, f Flush) Policy { return Policy{n, min, CommitInSync, ElectNone, f, 0} }

// Raft says whether the stream is replicated by majority.
func (p Policy) Raft() bool { return p.Commit == CommitMajority }

// VotersToBegin returns how many replicas must vote from the start if a stream changes from p to next. With fewer, their
// majority would be smaller than both the minimum of p and the majority of next. It is 0 if any number will do.
func (p Policy) VotersToBegin(next Policy) int {
	if p.Commit != CommitInSync || !next.Raft() {
		return 0
	}
	quorum := min(p.MinInSync, p.Copies, next.Copies/2+1)
	return 2 * max(0, quorum-1)
}

// Mode names the point that p is: single, mirror, majority, insync, primary or
// pair, or "" where p is no accepted point.
func (p Policy) Mode() string {
	elects := p.Election == ElectInSync || p.Election == ElectAny
	switch {
	case p.Copies < 1 || p.Copies > 7 || p.MinInSync < 0 || p.MinInSync > 7 || p.minZonesProblem() != "":
		return ""
	case p.Commit == CommitMajority && p.Election == ElectMajority && p.Flush == FlushEach:
		return "majority"
	case p.Commit == CommitLeader && p.Election == ElectNone && p.Copies == 1 && p.MinInSync <= 1:
		return "single"
	case p.Commit == CommitLeader && p.Election == ElectNone && p.MinInSync <= 1:
		return "primary"
	case p.Commit == CommitInSync && p.Election == ElectNone:
		return "pair"
	case p.Commit == CommitInSync && elects && p.MinInSync <= 1:
		return "mirror"
	case p.Commit == CommitInSync && elects:
		return "insync"
	}
	return ""
}

// minZonesProblem returns why p cannot have its minimum number of zones, or "".
func (p Policy) minZonesProblem() string {
	switch {
	case p.MinZones == 0:
		return ""
	case p.MinZones < 2:
		return fmt.Sprintf("invalid minimum of %d zones", p.MinZones)
	case p.MinZones > p.Copies:
		return fmt.Sprintf("a minimum of %d zones requires at least %[1]d replicas, not %d", p.MinZones, p.Copies)
	case p.Commit == CommitLeader:
		return fmt.Sprintf("a minimum of %d zones requires synchronous replication, but in this mode the leader "+
			"acknowledges without waiting for replicas", p.MinZones)
	}
	return ""
}

// Check refuses a policy that is no accepted point.
func (p Policy) Check() error {
	if problem := p.minZonesProblem(); problem != "" {
		return &Error{Op: "validate replication policy", Kind: Invalid, Detail: problem}
	}
	if p.Mode() == "" {
		return &Error{Op: "validate replication policy", Kind: Invalid,
			Detail: fmt.Sprintf("%+v does not match any supported mode", p)}
	}
	return nil
}
