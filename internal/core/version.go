package core

// ClusterVersion is the newest version of the cluster that this program knows. The version says
// which formats and rules the nodes use together; every node of a cluster has to know it.
//
//	1  what the first release has
//	2  catalog commands and link messages with numbered fields, and what builds on them
//	3  questions between the front ends of different nodes, and what needs them: transactions, consumer
//	   groups with assignments by the server, share groups
//	4  lite topics: every node can lead the streams with their state. Transactions that begin without a record:
//	   every coordinator looks for them
//	5  the partitions of a new topic are spread over the nodes, whatever else those hold
//	6  placement by zones, followers that vary, and a minimum number of zones for a write
//	7  links between clusters: stream roles, copied appends and a read-only catalog
//	8  queues with strict priorities, tracked returns and retry delays; named producers and stored
//	   offsets in streams; new record formats of the front ends
//	9  the progress of forwarded messages in queues; larger entries; history marks for standby links
//	10 automatic repair; paced appends to followers that catch up
//	11 tiered storage
//	12 replicated sessions of the front ends
//	13 what a process's connections own outlives its short silence
//	14 partial replicas of tiered streams, and canceled moves
//	15 eligible leader replicas, recorded losses, and the cluster time
//	16 compact state of queued messages, the expiration of producers, and remnants of deleted queues
//	17 the cluster's default number of replicas, reservations of queued messages, and conditions on streams and prefixes
//	18 only the planner adds replicas; brokers that outlive their nodes, and offset resets that outlast older commits
//	19 three replicas by default, and default limits that keep what they set aside
const ClusterVersion = 19

// SafeDefaultsVersion is the cluster version from which a cluster replicates by default, and no default limit discards messages.
const SafeDefaultsVersion = 19

// StableStreamIDVersion is the cluster version from which a stream keeps its ID when its only replica is removed by force.
const StableStreamIDVersion = 18

// TopicNameLocksVersion is the cluster version from which the creations of topics with colliding names exclude each other.
const TopicNameLocksVersion = 18

// PlannedReplicasVersion is the cluster version from which only the planner adds replicas to existing streams.
const PlannedReplicasVersion = 18

// SecondReplicaVersion is the cluster version from which an outage cannot make a new Raft group begin with one replica.
const SecondReplicaVersion = 18

// OffsetResetsVersion is the cluster version from which all nodes ignore the commits that are older than an offset reset.
const OffsetResetsVersion = 18

// DefaultReplicasVersion is the cluster version from which the cluster can have a default number of replicas.
const DefaultReplicasVersion = 17

// ReservationsVersion is the cluster version from which a queue logs which messages it may deliver, instead of a ceiling,
// and from which the outcome Unsent exists.
const ReservationsVersion = 17

// OrphanedQueueVersion is the cluster version from which an auto-delete queue records that its leader has failed.
const OrphanedQueueVersion = 18

// FlushRequestVersion is the cluster version from which every leader obeys TrackRequest.Flush.
const FlushRequestVersion = 17

// IfUnusedVersion is the cluster version from which the leader of a queue checks Change.IfUnused.
const IfUnusedVersion = 17

// CompactStateVersion is the cluster version from which checkpoints use their compact encodings.
const CompactStateVersion = 16

// SafeMovesVersion is the cluster version from which the metadata records partial replicas, and moves can be canceled.
const SafeMovesVersion = 14

// SuspendVersion is the cluster version from which a silent process is suspended before it is ended.
const SuspendVersion = 13

// QueueTrackingVersion is the cluster version that the settings in QueueOptions require.
const QueueTrackingVersion = 8

// NeedsVersion is the error of an operation that the cluster's version does not allow yet.
func NeedsVersion(op string, version int) *Error {
	return Fail(op, Invalid, "requires cluster version %d; upgrade all nodes to a release that supports it, "+
		"then run `trine cluster raise`", version)
}
