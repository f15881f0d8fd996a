package health

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
)

// surveyed returns the survey of node 1 as a leader that has committed 100 entries, with the given followers.
func surveyed(second, third core.CopyState) *core.Survey {
	second.Disk, second.InSync, third.Disk, third.InSync = 2, true, 3, true
	return &core.Survey{Leads: true, Held: 100, Copies: []core.CopyState{{Disk: 1, Last: 120, InSync: true}, second, third}}
}

// sent returns a report of node 1 as another node receives it.
func sent(t *testing.T, r ReplicaReport) from {
	data, err := json.Marshal(r)
	got := from{node: 1}
	if err == nil {
		err = json.Unmarshal(data, &got.ReplicaReport)
	}
	if err != nil {
		t.Fatal(err)
	}
	return got
}

var (
	upToDate  = core.CopyState{Last: 120}
	restarted = core.CopyState{Last: 10, Lag: 300 * core.Millisecond, CatchingUp: true}
	stuck     = core.CopyState{Last: 100, Lag: core.StallLimit, Stalled: core.StallLimit}
	restoring = core.CopyState{Last: 10, Lag: core.StallLimit, Stalled: core.StallLimit, CatchingUp: true, Restoring: true}
)

func TestHealthReportsReplicasByTheirProgress(t *testing.T) {
	const (
		wait      = "wait for all replicas to catch up"
		checkBoth = "check the network between node 1 and nodes 2 and 3, and run trine doctor on these nodes"
		checkOne  = "check the network between node 1 and node 3, and run trine doctor on these nodes"
		blocked   = "down: the leader, node 1, cannot commit writes: "
	)
	quorum, inSync, async := core.Majority(3), core.InSync(3, 2, core.FlushLazy), core.Primary(3, core.FlushLazy)
	for _, c := range []struct {
		name          string
		policy        core.Policy
		second, third core.CopyState
		commitStall   core.Time
		verdict, look string
		next          string
	}{
		{"entries in flight", quorum, upToDate, core.CopyState{Last: 90, Lag: core.Second, Stalled: core.Second}, core.Second, OK, "", ""},
		{"restart", quorum, upToDate, restarted, 0, Degraded, "at_risk: the replica on node 3 is lagging", wait},
		{"checkpoint", quorum, upToDate, restoring, 0, Degraded, "at_risk: the replica on node 3 is lagging", wait},
		{"one stuck voter", quorum, upToDate, stuck, 0, Degraded, "at_risk: the replica on node 3 makes no progress", checkOne},
		{"two stuck voters", quorum, stuck, stuck, 0, Critical, blocked + "the replicas on nodes 2 and 3 make no progress", checkBoth},
		{"stuck and restoring", quorum, restoring, stuck, core.StallLimit, Critical,
			blocked + "the replica on node 3 makes no progress, the replica on node 2 is catching up", checkOne},
		{"stuck in-sync replica", inSync, upToDate, stuck, core.StallLimit, Critical, blocked + "the replica on node 3 makes no progress", checkOne},
		{"asynchronous", async, stuck, stuck, 0, Degraded, "at_risk: the replicas on nodes 2 and 3 make no progress", checkBoth},
	} {
		nodes, st := three("alive", "alive", "alive"), on("kafka/clicks/0", c.policy, false, 1, 2, 3)
		about := surveyed(c.second, c.third)
		about.Stalled = c.commitStall
		report := sent(t, ReplicaReport{ID: st.ID, Behind: behinds(about), Progress: progressOf(st, about)})
		h := looked(nodes, []*core.Stream{st}, answering(nodes, report))
		look := ""
		for _, l := range h.Look {
			look += l.State + ": " + l.Why
		}
		if next := strings.Join(h.Next, "; "); h.Verdict != c.verdict || look != c.look || next != c.next {
			t.Errorf("%s: got %s, %q, next %q; want %s, %q, next %q", c.name, h.Verdict, look, next, c.verdict, c.look, c.next)
		}
	}
}

func TestFullDiskExplainsAStalledReplica(t *testing.T) {
	nodes, st := three("alive", "alive", "alive"), on("kafka/clicks/0", core.Majority(3), false, 1, 2, 3)
	about := surveyed(stuck, stuck)
	report := sent(t, ReplicaReport{ID: st.ID, Behind: behinds(about), Progress: progressOf(st, about)})
	nodes[1].Cramped = true
	want := []string{"free up disk space on node 2", "check the network between node 1 and node 3, and run trine doctor on these nodes"}
	if h := looked(nodes, []*core.Stream{st}, answering(nodes, report)); !slices.Equal(h.Next, want) {
		t.Errorf("got %q, want %q", h.Next, want)
	}
}

func TestHealthReportsTheProgressOfMetadataVoters(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	nodes[0].Leads = true
	found := []*core.Stream{on("kafka/clicks/0", core.Mirror(2, core.FlushEach), false, 1, 2)}
	blocked := surveyed(stuck, stuck)
	blocked.Stalled = core.StallLimit
	for _, c := range []struct {
		about   *core.Survey
		verdict string
		reasons []string
	}{
		{surveyed(upToDate, upToDate), OK, nil},
		{surveyed(upToDate, restarted), Degraded, []string{"at_risk", "metadata_behind"}},
		{blocked, Critical, []string{"metadata_stalled", "no_progress", "at_risk", "metadata_behind"}},
		{&core.Survey{}, Degraded, []string{"unknown"}},
	} {
		report := metadataReport(map[core.StreamID]*core.Survey{core.CatalogStream: c.about}, nodes)
		h := looked(nodes, found, answering(nodes, sent(t, report)))
		var reasons []string
		for _, r := range h.Reasons {
			reasons = append(reasons, r.Kind)
		}
		if h.Verdict != c.verdict || !slices.Equal(reasons, c.reasons) {
			t.Errorf("got %s with %v, want %s with %v", h.Verdict, reasons, c.verdict, c.reasons)
		}
	}
}

func TestLeaderElectedAfterItsReportIsNoProofOfSafety(t *testing.T) {
	nodes, st := three("alive", "alive", "alive"), on("kafka/clicks/0", core.Majority(3), false, 1, 2, 3)
	for _, c := range []struct {
		epoch core.Epoch
		led   map[core.StreamID]*core.Survey
		want  string
	}{{2, map[core.StreamID]*core.Survey{st.ID: {Leads: true}}, OK}, {2, nil, Degraded}, {1, nil, OK}} {
		st.Epoch = c.epoch
		if h := looked(nodes, []*core.Stream{st}, answering(nodes, sent(t, metadataReport(c.led, nodes)))); h.Verdict != c.want {
			t.Errorf("epoch %d, %d streams led: got %s, want %s", c.epoch, len(c.led), h.Verdict, c.want)
		}
	}
}

func TestReadinessWaitsForEntriesWithoutOffsets(t *testing.T) {
	nodes, st := three("alive", "alive", "alive"), on("amqp/q/%2F/orders", core.Majority(3), true, 1, 2, 3)
	ends := &Ends{Committed: 10}
	for third, want := range map[core.CopyState]bool{upToDate: true, restarted: false} {
		report := sent(t, ReplicaReport{Local: ends, Progress: progressOf(st, surveyed(upToDate, third))})
		if got := caughtUp(st, nodes[2].Peer, ends, []from{report}); got != want {
			t.Errorf("replica %+v: got %v, want %v", third, got, want)
		}
	}
}

func TestLowMemoryForBacklogsDegradesTheCluster(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	queue, topic := on("jobs", core.Policy{}, true, 2), on("orders", core.Policy{}, false, 2)
	nodes[0].Leads, nodes[1].Health.LargeStates = true, []core.StreamID{queue.ID, topic.ID}
	h := looked(nodes, []*core.Stream{queue, topic, on("small", core.Policy{}, false, 2)}, answering(nodes))
	want := []string{"consume or purge the longest queues (jobs), or reuse the Kafka producers of topic orders, " +
		"lower producer.id.expiration.ms, or raise --memory-max on node 2"}
	if h.Verdict != Degraded || !slices.Equal(h.Next, want) {
		t.Errorf("got %s and %q, want %s and %q", h.Verdict, h.Next, Degraded, want)
	}
}

func TestStatusDoesNotWaitForReplicasThatCannotExist(t *testing.T) {
	nodes, st := three("alive", "alive", "alive")[:1], on("kafka/clicks/0", core.InSync(3, 2, core.FlushLazy), false, 1)
	want := []string{"add nodes, or lower min.insync.replicas where it exceeds the number of nodes"}
	if h := looked(nodes, []*core.Stream{st}, answering(nodes)); !slices.Equal(h.Next, want) {
		t.Errorf("got %q, want %q", h.Next, want)
	}
}
