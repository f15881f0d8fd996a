// Package shard is the state machine of one node. It makes the node's decisions about replication, delivery and
// failover, and leaves all I/O to its caller: package node in a broker, and package sim in the simulator.
//
// The rules for each subject are in smaller state machines, such as packages replica, queue, catalog, lease and health.
// A [Shard] connects them to each other, to the other nodes and to the front ends. Start with shard.go, state.go and
// loop.go. Package core defines the terms, and docs/internals/REPLICATION.md explains the protocols.
//
// # Usage
//
// [New] creates a shard from what the disk contained at startup. The caller then passes events to [Shard.Step] in a
// loop. An [Event] is a request of a front end ([Ask]), a message from a peer, or the result of earlier I/O. Step fills
// a [Turn] with the resulting actions:
//
//	var turn shard.Turn
//	for {
//		events := wait(turn.WakeAt) // returns when there are events, or when the next timer is due
//		turn.Reset()
//		s.Step(now(), events, &turn)
//		perform(&turn)
//	}
//
// To perform a turn, the caller must:
//
//  1. Publish Turn.View before anything else, so that a client never sees older metadata than a response implied.
//  2. Encode Turn.Sends before the next step, which may change the data that they refer to.
//  3. Start Turn.Writes and Turn.Loads, and report each result as a [Flushed], [Loaded] or [Failed] event. The writes
//     of one stream must reach the disk in order.
//  4. Route Turn.Posts like any other event.
//  5. Pass Turn.Forwards, Turn.Answers, Turn.Lends and Turn.Questions to the front ends.
//
// The caller does not wait for the disk before it sends messages. An action that depends on a write appears only in
// the turn that follows the write's Flushed event.
//
// # Inside a step
//
// A step first handles its events and the timers that are due. Most handlers only change a replica (copyOf) or add
// records to a stream's outbox (target), and mark it. The function finish then repeats two actions until nothing is
// marked: it sends the outboxes to their leaders, and it calls work for each marked replica. The function work collects
// the replica's writes and messages, applies its committed entries, assigns messages to consumers, and answers the
// requests that were waiting. All events of a step thus share one batch for each stream.
//
// # Control shard and data shards
//
// New returns the control shard, which can do all of the node's work. To use more cores, [Config.Shards] divides the
// streams among data shards. The state has three parts (state.go):
//
//	                                                      control step      data step
//	nodeState  metadata, peers, lease, list of replicas   reads and writes  only reads
//	Shard      its replicas, outboxes, consumers, timers  uses all shards'  uses its own
//	stepState  the time, the turn, the marked replicas    shares one        uses its own
//
// A data step handles the routine work of its streams: appends, replication, deliveries, acknowledgments and reads. It
// passes anything else, such as a change of leadership, to the next control step (exclusively), and work for another
// data shard to that shard's next step (post).
//
// A [Router] assigns each event to a data shard, to [Control] or to [Barrier]. The events of one stream keep their
// order, but those of different streams can overtake each other. A barrier is ordered with all other events, and every
// event that the router does not list is one.
//
// # Locks
//
// This package has no locks. The caller must ensure that a shard runs one step at a time, and that no data shard steps
// while the control shard does. Data shards may step in parallel. The comment of package node lists the locks that
// ensure this, and their order.
//
// # Invariants
//
// Every change to this package must preserve these rules:
//
//   - The same events at the same times produce the same turns. The package uses no clock, I/O or goroutines, and its
//     random numbers come from Config.Seed. The order of a map must never affect a turn, so iterate over sorted keys or
//     over a list such as nodeState.list.
//   - Step does not call the callback of a request. It adds the call to the turn (answer).
//   - After calling any method of replica.Copy, call mark, even if the method failed. Otherwise, the replica's pending
//     messages are never sent. Every simulator run ends with a long idle period to detect a missing call.
//   - A data step does not change nodeState or the streams of another shard. Assertions in control and mark guard
//     this, and the simulator verifies it with SIM_SHARDS=audit.
//   - A timer or callback runs on the shard that registered it, and the result of a write, load or request returns to
//     the shard that generated its ID. Code that can run in a control step therefore first switches to the shard that
//     owns the state (of, control).
//   - Entries are applied in the order of their indexes, and only after they are committed. The exception is a queue
//     with one replica, which delivers to consumers on its own node before the flush. Everything that outlives the
//     process still waits for the flush, because offsets are reused after a crash (early.go).
//   - Committed data depends only on epochs and logs. Whatever a leader does without asking its followers, such as a
//     delivery or an acknowledgment before the commit, requires the node's lease if the stream can fail over (lease.go).
//   - A node resends its batches and metadata commands while their outcome is unknown. They carry the node's session
//     and a sequence number, so that they take effect at most once (enter.go, agree.go).
//   - An idle stream causes no periodic work. A heartbeat visits only the replicas that are awake (rest.go).
//
// docs/internals/INVARIANTS.md lists the guarantees that follow from these rules, and the tests for each.
//
// # Files
//
// Events and steps:
//
//	shard.go          the API: Event, Ask, Turn and Config
//	state.go          the state of a shard, a step and the node
//	loop.go           New and Step; dispatch of events and of messages from peers
//	ask.go            dispatch of the front ends' requests; trims; results of dead-lettering
//	request.go        requests to other nodes, and their responses
//	route.go          the shard that receives each event
//	parallel.go       handoffs between shards
//
// Replicas:
//
//	copies.go         a replica: opening it, writing and applying its entries
//	replicate.go      replication messages from other nodes
//	tell.go           sending the commit index to followers after the last entry
//	checkpoint.go     checkpoints, and the memory limits of log tails
//	rules.go          retention rules for the disk
//	reclaim.go        freeing the space of acknowledged messages
//	cleaned.go        removing aborted transactions from the state of compacted streams
//	rest.go           idle streams
//	witness.go        replicas that vote, but store no messages
//	tier.go           manifests of tiered streams, and the split of a log between disk and bucket
//	commit.go         storing the commit index at shutdown
//
// Appends on the client's node:
//
//	enter.go          batching, the outbox and retries
//	linger.go         delaying small batches of busy queues
//	size.go           the size limit of a batch
//
// Appends on the leader:
//
//	append.go         checking, appending and acknowledging a batch
//	sequence.go       sequence numbers of producers
//	limit.go          length limits of queues
//	throttle.go       delaying acknowledgments while uploads are slower than writes
//	rise.go           batches that wait for the election in an idle Raft group
//	tracking.go       named producers and stored offsets
//
// Reads and other requests to a leader:
//
//	read.go           reads by offset, including long polling
//	splitread.go      reads of streams in several shards
//	readredirect.go   sending reads to another node while the disk is stalled
//	find.go           lookups of offsets; retries of requests that only a leader answers
//	question.go       requests to the front end on the leader's node
//	commitwait.go     responses that wait for a commit
//	figures.go        statistics of the streams that this node leads
//	digest.go         state that the simulator checks
//
// Queues on the consumer's node:
//
//	hold.go           consumers, their credit and their acknowledgments
//	handed.go         deliveries that arrive from the leader
//
// Queues on the leader:
//
//	lend.go           attaching consumers and sending deliveries; takeover after a failover
//	detach.go         canceled and disconnected consumers, on both nodes
//	activation.go     single active consumers, on both nodes
//	records.go        loading the records for deliveries
//	recordindex.go    loading single records, for deliveries out of order
//	early.go          delivery before the flush
//	lost.go           skipping messages that the disk has lost
//	purge.go          purging a queue
//	counts.go         message counts
//	clock.go          differences between the nodes' clocks, for expiry
//
// Cluster metadata and membership:
//
//	agree.go          proposing commands, and waiting for the latest metadata (Ask.Sync)
//	datasync.go       waiting for the latest metadata without a control step (Ask.SyncFor)
//	propagation.go    confirming a change once it holds on every node; the freshness of this node's metadata
//	views.go          following the metadata: creating and removing replicas, and Turn.View
//	relay.go          receiving the metadata through another peer
//	register.go       registering this process with the cluster
//	operate.go        commands of operators
//	version.go        raising the cluster version
//	change.go         changing the replication mode of a stream
//	members.go        rebalancing, and draining nodes
//	release.go        removing a replica from its Raft group
//	autorepair.go     replacing the replicas of nodes that stay down
//
// Failure detection and leases:
//
//	life.go           peers, heartbeats, and declaring a node failed
//	suspension.go     keeping what a silent node's connections own
//	condition.go      the health of this node and its peers
//	stall.go          stalled connections
//	doubt.go          suspected nodes, as shown to clients
//	sight.go          since when a node has been reachable or unreachable
//	lease.go          granting and renewing leases
//	timeout.go        changing the failure timeout
//
// Leadership:
//
//	leadership.go     what a replica does when it gains or loses leadership
//	elect.go          elections in Raft groups
//	startup.go        limiting the concurrent elections after a start
//	yield.go          leadership transfer
//	demotion.go       transfers away from a degraded node
//	cutoff.go         transfers away from a leader that cannot reach its followers
//	stranded.go       a new leader for a stream whose leader has lost its disk
//	alone.go          forcing one replica of a Raft group to continue alone
//	tend.go           in-sync set changes; retries after a reconnect or a full disk; shutdown
//
// Catch-up and repair:
//
//	catchup.go        fetching the entries that a replica lacks
//	catchupsource.go  sending those entries
//	heal.go           repairing a corrupt replica
//	head.go           opening a replica whose checkpoint is lost
//
// Links to other clusters:
//
//	role.go           stream roles, fencing and takeover
//	copied.go         batches and queue state from the other cluster
//	progress.go       reports of the committed state
//	pause.go          pausing the streams at startup, in case the standby was promoted
package shard
