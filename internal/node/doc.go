// Package node performs the I/O for a node's state machine (package shard). It owns the clock, the disk, the
// connections to other nodes and the goroutines. Start reading at node.go, loop.go and turn.go.
//
// # Usage
//
// Package server calls [Start], which opens the data directory, joins or forms the cluster, and starts the event loops.
// It then passes the [Node] to the front ends as their broker API (seam.go), which package front documents. To shut
// down, it calls [Node.HandOver] to transfer the node's leaderships, and then [Node.Close]. A node that cannot
// continue, for example after a failed flush, stops by itself; see [Node.Done] and [Node.Err].
//
// # Event loops
//
// A loop owns one shard. It takes a batch of events from its inbox, calls Step, and performs the resulting turn. The
// results of that I/O arrive in an inbox as new events:
//
//	front ends ───┐                       ┌─> view (readable from any goroutine)
//	other nodes ──┼─> inbox ─> loop: Step ┼─> other nodes: one write per turn
//	disk writes ──┤     ▲                 ├─> disk writes: all that are queued, one flush
//	disk reads ───┘     │                 ├─> disk reads
//	                    └── completions ──┴─> responses, deliveries, dead letters, watchers
//
// If [Config.EventLoops] is above 1, that many data loops share the streams and run in parallel. The control loop then
// handles metadata and heartbeats, and excludes all data loops while it runs. Otherwise, the control loop does
// everything.
//
// Writes go to the disk on write paths, which the code calls roads. A road passes everything that was queued during one
// write to the next one. Each data loop has its own road for unsynced writes. All loops share the road for synced
// writes, so that one flush serves them all, and the road for catch-up.
// Large entries have their own writer, which all loops share too. An unsynced road passes the writes that would wait
// for the disk to a second writer (slowwrites.go).
//
// A loop is a lock rather than a fixed goroutine, and so is a write path. A goroutine that has queued an event can
// run the loop itself as a helper, which saves a context switch. Each loop and road also has a goroutine of its own.
// That goroutine takes over when a helper has done its share, or when several loops have work.
//
// # Connections between nodes
//
// A link between two nodes consists of several connections, called lanes: one for control messages, and one or more
// for bulk data. The node with the lower ID dials all of them. While the link is down, the other node only sends
// probes, which also ask the peer to dial. The link is up once each side has read the other's Hello and the dialer has
// sent "go" on all lanes. An accepted connection alone does not prove that the process is running.
//
// When any connection closes, the link is down, and both sides redial every 5 ms before backing off. A refused
// connection, or a response from a new process, proves that the old process has ended.
//
// A node that has no cluster yet contacts its configured peers before it creates a shard. It forms a new cluster only
// if all of them respond that they have none either.
//
// # Invariants
//
// Every change to this package must preserve these rules:
//
//   - A loop does not wait for the disk or for a peer. It only queues writes and encodes messages. Checksums and socket
//     writes are left to the lane's writer, or to a helper that has released the loop. The exception is forget, which
//     writes to the disk and then stops the node.
//   - Queuing an event never waits for room, so a callback can call the broker API. A bulk lane is limited by its
//     window instead, and a front end by its memory budget.
//   - A loop starts all actions of a turn, and runs its callbacks, before it releases its lock. This keeps the messages,
//     writes and callbacks of each stream in order, even when the control loop and a data loop take turns on it. The
//     callbacks of different streams can run concurrently.
//   - A turn's view is published before its callbacks run. Once a client has a response, all other clients of the node
//     can see the request's effects on the metadata.
//   - No work for a stream overtakes a barrier. While one is queued, all later events go to the control loop's inbox
//     (dispatch.go).
//   - Heartbeats and the metadata do not wait behind a backlog of other events (overload.go).
//   - No event is left in an inbox. A helper that finds a loop or road locked may leave, because the holder checks for
//     new work after it has released the lock.
//   - The writes of a stream reach the disk in order, even when the stream changes its road (writeorder.go).
//   - The messages of a link enter the inboxes only between its LinkUp and LinkDown events (peer.deliver).
//   - A stalled disk does not block a connection. The reader of a control lane never uses the disk, and any other
//     reader that is stuck in a disk call is replaced (takeover.go).
//   - The data directory is marked with a cluster version before any data of that version is written (raiseMark).
//   - Close waits for the goroutines of the loops, the roads and the links. Requests that are still pending get no
//     callback.
//
// # Lock order
//
// A goroutine may wait for a lock only if all locks that it holds are on earlier lines of this table:
//
//	 1  loop.mu                 the right to run one loop
//	 2  loops.gate              read-locked by the data loops, and write-locked by the control loop
//	 3  socket.Wire             a client connection; callbacks take it on the loop
//	 4  locks of front ends     state that connections share; each package orders its own
//	 5  road.Mutex              the right to write on one road
//	    Node.running            recording a new run on the disk
//	    Node.forgetting         replacing the disk's ID
//	 6  journal: shapeLocks     the open segment of a stream; see shape.go for holding several
//	 7  journal: Journal.ownMu  the buffer for the journal's own notes
//	 8  journal: wal.flushMu    flushing the write-ahead log
//	 9  journal: wal.mu         writing the write-ahead log
//	    journal: Journal.cards  writing the files "disk" and "run"
//	    journal: handle.mu      opening and indexing one file
//	10  roomy.mu                measuring the free disk space
//	11  peers.mu                the set of peers
//	    link.once               closing a link
//	    lane.writeMu            writing to a lane's socket
//	12  peer.mu                 a peer's address and current link
//	13  inbox.mu                of the control loop
//	14  inbox.mu                of a data loop
//	15  all others              afterwards.mu, diskWaiters.mu, handlers.mu, lane.mu, loads.mu, Node.mu, repeats.mu,
//	                            resolver.mu, road.mu, view.mu, diskmon's Monitor.mu, Journal.mu and wal.countMu
//
// These rules complete the table:
//
//   - The locks on lines 5 to 10 are held during disk I/O, and lane.writeMu during network I/O. A loop must not wait
//     for them, except in forget. The locks on lines 12 to 15 are never held during such I/O.
//   - The calls of the broker API take only the locks on lines 13 to 15, so a front end may make them while it holds
//     its own locks. [Work.End] runs loops and callbacks, so its caller must hold no lock.
//   - A goroutine holds at most one loop. The control loop does not take the loop.mu of the data loops; the gate alone
//     gives it access to their state.
//   - For a data loop, tryAcquire takes the gate before loop.mu. This cannot deadlock, because it waits for neither.
//
// # Files
//
// Startup and the broker API:
//
//	node.go        Config, Start and Close
//	open.go        opening the journal; the background cleaner
//	join.go        joining or forming a cluster
//	voters.go      the file with the initial metadata voters
//	witness.go     the file that marks the data directory of a witness
//	forgot.go      detecting a data directory that was restored from an older copy
//	recover.go     recovery from the loss of a majority
//	meet.go        agreement between several survivors of such a loss
//	seam.go        the broker API
//	routes.go      the front ends' handlers for dead letters and for requests to a leader
//	view.go        the metadata snapshot that any goroutine can read, and its watchers
//	localrules.go  flush and compaction settings that apply only to this node
//
// Event loops:
//
//	loop.go        one loop and its timer
//	loops.go       the set of loops, and their locks
//	turn.go        performing the actions of a turn
//	inbox.go       the queue of events for a loop
//	dispatch.go    selecting the inbox for an event; barriers
//	overload.go    processing more events than fit into one step
//	help.go        running loops and roads on the caller's goroutine
//	pressure.go    when helpers leave the work to the loops' goroutines
//	appends.go     the window for the copies of a fanout (package fanout)
//	backpressure.go limits for the entries that wait for a peer or the disk
//	memory.go      memory accounting; congestion behind a stalled disk
//
// Disk:
//
//	disk.go        roads, and the goroutines that read
//	writeorder.go  the order of each stream's writes
//	space.go       the interval between flushes
//	inlineflush.go when a connection's reader flushes
//	takeover.go    replacing a connection's reader that is stuck on the disk
//	monitor.go     disk measurements and probes; the version mark
//	room.go        a cache of the free disk space
//
// Other nodes:
//
//	peers.go       the state of each peer; redialing
//	connect.go     establishing a link
//	handshake.go   dialing, accepting, and checking a Hello
//	secure.go      TLS
//	resolver.go    DNS lookups
//	relocation.go  finding a peer whose host name still resolves to its old address
//	refusal.go     what a node does when its peers reject it
//	link.go        an established link and its lanes
//	outbox.go      encoding the messages of a turn
//	lanewriter.go  writing to a lane
//	lanereader.go  reading from a lane
//	oversize.go    messages that are too large for a peer
//	stall.go       closing and probing a stalled link
//	pathcheck.go   testing whether a network path drops large packets
//	timeout.go     connection timeouts, with socket_linux.go and socket_other.go
//	queries.go     HTTP connections between the nodes' front ends, which bypass the loops
//	repeats.go     a rate limit for repeated log entries
//
// Package diskmon measures the disk, package rawsys makes system calls cheaper, and package secret derives TLS
// credentials from the cluster secret.
package node
