// Package catalog implements the cluster metadata as a deterministic state machine. The metadata lists the nodes and
// their disks, the streams with their replicas and leaders, and the key-value documents of the front ends. Package
// shard applies the same commands in the same order on every node, so all nodes have an identical [Catalog].
//
// Start with command.go, which encodes the commands, and [Catalog.Apply]. Catalog has the state, its indexes and the
// queries. The types membership, updates, elections, moves and placement each apply the commands of one subject.
// replay.go has the rules of earlier cluster versions.
//
// # Encoding
//
// A command is {version 1, kind, fields}, encoded as varints and length-prefixed bytes. Apply decodes the whole
// command before it changes anything, and returns a [Result]: {version 1, core.Kind, name, detail, revision,
// streams}. A checkpoint has this layout:
//
//	version  cluster  applied  unfinished
//	n  {node disk run alive leaving rack addresses revision}   sorted by node
//	n  {disk node}                                             every disk that ever registered
//	n  {stream: definition, members, epochs, pending state}    sorted by ID
//	n  {document}                                              sorted by key
//	numbered fields (later.go)
//
// # Leaders of leader-follower streams
//
// Only the catalog elects these leaders, and only as a consequence of other commands:
//
//	state      event                                                     next state
//	(none)     the stream is defined                                     led
//	led        Fence of the leader, and an in-sync replica is live       led
//	led        HandOver, Yield or Move to another in-sync replica        led
//	led        Fence of the leader, and no in-sync replica is live       offline
//	offline    Register of an eligible replica                           led
//	any        Register, when the in-sync replicas may have lost data    doubtful
//	doubtful   all replicas have sent a Report (the longest log leads)   led
//	doubtful   Decide (the operator chooses the leader)                  led
//
// Every transition to "led" increases the epoch. The stream's policy determines which replica is eligible. With
// core.ElectNone it is the previous leader, and with core.ElectInSync the first in-sync replica in member order.
// With core.ElectAny, the first live replica leads if no in-sync replica can. Complete replicas precede partial ones.
//
// A replica leaves the in-sync set when its node is fenced or gets a new disk, when it may have lost acknowledged
// data, or when its leader removes it. The last in-sync replica never leaves, nor does the replica that a stream
// without elections waits for. If the set is then below its minimum, the replica remains eligible to lead (eligible.go).
//
// A replica is doubtful if its disk reports it as corrupt, or if it may have lost unflushed writes in an unclean
// shutdown. If other replicas are in sync, the doubtful one leaves the set. Otherwise the running replicas report the
// ends of their logs (Asked). Unless one of them is known to be complete, the stream also waits for every replica that
// received all committed entries. The longest log then leads (comparison.go).
// Followers discard committed entries only after an election that recorded a loss (protection.go).
//
// A Suspend has the same effect on leaders and in-sync sets as a Fence. It differs in what the process keeps
// (suspension.go).
//
// # Raft streams
//
// For a Raft stream, including the catalog itself, the member list is only the desired configuration. The Raft
// leader applies it to its group, and reports the actual voters with an InSync command. The catalog does not record
// the leader of such a stream; the first member is the preferred leader.
//
// # Placement
//
// A new stream gets its nodes from growth.go, which spreads its replicas over zones, and the partitions of a topic over the
// nodes. Streams named NAME/NUMBER count as one topic. Package planner decides all later moves, from a [View].
//
// The second member of a stream is the preferred successor of its leader. Streams get different successors, so that a
// failed node's load is spread over the cluster.
//
// With two sites and a witness, a Raft group with 3 or 5 replicas gets an extra one, so that neither site has a majority
// by itself (core.Layout).
//
// Apply does not check whether a membership change is safe. The proposing node must therefore reject any change that
// would leave a stream without a live replica (preview.go).
//
// # Terms
//
//	HandOver, Yield  the commands that transfer leaderships
//	hurt             corrupt
package catalog
