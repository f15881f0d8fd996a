package health

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
)

// cutSites returns node 1's view of two sites that reach the witness, but not each other.
func cutSites() []core.NodeInfo {
	nodes := inRacks("aabbC")
	for i := range 2 {
		nodes[i].Health = core.Health{Reported: true, Unreachable: []core.NodeID{3, 4}, Unheard: []core.NodeID{3, 4}}
		nodes[i+2].Silent, nodes[i+2].Health = true, core.Health{}
	}
	nodes[4].Health.Reported = true
	return nodes
}

func TestStreamsLedBeyondACutAreNotReportedAsDown(t *testing.T) {
	nodes := cutSites()
	queue := on("amqp/q/%2F/orders", core.Majority(3), true, 3, 4, 1, 2)
	queue.Witness = core.Member{Node: 5, Disk: 5, InSync: true}
	topic := on("kafka/t/0", core.InSync(4, 2, core.FlushLazy), false, 4, 3, 1, 2)
	topic.Members[2].InSync, topic.Members[3].InSync = false, false
	h := looked(nodes, []*core.Stream{queue, topic}, answering(nodes))
	if h.Verdict != Degraded || h.Counts != (Counts{All: 2, Unreachable: 2, Streams: 2}) ||
		h.Look[0].Why != "the leader, node 3, is running and reachable from other nodes" {
		t.Errorf("%s, %+v, %+v", h.Verdict, h.Counts, h.Look)
	}
	if len(h.Causes) != 1 || h.Causes[0].Text != "zone a cannot reach zone b" ||
		!slices.Equal(h.Next, []string{"check the network between zones a and b"}) {
		t.Errorf("causes %+v, next %q", h.Causes, h.Next)
	}

	queue.Policy.MinZones = 2
	if h = looked(nodes, []*core.Stream{queue}, answering(nodes)); !strings.HasSuffix(h.Look[0].Why, "writes are rejected") {
		t.Errorf("with a minimum of zones: %+v", h.Look)
	}
	// Without the witness's vote, the leader cannot have a majority.
	if h = looked(nodes, []*core.Stream{on("kafka/m/0", core.Majority(4), false, 3, 4, 1, 2)}, answering(nodes)); h.Verdict != Critical {
		t.Errorf("without a majority: %s, %+v", h.Verdict, h.Look)
	}
	nodes[1].Health = core.Health{Reported: true}
	if h = looked(nodes, nil, nil); len(h.Causes) != 4 {
		t.Errorf("only node 1 is cut off from zone b: %+v", h.Causes)
	}
}

func TestLeaderThatIsQuietWithinTheFailureTimeoutIsNotCritical(t *testing.T) {
	nodes, found := three("alive", "silent", "alive"), []*core.Stream{on("kafka/t/0", core.Majority(3), false, 2, 1, 3)}
	nodes[1].Leads = true
	said := &told{answered: []core.NodeID{1, 3}, mute: []core.NodeID{2}}
	if h := looked(nodes, found, said); h.Verdict != Degraded || h.Counts.Unreachable != 1 || !hasMetadataLeader(nodes, said) {
		t.Errorf("quiet: %s, %+v", h.Verdict, h.Counts)
	}
	said.mute = nil // it was suspected before, and not asked
	if h := looked(nodes, found, said); h.Counts.Down != 1 || hasMetadataLeader(nodes, said) {
		t.Errorf("suspected: %+v", h.Counts)
	}
}

func TestMinorityIsToldHowManyNodesItNeeds(t *testing.T) {
	nodes := three("alive", "alive", "silent", "silent", "silent")
	want := []string{"restart nodes 3, 4 and 5 (quorum requires 1 of them)",
		"if they are lost permanently, see trine node recover --help",
		"if they are running, check the network between node 1 and the other nodes"}
	for i := range 2 {
		nodes[i].Health = core.Health{Reported: true, Isolated: true}
	}
	if h := looked(nodes, nil, nil); !slices.Equal(h.Next, want) {
		t.Errorf("silent peers: %q", h.Next)
	}
	nodes[2].Gone, nodes[3].Gone, nodes[4].Gone = true, true, true
	if h := looked(nodes, nil, nil); !slices.Equal(h.Next, want[:2]) {
		t.Errorf("peers that refuse connections: %q", h.Next)
	}
}
