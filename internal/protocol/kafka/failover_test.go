package kafka

import (
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/failover"
	"trine/internal/protocol/kafka/topics"
)

// failoverTest is a client of node 1, which leads topic "local". Node 2 leads topic "remote". The front end's timers
// run only in runTimers, and its clock moves only when a test changes now.
type failoverTest struct {
	*peer
	local [16]byte

	mu     sync.Mutex
	now    core.Time
	timers []func()
}

func newFailoverTest(t *testing.T, library string) *failoverTest {
	ft := &failoverTest{}
	now := func() core.Now {
		ft.mu.Lock()
		defer ft.mu.Unlock()
		return core.Now{Mono: ft.now}
	}
	later := func(_ core.Time, do func()) {
		ft.mu.Lock()
		defer ft.mu.Unlock()
		ft.timers = append(ft.timers, do)
	}
	ft.peer = newPeer(t, Config{Now: now, Later: later})
	ft.local = ft.make("local", 1, map[string]string{"trine.mode": "majority"})
	ft.make("remote", 1, map[string]string{"trine.mode": "majority"})
	ft.setNodes(nodeHealthy)
	ft.resetLeader()
	ask[*kmsg.ApiVersionsResponse](ft.peer, &kmsg.ApiVersionsRequest{ClientSoftwareName: library, ClientSoftwareVersion: "1"}, 3)
	ft.mu.Lock()
	defer ft.mu.Unlock()
	ft.timers = nil
	ft.now = ft.b.Now().Mono + 3600*core.Second // so that a stalled test stays within failover.Window
	return ft
}

// resetLeader makes node 2 the leader of topic "remote", without counting that as a change of leader.
func (ft *failoverTest) resetLeader() {
	ft.f.topics.ApplyStream(ft.f.topics.Get("remote").Stream(0), true)
	s := *ft.b.Streams().Lookup(topics.StreamName("remote", 0))
	s.Leader = 2
	ft.f.topics.ApplyStream(&s, false)
}

func (ft *failoverTest) moveLeader(to core.NodeID) {
	s := *ft.f.topics.Get("remote").Stream(0)
	s.Leader = to
	ft.f.topics.ApplyStream(&s, false)
}

func (ft *failoverTest) setNodes(change func([]core.NodeInfo)) {
	nodes := make([]core.NodeInfo, 3)
	for i := range nodes {
		nodes[i] = core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 1)}, Alive: true, Voter: true, Self: i == 0,
			Addresses: map[string]string{Name: ":9092"}}
	}
	change(nodes)
	ft.b.SetNodes(nodes)
}

func (ft *failoverTest) runTimers() {
	ft.mu.Lock()
	timers := ft.timers
	ft.timers = nil
	ft.mu.Unlock()
	for _, do := range timers {
		do()
	}
}

// failOver moves the leadership away from node 2 before its state changes, and runs all resulting timers.
func (ft *failoverTest) failOver(change func([]core.NodeInfo)) {
	ft.moveLeader(3)
	ft.runTimers()
	ft.setNodes(change)
	ft.runTimers()
	ft.runTimers()
}

func (ft *failoverTest) start(q kmsg.Request, version int16) {
	ft.t.Helper()
	if err := ft.feed(frame(q, version, 7)); err != nil {
		ft.t.Fatal(err)
	}
}

func (ft *failoverTest) unanswered() bool {
	ft.w.Lock()
	defer ft.w.Unlock()
	return ft.state("pending").Len() > 0
}

func (ft *failoverTest) longFetch() *kmsg.FetchRequest {
	q := fetchFrom("local", ft.local, 0, 0)
	q.MaxWaitMillis = 3_600_000
	return q
}

func (ft *failoverTest) batch(acks int16) *kmsg.ProduceRequest {
	return produceTo("local", ft.local, acks, map[int32][]byte{0: testBatch(1, "v")})
}

func nodeFrozen(n []core.NodeInfo)  { n[1].Alive = false }
func nodeKilled(n []core.NodeInfo)  { n[1].Alive, n[1].Gone = false, true }
func nodeHealthy(_ []core.NodeInfo) {}

func TestFailureOfAnotherLeaderInterruptsWaitingFetch(t *testing.T) {
	for _, c := range []struct {
		name        string
		version     int16
		change      func([]core.NodeInfo)
		interrupted bool
	}{
		{"frozen", 16, nodeFrozen, true},
		{"killed", 13, nodeKilled, true},
		{"suspected", 16, func(n []core.NodeInfo) { n[1].Doubted = true }, true},
		{"leadership transfer", 16, nodeHealthy, false},
		{"this node is isolated", 16, func(n []core.NodeInfo) { n[0].Doubted, n[1].Alive = true, false }, false},
		{"old client", 12, nodeFrozen, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			ft := newFailoverTest(t, "apache-kafka-java")
			q := ft.longFetch()
			q.SessionEpoch = 0
			ft.start(q, c.version)
			ft.failOver(c.change)
			if interrupted := !ft.unanswered(); interrupted != c.interrupted {
				t.Fatalf("interrupted = %v, want %v", interrupted, c.interrupted)
			}
			if !c.interrupted {
				return
			}
			response := decode[*kmsg.FetchResponse](t, q, 7, ft.next())
			got := response.Topics[0].Partitions[0]
			if got.ErrorCode != errcode.NotLeaderForPartition || got.CurrentLeader.LeaderID != -1 {
				t.Fatalf("got code %d and leader %d, want NOT_LEADER_OR_FOLLOWER and none", got.ErrorCode, got.CurrentLeader.LeaderID)
			}
			ask[*kmsg.ProduceResponse](ft.peer, ft.batch(-1), 13) // completes the abandoned read
			q.SessionID, q.SessionEpoch, q.Topics = response.SessionID, 1, nil
			got = ask[*kmsg.FetchResponse](ft.peer, q, c.version).Topics[0].Partitions[0]
			if got.ErrorCode != errcode.None || len(got.RecordBatches) == 0 {
				t.Errorf("next fetch of the session: got code %d and %d bytes, want the record", got.ErrorCode, len(got.RecordBatches))
			}
		})
	}
}

func TestEachFailureBetweenFetchesInterruptsOneFetch(t *testing.T) {
	ft := newFailoverTest(t, "librdkafka")
	fetchCode := func() int16 {
		q := ft.longFetch()
		q.MinBytes = 0
		return ask[*kmsg.FetchResponse](ft.peer, q, 16).Topics[0].Partitions[0].ErrorCode
	}
	fetchCode()
	for failure := range 2 {
		ft.resetLeader()
		ft.failOver(nodeFrozen)
		got, want := []int16{fetchCode(), fetchCode()}, []int16{errcode.NotLeaderForPartition, errcode.None}
		if !slices.Equal(got, want) {
			t.Errorf("failure %d: got codes %v, want %v", failure, got, want)
		}
		ft.mu.Lock()
		ft.now += failover.Window
		ft.mu.Unlock()
		ft.runTimers()
	}
	ft.locked(func() { ft.c.Closed(ft.b.Now(), nil) })
	if n := reflect.ValueOf(ft.f.server).Elem().FieldByName("notified").FieldByName("conns").Len(); n != 0 {
		t.Errorf("%d closed connections are still registered", n)
	}
}

func TestGracefulShutdownInterruptsNoFetch(t *testing.T) {
	ft := newFailoverTest(t, conn.FranzGo)
	ft.start(ft.longFetch(), 16)
	ft.setNodes(func(n []core.NodeInfo) { n[1].Leaving = true })
	ft.failOver(nodeKilled)
	if !ft.unanswered() {
		t.Error("the fetch was interrupted")
	}
}

func TestFetchIsShortAfterALeaderChange(t *testing.T) {
	ft := newFailoverTest(t, conn.FranzGo)
	ft.failOver(nodeHealthy)
	got := ask[*kmsg.FetchResponse](ft.peer, ft.longFetch(), 16).Topics[0].Partitions[0]
	if got.ErrorCode != errcode.None {
		t.Errorf("got code %d, want an empty response", got.ErrorCode)
	}
}

func TestOnlyProducersThatReconnectSafelyAreDisconnected(t *testing.T) {
	for _, c := range []struct {
		name, library string
		acks          []int16
		change        func([]core.NodeInfo)
		otherRequest  bool
		closed        bool
	}{
		{name: "franz-go", library: conn.FranzGo, acks: []int16{-1}, change: nodeFrozen, closed: true},
		{name: "librdkafka", library: "librdkafka", acks: []int16{1}, change: nodeFrozen, closed: true},
		{name: "Python", library: "confluent-kafka-python", acks: []int16{-1}, change: nodeFrozen, closed: true},
		{name: "Java", library: "apache-kafka-java", acks: []int16{-1}, change: nodeFrozen},
		{name: "acks=0 for some topics", library: "librdkafka", acks: []int16{0, -1}, change: nodeFrozen},
		{name: "killed", library: conn.FranzGo, acks: []int16{-1}, change: nodeKilled},
		{name: "leadership transfer", library: conn.FranzGo, acks: []int16{-1}, change: nodeHealthy},
		{name: "other request", library: conn.FranzGo, acks: []int16{-1}, change: nodeFrozen, otherRequest: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			ft := newFailoverTest(t, c.library)
			for _, acks := range c.acks {
				ft.start(ft.batch(acks), 13)
			}
			ft.next()
			if c.otherRequest {
				q := ft.longFetch()
				q.MinBytes = 1 << 19
				ft.start(q, 12)
			}
			ft.failOver(c.change)
			if ft.w.ended != c.closed {
				t.Errorf("closed = %v, want %v", ft.w.ended, c.closed)
			}
		})
	}
}

func TestMetadataForFranzGoWaitsForFailureDetection(t *testing.T) {
	for _, c := range []struct {
		library, topic string
		wantLeader     int32
		delayed        bool
	}{{conn.FranzGo, "remote", 3, true}, {conn.FranzGo, "local", 1, false}, {"librdkafka", "remote", 2, false}} {
		ft := newFailoverTest(t, c.library)
		q := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &c.topic}}}
		ft.start(q, 12)
		delayed := ft.unanswered()
		ft.failOver(nodeKilled)
		leader := decode[*kmsg.MetadataResponse](t, q, 7, ft.next()).Topics[0].Partitions[0].Leader
		if delayed != c.delayed || leader != c.wantLeader {
			t.Errorf("%+v: got delayed = %v and leader %d", c, delayed, leader)
		}
	}
}

// A load balancer closes the connections to a silent or stopping node before its partitions have new leaders.
func TestMetadataForFranzGoWaitsUntilASuspectedLeaderIsReplaced(t *testing.T) {
	for _, c := range []struct {
		library    string
		elapsed    core.Time
		leaving    bool
		wantLeader int32
	}{
		{conn.FranzGo, 600 * core.Millisecond, false, 3},
		{conn.FranzGo, 2 * core.Second, false, -1},
		{"librdkafka", 600 * core.Millisecond, false, -1},
		{conn.FranzGo, 600 * core.Millisecond, true, 3},
		{"librdkafka", 600 * core.Millisecond, true, 2},
	} {
		ft := newFailoverTest(t, c.library)
		ft.setNodes(func(n []core.NodeInfo) { n[1].Doubted, n[1].Leaving = !c.leaving, c.leaving })
		q := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("remote")}}}
		ft.start(q, 12)
		ft.runTimers()
		ft.w.Lock()
		ft.w.late = c.elapsed
		ft.w.Unlock()
		ft.runTimers()
		ft.failOver(nodeFrozen)
		if leader := decode[*kmsg.MetadataResponse](t, q, 7, ft.next()).Topics[0].Partitions[0].Leader; leader != c.wantLeader {
			t.Errorf("%+v: got leader %d", c, leader)
		}
	}
}

func TestMetadataWaitsForARaftElection(t *testing.T) {
	ft := newFailoverTest(t, "librdkafka")
	ft.setNodes(nodeKilled)
	ft.moveLeader(0)
	ft.start(kmsg.NewPtrMetadataRequest(), 12)
	ft.b.Idle()
	if !ft.unanswered() {
		t.Error("Metadata does not wait for a partition that has just lost its leader")
	}
	ft = newFailoverTest(t, "librdkafka")
	ft.setNodes(nodeKilled)
	ft.mu.Lock()
	ft.now = ft.b.Now().Mono - failover.Window
	ft.mu.Unlock()
	ft.moveLeader(0)
	ft.start(kmsg.NewPtrMetadataRequest(), 12)
	ft.b.Idle()
	if ft.unanswered() {
		t.Error("Metadata waits for a partition that lost its leader long ago")
	}
}
