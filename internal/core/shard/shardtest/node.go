package shardtest

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/clustertime"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/leases"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
	"trine/internal/core/shard/storage"
)

// Node is node 1 of a cluster in which all nodes are voters, registered and connected. It has a current lease.
type Node struct {
	env.Env
	T        testing.TB
	Data     *step.Loop // of a data shard that owns no replica
	Group    local.Group
	Disk     storage.Disk
	Writer   storage.Writer
	Metadata *Replica
	Commands []Command // proposed, and not committed yet

	OnLeaderChanged func(*core.Stream)
}

// Command is a proposed change of the metadata.
type Command struct {
	Data []byte
	Done func([]byte, error)

	NoTimeout bool
}

// Process returns the identity of a node. Node n has the disk 10n.
func Process(n core.NodeID) core.Peer {
	return core.Peer{Node: n, Disk: Disk(n), Incarnation: core.Incarnation(n)}
}

// Disk returns the disk of a node.
func Disk(n core.NodeID) core.DiskID { return core.DiskID(10 * n) }

// NewNode returns a node of a cluster with the given size. zones is empty, or has the zone of each node.
func NewNode(t testing.TB, size int, zones ...string) *Node {
	loops, voters := step.NewLoops(1, 1), make([]core.Member, size)
	for i := range voters {
		voters[i] = core.Member{Node: core.NodeID(i + 1), Disk: Disk(core.NodeID(i + 1)), InSync: true}
	}
	n := &Node{T: t, Data: loops[1], Metadata: &Replica{}, OnLeaderChanged: func(*core.Stream) {}}
	n.Env = env.Env{Self: Process(1), Heartbeat: 100 * core.Millisecond, Loop: loops[0], Proposer: n}
	n.Loop.Begin(core.Now{Mono: 100 * core.Second, Wall: 100_000}, &step.Turn{})
	n.Group = local.NewGroup(n.Loop, &n.Group)
	n.Meta = metadata.New(n.Loop, n.Self, new(n.Group.Open(core.CatalogStream, nil, false)), catalog.New(1, voters), "pause",
		func(def *core.Stream) { n.OnLeaderChanged(def) })
	n.Peers = peers.New(n.Loop, n.Meta)
	n.Peers.StartClock(clustertime.Config{}, n.Loop.Now)
	n.Lease, n.RPC = leases.New(n.Loop, n.Meta, n.Peers, n.Heartbeat), new(rpc.New(n.Loop, n.Meta, n.Peers))
	n.Disk.Config = storage.Config{TailBytes: 1 << 20, TailsBytes: 8 << 20, LargeState: storage.DefaultLargeState, Supported: core.ClusterVersion}
	n.Writer = storage.NewWriter(n.Env, &n.Disk)
	n.Metadata = n.open(n.Meta.Replica)
	n.Apply(catalog.Raise(core.Raise{To: core.ClusterVersion, New: true}))
	zones = append(zones, make([]string, size)...)
	for i, v := range voters {
		if n.Apply(catalog.RegisterRun(Process(v.Node), catalog.Registration{Rack: zones[i], Newest: core.ClusterVersion})); i > 0 {
			n.Peers.Connect(n.Peers.Add(v.Node), Process(v.Node))
			n.Peers.ReceiveHeartbeat(n.Peers.Get(v.Node), &core.Beat{Wall: n.Loop.Now.Wall, Health: core.Health{Reported: true}})
		}
	}
	n.Meta.PublishVersion(core.ClusterVersion)
	n.Meta.SetMember(true)
	n.Lease.Start()
	n.RenewLease()
	n.Take()
	return n
}

// RenewLease grants the node a lease for a day.
func (n *Node) RenewLease() {
	for _, p := range n.Peers.All {
		n.Lease.Renew(p, &core.BeatAnswer{Sent: n.Loop.Now.Mono, Duration: 24 * core.Hour})
	}
	n.Lease.SyncOnce(func(done func(error)) { done(nil) }, func() {})
}

// LoseLease ends the lease of a node with peers.
func (n *Node) LoseLease() {
	for _, p := range n.Peers.All {
		n.Lease.Disconnected(p.Node)
	}
}

// PromiseLongLease makes the node support its peers for longer than the minimum failure timeout.
func (n *Node) PromiseLongLease() {
	n.Apply(catalog.SetTimeout(10_000))
	_, revision := n.Meta.Catalog.FailureTimeout()
	n.Apply(catalog.AdvanceTimeout(revision))
	n.Metadata.Log.State.Persisted, n.Metadata.Log.State.Committed = n.Meta.Catalog.Applied(), n.Meta.Catalog.Applied()
	n.Lease.FollowTimeout()
	for _, p := range n.Peers.All {
		n.Lease.Grant(p, &core.Beat{})
	}
}

// Report sets the health of a node, and makes penalties count.
func (n *Node) Report(id core.NodeID, h core.Health) {
	h.Reported = true
	*n.Peers.Health(id), n.Peers.Penalized = h, true
}

// LowOnSpace makes a peer report that its disk is almost full.
func (n *Node) LowOnSpace(id core.NodeID) {
	p := n.Peers.Get(id)
	n.Peers.ReceiveHeartbeat(p, &core.Beat{Wall: n.Loop.Now.Wall, Cramped: true, Health: *p.Report()})
	n.Peers.CheckVerdict(p)
	n.Peers.Penalized = true
}

// Disconnect ends the connections to some peers.
func (n *Node) Disconnect(ids ...core.NodeID) {
	for _, id := range ids {
		n.Peers.Disconnect(n.Peers.Get(id))
	}
}

// Fail makes all voters agree that a peer's process has exited.
func (n *Node) Fail(id core.NodeID) {
	p := n.Peers.Get(id)
	n.Disconnect(id)
	n.Peers.Exit(p)
	for _, other := range n.Peers.All {
		p.Told(other.Node, &core.Suspect{Peer: p.ID, Evidence: true})
	}
	n.Peers.Detector.CheckFailure(p.Peer, n.Meta.Catalog.Voters())
}

// Advance lets time pass, and runs the timers when they are due.
func (n *Node) Advance(d core.Time) {
	for now, end := &n.Loop.Now, n.Loop.Now.Mono+d; ; {
		at, ok := n.Loop.Timers.Next()
		if ok = ok && at <= end; !ok {
			at = end
		}
		if now.Mono = max(now.Mono, at); !ok {
			now.Wall = core.Stamp(now.Mono / core.Millisecond)
			return
		}
		n.Loop.Timers.Run(now.Mono)
	}
}

// Take returns the actions since the last call.
func (n *Node) Take() (turn *step.Turn) {
	turn, n.Loop.Out = n.Loop.Out, &step.Turn{}
	return turn
}

// Answer makes the pending callbacks to front ends, and returns the other actions like Take.
func (n *Node) Answer() *step.Turn {
	turn := n.Take()
	for i := range turn.Answers {
		turn.Answers[i].Deliver()
	}
	for i := range turn.Lends {
		turn.Lends[i].Deliver()
	}
	return turn
}

// Logged returns the log messages since the last call of Take, and calls that.
func (n *Node) Logged() (messages []string) {
	for _, note := range n.Take().Log {
		messages = append(messages, note.Text)
	}
	return messages
}

// Marked reports whether any replica was marked since the last call.
func (n *Node) Marked() (marked bool) {
	n.Group.Process(func(*local.Replica) { marked = true })
	return marked
}

// Propose implements metadata.Proposer.
func (n *Node) Propose(command []byte, done func([]byte, error)) {
	n.Commands = append(n.Commands, Command{Data: command, Done: done})
}

// ProposeUntilApplied implements metadata.Proposer.
func (n *Node) ProposeUntilApplied(command []byte, done func([]byte, error)) {
	n.Commands = append(n.Commands, Command{Data: command, Done: done, NoTimeout: true})
}

// Apply applies a command to the metadata, publishes the changed streams, and returns its result.
func (n *Node) Apply(command []byte) []byte {
	var changes catalog.Changes
	result := n.Meta.Catalog.Apply(n.Meta.Catalog.Applied()+1, command)
	n.Meta.Catalog.Changes(&changes)
	for _, id := range changes.Streams {
		if id != core.CatalogStream {
			n.Meta.Publish(n.Meta.Catalog.Stream(id))
		}
	}
	return result
}

// Commit applies the proposed commands, or fails them if err is set. It returns their number.
func (n *Node) Commit(err error) int {
	commands := n.Commands
	n.Commands = nil
	for _, c := range commands {
		if err != nil {
			c.Done(nil, err)
		} else {
			c.Done(n.Apply(c.Data), nil)
		}
	}
	return len(commands)
}

// Define creates a stream on some nodes, the first of which leads it. A test may modify the result.
func (n *Node) Define(d core.Definition, at ...core.NodeID) *core.Stream {
	d.Name, d.At = cmp.Or(d.Name, fmt.Sprint("stream", n.Meta.StreamCount())), at
	if err := catalog.Outcome("define", n.Apply(catalog.Put(n.Self, []core.Change{{Define: &d}}))); err != nil {
		n.T.Fatal(err)
	}
	return n.Meta.Stream(n.Meta.Catalog.ByName(d.Name).ID)
}

// Sent returns the messages of one type in a turn.
func Sent[M core.Message](turn *step.Turn) (list []M) {
	for _, s := range turn.Sends {
		if m, ok := s.Msg.(M); ok {
			list = append(list, m)
		}
	}
	return list
}

// Request is a request that the node has sent.
type Request[B any] struct {
	Body *B
	To   core.NodeID
	id   uint64
	node *Node
}

// Requests removes the requests with one type of body from the node's actions, and returns them.
func Requests[B any](n *Node) (list []Request[B]) {
	n.Loop.Out.Sends = slices.DeleteFunc(n.Loop.Out.Sends, func(s step.Send) (found bool) {
		if r, ok := s.Msg.(*core.Request); ok {
			var body *B
			if body, found = any(r.Body).(*B); found {
				list = append(list, Request[B]{body, s.To, r.ID, n})
			}
		}
		return found
	})
	return list
}

// Only is like Requests, but fails the test unless there is exactly one.
func Only[B any](n *Node) Request[B] {
	n.T.Helper()
	list := Requests[B](n)
	if len(list) != 1 {
		n.T.Fatalf("sent %d requests of type %T, want 1", len(list), new(B))
	}
	return list[0]
}

// Reply answers a request.
func (r Request[B]) Reply(body core.Body) {
	r.node.RPC.Receive(r.To, &core.Response{ID: r.id, Body: body})
}

// Refuse answers a request with an error.
func (r Request[B]) Refuse(kind core.Kind) {
	r.node.RPC.Receive(r.To, &core.Response{ID: r.id, Err: &core.Error{Kind: kind}})
}

// Equal fails a test unless two values look the same when they are printed.
func Equal(t testing.TB, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// Compute completes the pending calls of step.Loop.Compute. No other load may be pending.
func (n *Node) Compute() {
	loads := n.Loop.Out.Loads
	n.Loop.Out.Loads = nil
	for _, l := range loads {
		l.Compute()
		n.Loop.Loaded(l.ID, nil, nil)
	}
}
