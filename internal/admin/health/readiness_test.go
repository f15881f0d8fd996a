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
	quorum := on("amqp/q/%2F/orders", core.Majority(3), true, 2, 1, 3)
	for name, c := range map[string]struct{ got, want bool }{
		"follower":              {mustCatchUp(quorum, self, all, false), true},
		"election after start":  {mustCatchUp(quorum, self, leaderDown, true), true},
		"election never ends":   {mustCatchUp(quorum, self, leaderDown, false), false},
		"master is down":        {mustCatchUp(on("m", core.Primary(2, core.FlushLazy), false, 2, 1), self, leaderDown, true), false},
		"leader":                {mustCatchUp(on("l", core.Majority(3), false, 1, 2, 3), self, all, true), false},
		"no replica here":       {mustCatchUp(on("o", core.Single(core.FlushEach), true, 2), self, all, true), false},
		"voter behind":          {caughtUp(quorum, self, &Ends{Committed: 9}, reportOf(2, 10)), false},
		"voter caught up":       {caughtUp(quorum, self, &Ends{Committed: 10}, reportOf(2, 10)), true},
		"leader did not answer": {caughtUp(quorum, self, &Ends{Committed: 10}, reportOf(3, 10)), false},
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

func TestOnlyItsLeaderCanReportARaftReplicaAsSynced(t *testing.T) {
	self := core.Peer{Node: 1, Disk: 1}
	type result struct {
		synced  bool
		lagging int
	}
	raft, synced, lags, undecided := core.Majority(3), result{synced: true}, result{lagging: 1}, result{}
	for name, c := range map[string]struct {
		policy          core.Policy
		answered, leads bool
		reported        *replicaProgress
		want            result
	}{
		"idle":            {raft, true, true, nil, synced},
		"busy":            {raft, true, true, &replicaProgress{Disk: 1, InSync: true, Lag: 1}, synced},
		"no answer":       {raft, false, false, nil, undecided},
		"leader-follower": {core.InSync(3, 2, core.FlushEach), true, true, nil, undecided},
		"election":        {raft, true, false, nil, lags},
		"catching up":     {raft, true, true, &replicaProgress{Disk: 1, InSync: true, CatchingUp: true}, lags},
		"far behind":      {raft, true, true, &replicaProgress{Disk: 1, InSync: true, Lag: core.LagLimit}, lags},
		"learner":         {raft, true, true, &replicaProgress{Disk: 1}, lags},
		"no member":       {raft, true, true, &replicaProgress{Disk: 3, InSync: true}, lags},
	} {
		st := on("amqp/q/%2F/orders", c.policy, true, 2, 1, 3)
		reports := &told{by: map[core.StreamID][]from{}}
		if c.leads {
			reports.addLed(2, []core.StreamID{st.ID})
		} else if c.answered {
			reports.addLed(2, nil)
		}
		if c.reported != nil {
			reports.add(2, []ReplicaReport{{ID: st.ID, Progress: &progress{Replicas: []replicaProgress{*c.reported}}}})
		}
		y := &initialSync{synced: map[core.StreamID]bool{}}
		rest, lagging := y.applyProgress([]*core.Stream{st}, self, reports)
		if got := (result{y.synced[st.ID], lagging}); got != c.want || got.synced != (len(rest) == 0) {
			t.Errorf("%s: got %+v and %d pending, want %+v", name, got, len(rest), c.want)
		}
	}
}
