package health

import (
	"strings"
	"testing"
	"time"

	"trine/internal/core"
)

func TestReadinessWaitsOnlyForReplicasThatCanCatchUp(t *testing.T) {
	self := core.Peer{Node: 1, Disk: 1}
	all, leaderDown := three("alive", "alive", "alive"), three("alive", "dead", "alive")
	all[1].Release = "1.0"
	quorum := on("amqp/q/%2F/orders", core.Majority(3), true, 2, 1, 3)
	for name, c := range map[string]struct{ got, want bool }{
		"follower":              {mustCatchUp(quorum, self, all, false), true},
		"election after start":  {mustCatchUp(quorum, self, leaderDown, true), true},
		"election never ends":   {mustCatchUp(quorum, self, leaderDown, false), false},
		"master is down":        {mustCatchUp(on("m", core.Primary(2, core.FlushLazy), false, 2, 1), self, leaderDown, true), false},
		"leader":                {mustCatchUp(on("l", core.Majority(3), false, 1, 2, 3), self, all, true), false},
		"no replica here":       {mustCatchUp(on("o", core.Single(core.FlushEach), true, 2), self, all, true), false},
		"voter behind":          {caughtUp(quorum, self, all, &Ends{Committed: 9}, reportOf(2, 10)), false},
		"voter caught up":       {caughtUp(quorum, self, all, &Ends{Committed: 10}, reportOf(2, 10)), true},
		"leader did not answer": {caughtUp(quorum, self, all, &Ends{Committed: 10}, reportOf(3, 10)), false},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %v, want %v", name, c.got, c.want)
		}
	}
}

func reportOf(n core.NodeID, committed core.Offset) []from {
	return []from{{n, ReplicaReport{Local: &Ends{Committed: committed}}}}
}

func TestReadinessWaitsForAnElectionDuringALongCatchUp(t *testing.T) {
	self, start := core.Peer{Node: 1, Disk: 1}, time.Now()
	streams := []*core.Stream{on("amqp/q/%2F/orders", core.Majority(3), true, 2, 1, 3)}
	y := &initialSync{graceStart: start}
	for _, step := range []struct {
		at      time.Duration
		leader  string
		pending int
	}{{time.Minute, "alive", 1}, {time.Minute + time.Second, "dead", 1}, {time.Minute + electionGrace, "dead", 0}} {
		if got := y.pending(streams, self, three("alive", step.leader, "alive"), start.Add(step.at)); len(got) != step.pending {
			t.Errorf("after %v, with a leader that is %s: %d pending, want %d", step.at, step.leader, len(got), step.pending)
		}
	}
}

func TestHealthNamesTheRemedyForAReplacedDisk(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	nodes[2].Disk = 33
	single := on("amqp/q/%2F/mails", core.Single(core.FlushEach), true, 3)
	lastInSync := on("kafka/clicks/0", core.InSync(2, 1, core.FlushLazy), false, 3, 2)
	quorumOfOne := on("amqp/q/%2F/orders", core.Majority(1), true, 3)
	single.Leader, lastInSync.Leader, lastInSync.Members[1].InSync = 0, 0, false
	quorumOfOne.Members[0] = core.Member{Node: 3, Disk: 33}
	found := []*core.Stream{single, lastInSync, quorumOfOne, on("kafka/fine/0", core.Majority(3), false, 1, 2)}
	h := looked(nodes, found, answering(nodes, from{2, ReplicaReport{ID: lastInSync.ID, Local: &Ends{Committed: 5}}}))
	if why := h.Reasons[0].Because; !strings.Contains(why, "disk was replaced on node 3") {
		t.Errorf("with all nodes alive, queues are down because %q", why)
	}
	want := [3]Stranded{{single.Name, 3}, {lastInSync.Name, 2}, {quorumOfOne.Name, 0}}
	if len(h.Stranded) != 3 || [3]Stranded(h.Stranded) != want || !strings.Contains(h.Next[0], "trine stream elect --replaced-disks") {
		t.Errorf("got %v, next %q", h.Stranded, h.Next)
	}
	if h := looked(three("alive", "alive", "dead"), found[:1], nil); len(h.Stranded) > 0 {
		t.Errorf("a node that is only down strands %v", h.Stranded)
	}
}

func TestHealthCountsAWitnessOnlyOnceItVotes(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	nodes[2].Witness, nodes[2].Voter = true, false
	if h := looked(nodes, nil, nil); h.Verdict != Degraded {
		t.Errorf("with a witness that does not vote the cluster is %s", h.Verdict)
	}
	nodes = three("alive", "dead", "alive")
	nodes[2].Witness = true
	h := looked(nodes, nil, nil)
	if h.noMetadataLeader(); h.Verdict != Critical || !strings.Contains(strings.Join(h.Next, ";"), "--lost 2,3") {
		t.Errorf("without a metadata leader the cluster is %s, next %q", h.Verdict, h.Next)
	}
}
