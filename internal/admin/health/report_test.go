package health

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
)

// three gives the nodes as the first sees them: each is alive, dead or silent.
func three(states ...string) []core.NodeInfo {
	var ns []core.NodeInfo
	up := 0
	for i, s := range states {
		id := core.NodeID(i + 1)
		ns = append(ns, core.NodeInfo{Peer: core.Peer{Node: id, Disk: core.DiskID(id)}, Alive: s != "dead", Silent: s == "silent",
			Self: i == 0, Voter: true, Health: core.Health{Reported: true}})
		if s == "alive" {
			up++
		}
	}
	ns[0].Doubted = up < 2
	return ns
}

func on(name string, p core.Policy, queue bool, at ...core.NodeID) *core.Stream {
	s := &core.Stream{ID: core.StreamID(crc32.ChecksumIEEE([]byte(name))), Leader: at[0], Definition: core.Definition{Name: name, Policy: p}}
	if queue {
		s.Queue = &core.QueueSettings{}
	}
	for _, n := range at {
		s.Members = append(s.Members, core.Member{Node: n, Disk: core.DiskID(n), InSync: true})
	}
	return s
}

// answering returns the reports of nodes that all answer.
func answering(ns []core.NodeInfo, reports ...from) *told {
	said := &told{by: map[core.StreamID][]from{}}
	for _, n := range ns {
		said.answered = append(said.answered, n.Node)
	}
	for _, r := range reports {
		said.add(r.node, []ReplicaReport{r.ReplicaReport})
	}
	return said
}

// looked judges streams with what their nodes said.
func looked(ns []core.NodeInfo, found []*core.Stream, said *told) *Report {
	return sum(front.SystemClock()(), 1, ns, found, said, 3)
}

// lags returns the report of a stream's leader that a replica has lacked entries for some time.
func lags(st *core.Stream, disk core.DiskID, lag core.Time) []from {
	about := &core.Survey{Leads: true, Held: 100}
	for _, m := range st.Members {
		about.Copies = append(about.Copies, core.CopyState{Disk: m.Disk, Last: 100, InSync: true})
		if c := &about.Copies[len(about.Copies)-1]; m.Disk == disk {
			c.Last, c.Lag = 90, lag
		}
	}
	return []from{{st.Leader, ReplicaReport{ID: st.ID, Behind: behinds(about), Progress: progressOf(st, about)}}}
}

// TestEachFailureIsToldInAnOperatorsWords: the verdict, the reasons, and which queues and topics are concerned.
func TestEachFailureIsToldInAnOperatorsWords(t *testing.T) {
	majority := core.Majority(3)
	found := []*core.Stream{on("amqp/q/%2F/orders", majority, true, 2, 1, 3), on("amqp/q/%2F/mails", core.Single(core.FlushEach), true, 2),
		on("amqp/q/shop/carts", core.Single(core.FlushEach), true, 1),
		on("kafka/clicks/0", core.InSync(3, 2, core.FlushLazy), false, 1, 2, 3), on("kafka/clicks/1", core.InSync(3, 2, core.FlushLazy), false, 3, 1, 2)}
	without := func(dead core.NodeID) []*core.Stream { // as the catalog has it after the fence
		var all []*core.Stream
		for _, s := range found {
			x := *s
			x.Members = slices.Clone(s.Members)
			for i := range x.Members {
				if m := &x.Members[i]; m.Node == dead && !x.Policy.Raft() && len(x.Members) > 1 {
					m.InSync = false
				}
			}
			if x.Leader == dead {
				x.Leader = x.Members[len(x.Members)-1].Node % dead
			}
			all = append(all, &x)
		}
		return all
	}
	for _, c := range []struct {
		what    string
		nodes   []core.NodeInfo
		found   []*core.Stream
		said    []from
		verdict string
		reasons string
		look    string
		next    string
	}{
		{"all well", three("alive", "alive", "alive"), found, nil, OK, "", "single mails; single carts", ""},
		{"a dead node", three("alive", "dead", "alive"), without(2), nil, Degraded, "down 1, dead 1, at_risk 2",
			"down mails: the only replica is on node 2; at_risk orders: node 2 is down; at_risk clicks (2 partitions): node 2 is down; single carts", "restart node 2"},
		{"partitions on different dead nodes", three("dead", "dead", "alive"), []*core.Stream{
			on("kafka/views/0", core.Single(core.FlushLazy), false, 1), on("kafka/views/1", core.Single(core.FlushLazy), false, 2),
			on("kafka/views/2", core.Single(core.FlushLazy), false, 1)}, nil, Critical, "no_majority 1, down 1, dead 2",
			"down views (2 of 3 partitions): the only replica is on node 1; down views (1 of 3 partitions): the only replica is on node 2", "restart"},
		{"no majority", three("alive", "dead", "silent"), found, nil, Critical, "no_majority 1, down 3, dead 1, silent 1",
			"down orders: the cluster has no quorum", "quorum requires 1 of them"},
		{"a copy far behind", three("alive", "alive", "alive"), found, lags(found[0], 3, 60*core.Second),
			Degraded, "at_risk 1, behind 1", "at_risk orders: the replica on node 3 is lagging", "catch up"},
		{"a copy a moment behind", three("alive", "alive", "alive"), found, lags(found[0], 3, 300*core.Millisecond),
			OK, "", "", ""},
		{"a damaged only copy", three("alive", "alive", "alive"), found, []from{{2, ReplicaReport{ID: found[1].ID, Local: &Ends{Damage: "12 entries"}}}},
			Degraded, "damaged 1", "damaged mails: node 2: 12 entries", stepRepair},
	} {
		h := looked(c.nodes, c.found, answering(c.nodes, c.said...))
		var reasons, look []string
		for _, r := range h.Reasons {
			reasons = append(reasons, fmt.Sprint(r.Kind, " ", r.Count))
		}
		for _, l := range h.Look {
			look = append(look, l.State+" "+strings.Join(l.Names, ", ")+": "+l.Why)
		}
		told := strings.Join(look, "; ")
		for part := range strings.SplitSeq(c.look, "; ") {
			if !strings.Contains(told, part) {
				t.Errorf("%s: %q lacks %q", c.what, told, part)
			}
		}
		if got := strings.Join(reasons, ", "); h.Verdict != c.verdict || got != c.reasons || !strings.Contains(strings.Join(h.Next, "; "), c.next) {
			t.Errorf("%s: %s because of %q, next %q; should be %s, %q, %q", c.what, h.Verdict, got, h.Next, c.verdict, c.reasons, c.next)
		}
	}
}

func TestHealthNamesInternalTopicsLast(t *testing.T) {
	var streams []*core.Stream
	for _, topic := range []string{"__consumer_offsets", "__transaction_state", "orders", "payments"} {
		streams = append(streams, on("kafka/"+topic+"/0", core.Majority(3), false, 1, 2, 3))
	}
	nodes := three("alive", "alive", "dead")
	got := looked(nodes, streams, answering(nodes)).Look
	if want := []string{"orders", "payments", "__consumer_offsets"}; len(got) != 1 || !slices.Equal(got[0].Names, want) {
		t.Fatalf("got %+v, want one line with the names %q", got, want)
	}
	if got[0].Internal != 2 {
		t.Errorf("got %d internal topics, want 2", got[0].Internal)
	}
}

func TestHealthOmitsInternalStreamsThatEndWithTheirNode(t *testing.T) {
	owned := func(name string, owner core.NodeID) *core.Stream {
		st := on("amqp/q/%2F/"+name, core.Single(core.FlushLazy), true, 3)
		st.Owner.Node = owner
		return st
	}
	nodes := three("alive", "alive", "dead")
	streams := []*core.Stream{owned("amq.mqtt.relay.own", 3), owned("amq.mqtt.relay.moved", 1), owned("exclusive", 3)}
	got := looked(nodes, streams, answering(nodes)).Look
	if want := []string{"exclusive", "amq.mqtt.relay.moved"}; len(got) != 1 || !slices.Equal(got[0].Names, want) {
		t.Errorf("got %+v, want one line with the names %q", got, want)
	}
}

func TestDrainingNodeIsAWarningWithARemedy(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	nodes[2].Draining = true
	h := looked(nodes, nil, answering(nodes))
	if h.Verdict != OK || len(h.Warnings) != 1 || h.Warnings[0].Kind != "draining" ||
		!strings.HasSuffix(h.Warnings[0].Text, "trine node undrain 3") {
		t.Errorf("got %s with the warnings %v, want ok with one about node 3", h.Verdict, h.Warnings)
	}
}
