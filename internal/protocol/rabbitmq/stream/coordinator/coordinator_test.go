package coordinator

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

// cluster is several nodes that share one in-memory broker, on the fake clock of package synctest.
type cluster struct {
	*fronttest.Broker
	t      *testing.T
	stream core.StreamID

	mu     sync.Mutex
	events []string
}

// node is one node's view of a cluster.
type node struct {
	front.Core
	*Coordinator
	id     core.NodeID
	cutOff atomic.Bool

	syncFails                    atomic.Bool
	puts, syncs, watches, checks atomic.Int32
	warnings                     atomic.Int32

	mu     sync.Mutex
	writes int
	held   []func() // requests that wait until the test releases them; nil: none have to wait
}

type (
	nodeCluster struct {
		front.Cluster
		n *node
	}
	nodeStreams struct {
		front.Streams
		n *node
	}
)

func (n *node) Self() core.Peer        { return core.Peer{Node: n.id, Incarnation: 1} }
func (n *node) Cluster() front.Cluster { return nodeCluster{n.Core.Cluster(), n} }
func (n *node) Streams() front.Streams { return nodeStreams{n.Core.Streams(), n} }

// Write counts a log entry.
func (n *node) Write(b []byte) (int, error) {
	n.warnings.Add(1)
	return len(b), nil
}

func (c nodeCluster) Nodes() []core.NodeInfo {
	c.n.checks.Add(1)
	return []core.NodeInfo{{Peer: c.n.Self(), Self: true, Alive: true, Doubted: c.n.cutOff.Load()}, {Doubted: true}}
}

func (c nodeCluster) Watch(prefix string, changed func([]core.Document)) {
	c.n.watches.Add(1)
	c.Cluster.Watch(prefix, changed)
}

func (c nodeCluster) Put(changes []core.Change, done func(core.Revision, error)) {
	c.n.puts.Add(1)
	c.Cluster.Put(changes, done)
}

func (c nodeCluster) SyncFor(id core.StreamID, done func(error)) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.n.syncs.Add(1)
	send := func() {
		c.Cluster.SyncFor(id, func(err error) {
			if c.n.syncFails.Load() {
				err = core.Fail("test", core.Unavailable, "")
			}
			done(err)
		})
	}
	if c.n.held != nil {
		c.n.held = append(c.n.held, send)
		return
	}
	send()
}

func (s nodeStreams) Track(r core.TrackRequest, done func(core.Tracking, error)) {
	s.n.mu.Lock()
	defer s.n.mu.Unlock()
	if !r.Update.Empty() {
		s.n.writes++
	}
	if s.n.held != nil {
		s.n.held = append(s.n.held, func() { s.Streams.Track(r, done) })
		return
	}
	s.Streams.Track(r, done)
}

// holdStreams delays the node's requests to streams, and its synchronizations, until release is called.
func (n *node) holdStreams() (release func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held = []func(){}
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, send := range n.held {
			send()
		}
		n.held = nil
	}
}

func run(t *testing.T, test func(c *cluster, a, b *node)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Broker: fronttest.New(), t: t}
		defer c.Close()
		c.define()
		var nodes [2]*node
		for i := range nodes {
			n := &node{Core: c.Broker, id: core.NodeID(i + 1)}
			n.Coordinator, nodes[i] = New(n, slog.New(slog.NewTextHandler(n, nil))), n
			defer n.Coordinator.Close()
		}
		test(c, nodes[0], nodes[1])
	})
}

func (c *cluster) define() {
	s, err := front.Await(c.t.Context(), func(done func(*core.Stream, error)) {
		c.Streams().Define(core.Definition{Name: "s", Policy: core.Single(core.FlushEach)}, done)
	})
	c.must(err)
	c.stream = s.ID
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// offset returns the result of a query as text.
func (c *cluster) offset(n *node, reference string) string {
	result := make(chan string)
	n.QueryOffset(c.stream, reference, func(offset uint64, found bool, err error) { result <- fmt.Sprint(offset, found, err) })
	return <-result
}

func (c *cluster) join(n *node, name string, partition int) *Member {
	m, err := n.Join(Group{Stream: c.stream, Name: "group/1", Partition: partition}, func(active bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.events = append(c.events, map[bool]string{true: "+", false: "-"}[active]+name)
	})
	c.must(err)
	return m
}

// expect checks which members were activated (+) and deactivated (-) since the last call.
func (c *cluster) expect(want string) {
	c.t.Helper()
	time.Sleep(time.Second)
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := strings.Join(c.events, " "); got != want {
		c.t.Fatalf("got the events %q, want %q", got, want)
	}
	c.events = nil
}

// documents returns the documents of all groups.
func (c *cluster) documents() (all []core.Document) {
	var once sync.Once
	c.Cluster().Watch(keyPrefix, func(ds []core.Document) { once.Do(func() { all = ds }) })
	c.Idle()
	once.Do(func() {})
	return all
}

// fence deletes a node's documents, as the cluster does when it declares the node failed.
func (c *cluster) fence(n *node) {
	var changes []core.Change
	for _, d := range c.documents() {
		if d.Owner.Node == n.id {
			changes = append(changes, core.Change{Key: d.Key})
		}
	}
	c.Cluster().Put(changes, func(core.Revision, error) {})
}

func TestQuerySeesTheLastStoredOffset(t *testing.T) {
	run(t, func(c *cluster, a, b *node) {
		if got := c.offset(a, "app"); got != "0 false <nil>" {
			t.Errorf("before the first store: got %s", got)
		}
		for offset := range uint64(10_000) {
			c.must(a.StoreOffset(c.stream, "app", 9_999-offset))
			c.must(a.StoreOffset(c.stream, "other", offset))
		}
		if got := c.offset(a, "app") + ", " + c.offset(b, "other"); got != "0 true <nil>, 9999 true <nil>" {
			t.Errorf("got %s", got)
		}
		if a.writes > 2 {
			t.Errorf("20,000 stores caused %d writes", a.writes)
		}
		c.must(a.StoreOffset(c.stream, "app", 7))
		time.Sleep(time.Second)
		synctest.Wait()
		if got := c.offset(b, "app"); got != "7 true <nil>" || len(a.writers) != 0 {
			t.Errorf("without a query on the same node: got %s, and %d writers remain", got, len(a.writers))
		}

		c.Streams().Remove("s", 0, func(error) {})
		c.define()
		if got := c.offset(a, "app"); got != "0 false <nil>" {
			t.Errorf("new stream with the same name: got %s", got)
		}
	})
}

func TestLimitsAreEnforced(t *testing.T) {
	run(t, func(c *cluster, a, _ *node) {
		for _, name := range []string{"", strings.Repeat("x", core.TrackedNameMax+1)} {
			_, err := a.Join(Group{Stream: c.stream, Name: name}, nil)
			if core.KindOf(err) != core.Invalid || core.KindOf(a.StoreOffset(c.stream, name, 1)) != core.Invalid {
				t.Errorf("a name of %d bytes was accepted", len(name))
			}
		}
		release := a.holdStreams()
		defer release()
		name := func(i int) string { return fmt.Sprintf("%0224d", i) }
		for i := range core.StoredOffsetsBytesMax/core.StoredOffsetBytes(name(0)) + 1 { // the first is in flight
			c.must(a.StoreOffset(c.stream, name(i), 1))
		}
		c.must(a.StoreOffset(c.stream, name(1), 2)) // a replacement needs no space
		if err := a.StoreOffset(c.stream, "another", 1); core.KindOf(err) != core.Full {
			t.Errorf("too many waiting offsets: got %v", err)
		}
		a.members = MembersMax
		if _, err := a.Join(Group{Stream: c.stream, Name: "g"}, nil); core.KindOf(err) != core.Full {
			t.Errorf("too many members: got %v", err)
		}
	})
}

func TestOldestMemberIsActive(t *testing.T) {
	run(t, func(c *cluster, a, b *node) {
		x := c.join(b, "x", 0)
		c.expect("+x")
		y := c.join(a, "y", 0)
		c.expect("")
		z := c.join(b, "z", 0)
		c.expect("")
		x.Leave()
		c.expect("+y")
		y.Leave()
		c.expect("+z")
		z.Leave()
		c.join(a, "brief", 0).Leave()
		time.Sleep(time.Second)
		synctest.Wait()
		if docs := c.documents(); len(docs)+len(a.groups)+len(b.groups) > 0 || a.checking || b.checking {
			t.Errorf("after all members left: documents %v, groups %v and %v, checks %v and %v", docs, a.groups, b.groups, a.checking, b.checking)
		}
	})
}

func TestNextMemberWaitsForDeactivationAndStoredOffsets(t *testing.T) {
	run(t, func(c *cluster, a, b *node) {
		x := c.join(a, "x", 1)
		c.expect("+x")
		y := c.join(b, "y", 1)
		c.expect("-x")
		release := a.holdStreams()
		c.must(a.StoreOffset(c.stream, "group/1", 42))
		x.Deactivated()
		c.expect("")
		release()
		c.expect("+y")

		c.join(a, "z", 0) // the oldest member's partition applies
		c.expect("")
		x.Leave()
		c.expect("-y")
		y.Leave() // instead of an answer
		c.expect("+z")
	})
}

func TestMemberIsActivatedAgainOnlyAfterItsAnswer(t *testing.T) {
	run(t, func(c *cluster, a, b *node) {
		x := c.join(a, "x", 1)
		c.expect("+x")
		y := c.join(b, "y", 1)
		c.expect("-x")
		y.Leave()
		c.expect("")
		x.Deactivated()
		c.expect("+x")
	})
}

func TestCutOffNodeStopsItsMemberAndRejoins(t *testing.T) {
	run(t, func(c *cluster, a, b *node) {
		x := c.join(a, "x", 0)
		c.expect("+x")
		y := c.join(b, "y", 0)

		a.cutOff.Store(true)
		c.expect("-x")
		x.Deactivated()
		c.expect("")
		a.cutOff.Store(false) // before it is declared failed, so it keeps its place
		c.expect("+x")

		a.cutOff.Store(true)
		c.expect("-x")
		x.Deactivated()
		c.fence(a)
		c.expect("+y")
		a.cutOff.Store(false)
		c.expect("")
		y.Leave()
		c.expect("+x")
	})
}

func TestMemberOfAPausedNodeDeliversOnlyAfterVerification(t *testing.T) {
	run(t, func(c *cluster, a, b *node) {
		x := c.join(a, "x", 0)
		c.expect("+x")
		y := c.join(b, "y", 0)
		if c.expect(""); !x.Verified() {
			t.Fatal("the member of a healthy node is not verified")
		}

		release := a.holdStreams()
		a.verification.until.Store(0) // as after a pause, during which no check has run
		if c.expect(""); x.Verified() {
			t.Fatal("the member is verified before its node has updated its metadata")
		}
		c.fence(a)
		time.Sleep(time.Second)
		c.mu.Lock()
		slices.Sort(c.events) // the nodes do not wait for each other
		c.mu.Unlock()
		c.expect("+y -x")
		release()
		x.Deactivated()
		c.expect("")
		y.Leave()
		if c.expect("+x"); !x.Verified() {
			t.Error("the restored member is not verified")
		}
	})
}

func TestFailedMetadataUpdatesAreRepeated(t *testing.T) {
	run(t, func(c *cluster, a, b *node) {
		x := c.join(a, "x", 0)
		c.expect("+x")
		c.Fail(func(string, string) error { return core.Fail("test", core.Unavailable, "") })
		c.join(b, "y", 0)
		x.Leave()
		c.expect("")
		c.Fail(nil)
		c.expect("+y")
	})
}
