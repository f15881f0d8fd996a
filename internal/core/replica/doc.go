// Package replica replicates one stream. It decides which replica may append, and when an entry is committed.
//
// A [Copy] is one replica. Package shard passes events to it, and then calls Ready to learn what to write, what to
// send and what is committed. The [Tail] holds the recent entries in memory:
//
//	              Propose        Step, Tick, Assign        Persisted(write)
//	                 |                  |                        ^
//	                 v                  v                        |
//	tail:  [checkpoint] index+1 ........ committed ..... last  -> Ready.Writes
//	                                                           -> Ready.Sends
//	                                                           -> Ready.Committed
//
// Two protocols implement Copy, and the caller does not need to know which one it has:
//
//   - Leader-follower ([NewFollowing]). The cluster metadata assigns the leader, the epoch and the in-sync set. The
//     leader pushes entries, and commits one when the replicas that the policy requires have it. Logs are compared
//     by (index, epoch) and truncated where they diverge. A healthy stream sends nothing on a timer, because the
//     nodes' heartbeats detect failures.
//   - Raft ([NewRaft]), implemented by go.etcd.io/raft. Its only storage is the tail, so no step reads from disk.
//     Its messages are sent as core.Replicate.
//
// A Copy withholds messages that depend on a write, such as votes and append responses, until Persisted is called
// for that write. It is not safe for concurrent use, starts no goroutines, and takes the time as an argument. See
// also docs/internals/REPLICATION.md.
//
// A vote request must pass lease.Grantor.MayVote and the checks in raft.go before Raft decides on it.
package replica
