package health

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// leaderless returns a stream whose only in-sync replica is the first one.
func leaderless(name string, p core.Policy, at ...core.NodeID) *core.Stream {
	s := on(name, p, false, at...)
	s.Leader, s.Home = 0, at[0]
	for i := 1; i < len(at); i++ {
		s.Members[i].InSync = false
	}
	return s
}

func logOf(node core.NodeID, s *core.Stream, committed core.Offset, last LogEnd) from {
	return from{node, ReplicaReport{ID: s.ID, Local: &Ends{Committed: committed, Last: &last}}}
}

func TestSuggestedReplicaHasTheBestLog(t *testing.T) {
	s, nodes := leaderless("kafka/t/0", core.InSync(3, 2, core.FlushLazy), 3, 1, 2), three("alive", "alive", "dead")
	s.LastKnownEligible = []core.DiskID{1}
	found, first := []*core.Stream{s}, logOf(1, s, 5, LogEnd{2, 5})
	for second, want := range map[LogEnd]core.NodeID{{2, 9}: 2, {3, 6}: 2, {1, 9}: 1, {3, 4}: 1} {
		if got := looked(nodes, found, answering(nodes, first, logOf(2, s, 0, second))).Waiting[0].Node; got != want {
			t.Errorf("with %+v on node 2: got node %d, want %d", second, got, want)
		}
	}
	if got := looked(nodes, found, answering(nodes, first)).Waiting[0]; got.Node != 0 || got.Command != "" {
		t.Errorf("got %+v before node 2 has reported", got)
	}
	nodes = three("alive", "alive", "alive")
	nodes[2].Disk = 33
	if got := looked(nodes, found, answering(nodes, first, logOf(2, s, 0, LogEnd{2, 9}))).Stranded; len(got) != 1 || got[0].Node != 2 {
		t.Errorf("with a replaced disk: got %+v, want node 2", got)
	}
}

func TestWaitingStreamNamesTheNodeAndTheCommand(t *testing.T) {
	policy, nodes := core.InSync(3, 2, core.FlushLazy), three("alive", "alive", "dead")
	comparing := leaderless("kafka/t/0", policy, 1, 2, 3)
	comparing.ComparingLogs, comparing.BestLog, comparing.Eligible = true, 1, []core.DiskID{3}
	for command, s := range map[string]*core.Stream{
		"trine stream elect kafka/t/0 --node 2":         leaderless("kafka/t/0", policy, 3, 1, 2),
		"trine stream elect kafka/t/0 --node 1":         comparing,
		"trine stream elect 'amqp/q/%2F/a $b' --node 1": leaderless("amqp/q/%2F/a $b", policy, 3, 1),
	} {
		said := answering(nodes, logOf(1, s, 5, LogEnd{1, 5}), logOf(2, s, 0, LogEnd{1, 9}))
		h := looked(nodes, slices.Repeat([]*core.Stream{s}, 5), said)
		if h.WaitingCount != 5 || len(h.Waiting) != 3 || h.Waiting[0].Command != command || !slices.Equal(h.Waiting[0].WaitsFor, []core.NodeID{3}) {
			t.Errorf("got %+v of %d, want 3 of 5 that wait for node 3, with %q", h.Waiting, h.WaitingCount, command)
		}
	}
}

func TestElectionIsSuggestedOnlyIfItCanSucceed(t *testing.T) {
	pair := leaderless("kafka/t/0", core.InSync(2, 1, core.FlushLazy), 3, 1)
	single := leaderless("kafka/t/0", core.Single(core.FlushLazy), 3)
	for name, h := range map[string]*Report{
		"no quorum":        looked(three("alive", "dead", "dead"), []*core.Stream{pair}, nil),
		"no other replica": looked(three("alive", "alive", "dead"), []*core.Stream{single}, nil),
		"node is back":     looked(three("alive", "alive", "alive"), []*core.Stream{pair}, nil),
	} {
		if h.WaitingCount != 0 {
			t.Errorf("%s: got %+v", name, h.Waiting)
		}
	}
}

func TestQueueWithoutALeaderStoresNoNewMessages(t *testing.T) {
	s := leaderless("rocket/t/broker-3/0", core.Pair(2, 1, core.FlushLazy), 3, 1)
	h := looked(three("alive", "alive", "dead"), []*core.Stream{s}, nil)
	if slices.ContainsFunc(h.Reasons, func(r Reason) bool { return r.Kind == "one_copy" }) {
		t.Errorf("got the reasons %v", h.Reasons)
	}
}
