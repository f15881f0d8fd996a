package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/fetchsession"
)

func (p *peer) stranded(after core.Time, r *front.Reach) bool {
	p.w.Lock()
	defer p.w.Unlock()
	now := p.b.Now()
	now.Mono += after
	return p.c.Stranded(now, r)
}

func TestOnlyClientsThatNeedAMajorityAreStranded(t *testing.T) {
	metadata := func(p *peer, topic string) {
		q := kmsg.NewPtrMetadataRequest()
		q.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		ask[*kmsg.MetadataResponse](p, q, 12)
	}
	produce := func(p *peer, topic string) {
		ask[*kmsg.ProduceResponse](p, produceTo(topic, [16]byte{}, -1, map[int32][]byte{0: testBatch(1, "v")}), 9)
	}
	fetch := func(p *peer, topic string) { ask[*kmsg.FetchResponse](p, fetchFrom(topic, [16]byte{}, 0, 0), 12) }
	heartbeat := func(p *peer, group string) { ask[*kmsg.HeartbeatResponse](p, &kmsg.HeartbeatRequest{Group: group}, 4) }
	for _, c := range []struct {
		name, topic string
		use         func(*peer, string)
		want        bool
	}{
		{"metadata", "single", metadata, false}, {"produce", "single", produce, false}, {"fetch", "single", fetch, false},
		{"metadata", "majority", metadata, true}, {"produce", "majority", produce, true}, {"fetch", "majority", fetch, true},
		{"heartbeat", "group", heartbeat, true},
	} {
		t.Run(c.name+" "+c.topic, func(t *testing.T) {
			p := newPeer(t, Config{})
			p.make("single", 1, nil)
			p.make("majority", 1, map[string]string{"trine.mode": "majority"})
			c.use(p, c.topic)
			if got := p.stranded(core.Second, &front.Reach{Isolated: true}); got != c.want {
				t.Errorf("on an isolated node: stranded = %v", got)
			}
			if p.stranded(core.Second, &front.Reach{Unreachable: []core.NodeID{2}}) {
				t.Error("stranded on a node that has a majority")
			}
		})
	}
}

func TestLongFetchOfASingleReplicaIsNotStranded(t *testing.T) {
	p := newPeer(t, Config{})
	q := fetchFrom("single", p.make("single", 1, nil), 0, 0)
	q.MaxWaitMillis = 20_000
	if err := p.feed(frame(q, 12, 1)); err != nil {
		t.Fatal(err)
	}
	isolated := &front.Reach{Isolated: true}
	if p.stranded(10*core.Second, isolated) {
		t.Error("a fetch that waits for records is stranded")
	}
	p = newPeer(t, Config{})
	p.b.Idle()
	p.f.node.Core = withoutSync{p.b}
	if err := p.feed(frame(fetchFrom("unknown", [16]byte{}, 0, 0), 12, 1)); err != nil {
		t.Fatal(err)
	}
	if p.stranded(-core.Second, isolated) || !p.stranded(core.Second, isolated) {
		t.Error("a fetch that waits for the cluster metadata must be stranded after StrandedWait, and not before")
	}
}

// withoutSync is a node whose metadata never catches up.
type withoutSync struct{ *fronttest.Broker }

type stalledCluster struct{ front.Cluster }

func (b withoutSync) Cluster() front.Cluster { return stalledCluster{b.Broker.Cluster()} }

func (stalledCluster) SyncFor(core.StreamID, func(error)) {}

func TestNodeThatOnlyThisOneCannotReachStaysInMetadata(t *testing.T) {
	p := newPeer(t, Config{})
	p.b.SetNodes([]core.NodeInfo{
		{Peer: p.b.Self(), Alive: true, Self: true, Health: core.Health{Unreachable: []core.NodeID{2}},
			Addresses: map[string]string{Name: ":9092"}},
		{Peer: core.Peer{Node: 2}, Alive: true, Doubted: true, Addresses: map[string]string{Name: "other:9092"}}})
	if r := ask[*kmsg.MetadataResponse](p, kmsg.NewPtrMetadataRequest(), 12); len(r.Brokers) != 2 {
		t.Errorf("brokers = %+v, want both", r.Brokers)
	}
}

func TestConsumersAvoidFollowersThatMayBeStale(t *testing.T) {
	for _, c := range []struct {
		name   string
		inSync bool
		health core.Health
		stale  bool
	}{
		{"healthy", true, core.Health{}, false},
		{"out of sync", false, core.Health{}, true},
		{"demoted", true, core.Health{Demoted: true, Penalty: 1}, true},
		{"cut off from the leader", true, core.Health{Unreachable: []core.NodeID{1}, Penalty: 1}, true},
	} {
		s := &core.Stream{Leader: 1, Members: []core.Member{{Node: 1, InSync: true}, {Node: 2, InSync: c.inSync}}}
		nodes := []core.NodeInfo{{Peer: core.Peer{Node: 1}, Alive: true, Rack: "a", Self: true},
			{Peer: core.Peer{Node: 2}, Alive: true, Rack: "b", Health: c.health}}
		if got := fetchsession.Nearest(nodes, s, "b"); (got == 0) != c.stale {
			t.Errorf("%s: the leader prefers node %d", c.name, got)
		}
		nodes[0].Self, nodes[1].Self = false, true
		if got := fetchsession.StaleFollower(nodes, s); got != c.stale {
			t.Errorf("%s: StaleFollower = %v", c.name, got)
		}
	}
}

func TestDemotedFollowerSendsFetchBackToTheLeader(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 1, nil)
	part := p.f.topics.Get("t").Partition(0)
	s := *part.Stream.Load()
	s.Leader = 2
	part.Stream.Store(&s)
	p.b.SetNodes([]core.NodeInfo{{Peer: p.b.Self(), Alive: true, Self: true, Health: core.Health{Demoted: true}}})
	q := fetchFrom("t", id, 0, 0)
	q.Rack = "b"
	got := ask[*kmsg.FetchResponse](p, q, 12).Topics[0].Partitions[0]
	if got.ErrorCode != errcode.NotLeaderForPartition || got.CurrentLeader.LeaderID != 2 {
		t.Errorf("got code %d and leader %d, want NOT_LEADER_OR_FOLLOWER and 2", got.ErrorCode, got.CurrentLeader.LeaderID)
	}
}

func TestMetadataWaitsWhileItsLeadersAreInDoubt(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, map[string]string{"trine.mode": "majority"})
	setNodes := func(change func(n []core.NodeInfo)) {
		nodes := make([]core.NodeInfo, 3)
		for i := range nodes {
			nodes[i] = core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 1)}, Alive: true, Voter: true, Self: i == 0,
				Addresses: map[string]string{Name: ":9092"}}
		}
		change(nodes)
		p.b.SetNodes(nodes)
	}
	setLeader := func(n core.NodeID) {
		part := p.f.topics.Get("t").Partition(0)
		s := *part.Stream.Load()
		s.Leader = n
		part.Stream.Store(&s)
	}
	// check asks for metadata, and calls meanwhile if the answer is delayed.
	check := func(what string, wantLeader int32, meanwhile func()) {
		t.Helper()
		q := kmsg.NewPtrMetadataRequest()
		if err := p.feed(frame(q, 12, 7)); err != nil {
			t.Fatal(err)
		}
		p.w.Lock()
		delayed := p.state("pending").Len() > 0
		p.w.Unlock()
		if delayed != (meanwhile != nil) {
			t.Fatalf("%s: delayed = %v", what, delayed)
		}
		if delayed {
			meanwhile()
		}
		if got := decode[*kmsg.MetadataResponse](t, q, 7, p.next()).Topics[0].Partitions[0].Leader; got != wantLeader {
			t.Errorf("%s: leader = %d, want %d", what, got, wantLeader)
		}
	}
	setLeader(2)
	setNodes(func(n []core.NodeInfo) { n[1].Doubted = true })
	check("no successor in time", -1, func() {})
	check("a successor is elected", 3, func() { setLeader(3) })

	setLeader(1)
	cutOff := func(n []core.NodeInfo) { n[0].Doubted = true }
	setNodes(cutOff)
	check("contact returns", 1, func() { setNodes(func([]core.NodeInfo) {}) })
	setNodes(cutOff)
	if err := p.feed(frame(kmsg.NewPtrMetadataRequest(), 12, 7)); err != nil {
		t.Fatal(err)
	}
	p.w.Lock()
	p.c.Redirect(p.b.Now(), &front.Reach{Isolated: true})
	p.c.Closed(p.b.Now(), nil)
	p.w.Unlock()
	if !p.w.ended {
		t.Fatal("Redirect left the connection open")
	}
	p.w = &testWire{b: p.b}
	p.c = p.f.Open(p.w).(*conn.Conn)
	check("the client comes back to an isolated node", -1, nil)
	setNodes(func(n []core.NodeInfo) { n[0].Doubted, n[1].Gone, n[2].Gone = true, true, true })
	check("no majority exists", -1, nil)
}

func TestProduceDuringALeadershipTransferNamesTheSuccessor(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 1, map[string]string{"trine.mode": "majority"})
	part := p.f.topics.Get("t").Partition(0)
	p.b.Fail(func(verb, name string) error {
		if verb != "append" {
			return nil
		}
		time.AfterFunc(20*time.Millisecond, func() {
			s := *part.Stream.Load()
			s.Leader, s.Epoch = 2, s.Epoch+1
			part.Stream.Store(&s)
		})
		return &core.Error{Op: verb, Name: name, Kind: core.Unavailable}
	})
	got := ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{0: testBatch(1, "v")}), 13).Topics[0].Partitions[0]
	if got.ErrorCode != errcode.NotLeaderForPartition || got.CurrentLeader.LeaderID != 2 {
		t.Errorf("got code %d and leader %d, want NOT_LEADER_OR_FOLLOWER and 2", got.ErrorCode, got.CurrentLeader.LeaderID)
	}
}

func TestRedirectedProducerWithoutAcksFailsOneHandshake(t *testing.T) {
	for _, c := range []struct {
		library  string
		acks     int16
		isolated bool // still, when the producer reconnects
		want     int16
	}{
		{conn.FranzGo, 0, true, errcode.BrokerNotAvailable},
		{conn.FranzGo, 0, false, errcode.None},
		{conn.FranzGo, 1, true, errcode.None},
		{"librdkafka", 0, true, errcode.None},
	} {
		p := newPeer(t, Config{})
		id := p.make("t", 1, map[string]string{"trine.mode": "majority"})
		connect := func() int16 {
			p.w = &testWire{b: p.b}
			p.c = p.f.Open(p.w).(*conn.Conn)
			q := &kmsg.ApiVersionsRequest{ClientSoftwareName: c.library, ClientSoftwareVersion: "1"}
			return ask[*kmsg.ApiVersionsResponse](p, q, 3).ErrorCode
		}
		connect()
		if err := p.feed(frame(produceTo("t", id, c.acks, map[int32][]byte{0: testBatch(1, "v")}), 9, 1)); err != nil {
			t.Fatal(err)
		}
		p.w.Lock()
		p.c.Redirect(p.b.Now(), &front.Reach{Isolated: true})
		p.w.Unlock()
		p.b.SetNodes([]core.NodeInfo{{Peer: p.b.Self(), Alive: true, Self: true, Doubted: c.isolated}})
		first, second := connect(), connect()
		if first != c.want || second != errcode.None {
			t.Errorf("%+v: the handshakes returned the codes %d and %d", c, first, second)
		}
	}
}
