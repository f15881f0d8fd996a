// Package shard is the state machine of one node. It makes the node's decisions about replication, delivery and
// failover, and leaves all I/O to its caller: package node in a broker, and package sim in the simulator.
//
// Each subject has a component in a subpackage, which owns its state and has its own tests. A [Shard] creates the
// components, passes events to them, and determines the order in which they run. Start with state.go, loop.go and
// copies.go. Package core defines the terms, and docs/internals/REPLICATION.md explains the protocols.
//
// # Terms
//
//	lease                   a period in which the voters will not replace the leaders on a node
//	fence                   to record that a process is no longer a member, so that its leaders are replaced
//	penalty                 a node's verdict on its own health; 0 is healthy, and higher is worse
//	leader-follower stream  a stream that is not replicated with Raft, and whose leader the metadata chooses
//	tail                    the newest entries of a log, which are kept in memory
//	quiesced                a Raft group that has stopped its heartbeats because it is idle
//	tiered stream           a stream that uploads its records to a bucket; its manifest lists the objects
//	role                    whether this cluster writes a stream, or copies it from another cluster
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
// # Components
//
// All components build on these packages. Package env bundles them, except for local.
//
//	step        events and turns; the Loop, which has the time, the timers, the budget and the disk
//	local       a replica's log, applied state and leadership
//	metadata    this node's view of the cluster metadata
//	peers       the other nodes: connections, heartbeats, and declaring a node failed
//	leases      the node's lease, which lets a leader act alone
//	rpc         requests to other nodes
//
// Each shard has its own components for the path of a message:
//
//	client's node         leader                                    consumer's node
//	   outbox ──────▶ appender ──▶ local ──▶ delivery ──────────────▶ consumer
//	                                 │          │
//	                              storage    records
//
//	outbox      batches the records of clients, and resends them
//	appender    checks, appends and acknowledges batches; throttles the producers of tiered streams
//	storage     writes entries and checkpoints; handles a full disk
//	delivery    runs a queue on its leader
//	records     finds the bytes of the messages to deliver
//	consumer    tracks credit and unacknowledged messages
//	reader      answers reads by offset
//	readmem     bounds the memory of reads and deliveries
//	retention   trims logs, and maintains the manifests of tiered streams
//	question    carries requests to the front end on a leader's node
//	quiesce     decides which replicas need a tick
//
// The other components exist once for the node:
//
//	proposer    submits metadata commands; brings the metadata up to date
//	commands    turns the requests of front ends and operators into commands
//	membership  records started and failed processes in the metadata; raises the cluster version
//	placement   rebalances, drains and replaces replicas
//	elections   starts the elections of Raft groups
//	transfer    moves leaderships to better replicas
//	insync      changes in-sync sets
//	modechange  changes the replication mode of a stream
//	rebuild     fetches logs from peers: catch-up, repair and backfill
//	progress    reports changed streams to a link between clusters
//	losses      reports losses of acknowledged messages
//
// A component that keeps state for each replica declares a type Replica, which embeds the local.Replica. The type copyOf
// has one field for each of these. A component never imports this package. If it needs another component that it cannot
// import, it declares a small interface or takes a function, and state.go connects the two. It may read the exported
// fields of another component, but changes them only through that component's methods. Package lint checks this.
//
// To test a component, create it with a node from package shardtest. The tests in this package cover only the
// interaction of several components.
//
// # Inside a step
//
// A step first handles its events and the timers that are due. Most handlers only change a replica or add records to a
// stream's outbox, and mark it. The function finish then repeats two actions until nothing is marked: it sends the
// outboxes to their leaders, and it calls work for each marked replica. The function work collects the replica's writes
// and messages, applies its committed entries, assigns messages to consumers, and answers the requests that were
// waiting. All events of a step thus share one batch for each stream.
//
// Work that grows with the number of streams or messages is charged to the step's budget, and continues in later steps
// (step/budget.go). This applies to a request with appends to thousands of streams, the ticks of a heartbeat, figures,
// surveys, metadata commands, the encoding of the metadata, and a queue's decisions about many messages, such as their expiry.
// An event that concerns all replicas, such as a peer's failure, reaches them in slices (table.go). A command that
// changes all streams, such as a fence, is applied and published in slices too (metadata.go).
//
// # Control shard and data shards
//
// New returns the control shard, which can do all of the node's work. To use more cores, [Config.Shards] divides the
// streams among data shards. The state has three parts (state.go):
//
//	                                                      control step      data step
//	nodeState  metadata, peers, lease, list of replicas   reads and writes  only reads
//	Shard      its replicas, outboxes and consumers       uses all shards'  uses its own
//	step.Loop  the time and the turn                      shares one turn   uses its own
//
// A data step handles the routine work of its streams: appends, replication, deliveries, acknowledgments and reads. It
// passes anything else, such as a change of leadership, to the next control step (Loop.Exclusively), and work for
// another data shard to that shard's next step (Loop.Post).
//
// A [Router] assigns each event to a data shard, to [Control] or to [Barrier]. The events of one stream keep their
// order, but those of different streams can overtake each other. A barrier is ordered with all other events, and every
// event that the router does not list is one. A caller with too many events for one step divides them with a
// [Backlog], in which heartbeats and the metadata overtake even barriers.
//
// # Locks
//
// This package has no locks. The caller must ensure that a shard runs one step at a time, and that no data shard steps
// while the control shard does. Data shards may step in parallel. The comment of package node lists the locks that
// ensure this, and their order.
//
// # Invariants
//
// Every change to this package and its components must preserve these rules:
//
//   - The same events at the same times produce the same turns. The package uses no clock, I/O or goroutines, and its
//     random numbers come from Config.Seed. The order of a map must never affect a turn, so iterate over sorted keys or
//     over a list such as nodeState.list.
//   - Step does not call the callback of a request. It adds the call to the turn (Loop.Answer).
//   - After calling any method of replica.Copy, call Mark, even if the method failed. Otherwise, the replica's pending
//     messages are never sent. Every simulator run ends with a long idle period to detect a missing call.
//   - A data step does not change nodeState or the streams of another shard. Loop.AssertExclusive and Mark guard
//     this, and the simulator verifies it with SIM_SHARDS=audit.
//   - A timer or callback runs on the shard that registered it, and the result of a write, load or request returns to
//     the shard that generated its ID. Code that can run in a control step therefore first switches to the shard that
//     owns the state (of).
//   - Entries are applied in the order of their indexes, and only after they are committed. The exception is a queue
//     with one replica, which delivers to consumers on its own node before the flush. Everything that outlives the
//     process still waits for the flush, because offsets are reused after a crash (package delivery).
//   - Committed data depends only on epochs and logs. Whatever a leader does without asking its followers, such as a
//     delivery or an acknowledgment before the commit, requires the node's lease if the stream can fail over.
//   - A node resends its batches and metadata commands while their outcome is unknown. They carry the node's session
//     and a sequence number, so that they take effect at most once (packages outbox and proposer).
//   - A request does not overtake the appends that wait in an outbox's backlog, if it can depend on them
//     (startEarlierAppends).
//   - A replica receives the pending notices before any other input, so look it up with nodeState.get.
//   - An idle stream causes no periodic work. A heartbeat visits only the replicas that are awake (package quiesce).
//
// [Shard.Check] verifies the invariants of outbox, appender, delivery and storage. The simulator calls it after a sample
// of the control steps, and after each one with SIM_SHARDS=audit.
//
// docs/internals/INVARIANTS.md lists the guarantees that follow from these rules, and the tests for each.
package shard
