package forecast

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
)

// cluster gives n nodes, the first three of them voters, as node self sees them while some are away.
func cluster(n int, self core.NodeID, away ...core.NodeID) []core.NodeInfo {
	var ns []core.NodeInfo
	voting := 0
	for i := range n {
		id := core.NodeID(i + 1)
		up := !slices.Contains(away, id)
		voter := i < 3 && (n != 2 || i == 0)
		if voter && up {
			voting++
		}
		ns = append(ns, core.NodeInfo{Peer: core.Peer{Node: id, Disk: core.DiskID(id)}, Alive: up, Self: id == self, Voter: voter,
			Health: core.Health{Reported: true}})
	}
	if n > 1 && voting < 2 && n != 2 || voting == 0 {
		ns[self-1].Doubted = true
	}
	return ns
}

// kept gives a stream of a policy on the nodes from first on. The first that lives and may lead does, and what is
// away is in sync no longer, as the catalog has it after a fence.
func kept(p core.Policy, nodes []core.NodeInfo, first int) *core.Stream {
	s := &core.Stream{Definition: core.Definition{Name: "s", Policy: p}}
	in := 0
	for i := range min(p.Copies, len(nodes)) {
		n := &nodes[(first+i)%len(nodes)]
		s.Members = append(s.Members, core.Member{Node: n.Node, Disk: n.Disk, InSync: n.Alive || p.Raft()})
		if n.Alive {
			in++
		}
	}
	for _, m := range s.Members {
		if NewOutlook(nodes).Alive(m.Disk) && (p.Election != core.ElectNone || m == s.Members[0]) {
			s.Leader = m.Node
			break
		}
	}
	if in == 0 {
		s.Members[0].InSync = true // who left last
	}
	return s
}

// quiesced is the survey of a leader whose replicas have everything.
var quiesced = &core.Survey{Leads: true}

// TestEveryModeSaysWhatItPromises is the table of docs/MODES.md: what a stream of each mode does on nodes 1 to 3 of four
// while some are dead, what one more death means, and for whom it waits.
func TestEveryModeSaysWhatItPromises(t *testing.T) {
	modes := map[string]core.Policy{
		"classic queue":                       core.Single(core.FlushEach),
		"mirrored queue":                      core.Mirror(3, core.FlushEach),
		"quorum queue":                        core.Majority(3),
		"Kafka topic, rf 3, min.insync 2":     core.InSync(3, 2, core.FlushLazy),
		"Kafka topic, rf 3, min.insync 1":     core.InSync(3, 1, core.FlushLazy),
		"Kafka topic, rf 3, min.insync 3":     core.InSync(3, 3, core.FlushLazy),
		"Kafka topic, rf 1":                   core.InSync(1, 1, core.FlushLazy),
		"Kafka topic, rf 3, majority":         core.Majority(3),
		"RocketMQ master":                     core.Single(core.FlushLazy),
		"RocketMQ master and async slave":     core.Primary(2, core.FlushLazy),
		"RocketMQ master and sync slave":      core.Pair(2, 1, core.FlushLazy),
		"RocketMQ master and strict slave":    core.Pair(2, 2, core.FlushLazy),
		"RocketMQ sync slave that takes over": core.InSync(2, 1, core.FlushLazy),
		"RocketMQ DLedger":                    core.Majority(3),
	}
	type want struct {
		now, next Service
		loses     Loss
		survives  int
		short     int
		waits     string
	}
	none, waits1 := "[]", "[1]"
	single := []want{{Serving, Stopped, LosesAll, 0, 0, none}, {Stopped, Stopped, LosesAll, 0, 1, waits1}, {Serving, Stopped, LosesAll, 0, 0, none}}
	majority := []want{{Serving, Serving, LosesNothing, 1, 0, none}, {Serving, Stopped, LosesNothing, 0, 1, none}, {Stopped, Stopped, LosesUnknown, 0, 2, "[1 2]"}}
	for name, w := range map[string][]want{ // all alive; node 1 dead; nodes 1 and 2 dead, or of two copies the second
		"classic queue":                       single,
		"RocketMQ master":                     single,
		"Kafka topic, rf 1":                   {single[0], single[1], single[2]},
		"quorum queue":                        majority,
		"Kafka topic, rf 3, majority":         majority,
		"RocketMQ DLedger":                    majority,
		"mirrored queue":                      {{Serving, Serving, LosesNothing, 1, 0, none}, {Serving, Stopped, LosesNothing, 0, 1, none}, {Stopped, Stopped, LosesLatest, 0, 2, "[1 2]"}},
		"Kafka topic, rf 3, min.insync 1":     {{Serving, Serving, LosesNothing, 1, 0, none}, {Serving, Stopped, LosesNothing, 0, 1, none}, {Stopped, Stopped, LosesLatest, 0, 2, "[1 2]"}},
		"Kafka topic, rf 3, min.insync 2":     {{Serving, Serving, LosesNothing, 1, 0, none}, {Serving, Stopped, LosesNothing, 0, 1, none}, {Stopped, Stopped, LosesLatest, 0, 2, "[1 2]"}},
		"Kafka topic, rf 3, min.insync 3":     {{Serving, ReadOnly, LosesNothing, 0, 0, none}, {ReadOnly, Stopped, LosesNothing, 0, 1, waits1}, {Stopped, Stopped, LosesLatest, 0, 2, "[1 2]"}},
		"RocketMQ master and async slave":     {{Serving, ReadOnly, LosesLatest, 0, 0, none}, {ReadOnly, Stopped, LosesLatest, 0, 1, waits1}, {Serving, Stopped, LosesLatest, 0, 1, none}},
		"RocketMQ master and sync slave":      {{Serving, ReadOnly, LosesNothing, 0, 0, none}, {ReadOnly, Stopped, LosesLatest, 0, 1, waits1}, {Serving, Stopped, LosesLatest, 0, 1, none}},
		"RocketMQ master and strict slave":    {{Serving, ReadOnly, LosesNothing, 0, 0, none}, {ReadOnly, Stopped, LosesLatest, 0, 1, waits1}, {ReadOnly, Stopped, LosesLatest, 0, 1, "[2]"}},
		"RocketMQ sync slave that takes over": {{Serving, Serving, LosesNothing, 1, 0, none}, {Serving, Stopped, LosesLatest, 0, 1, none}, {Serving, Stopped, LosesLatest, 0, 1, none}},
	} {
		p, known := modes[name]
		if !known {
			t.Fatalf("no mode %s", name)
		}
		away := [][]core.NodeID{nil, {1}, {1, 2}}
		if p.Copies < 3 {
			away[2] = []core.NodeID{2}
		}
		for i, dead := range away {
			ns := cluster(4, 4, dead...)
			got := NewOutlook(ns).Promise(kept(p, ns, 0), quiesced)
			is := want{got.Now, got.Next, got.Loses, got.Survives, got.Short, fmt.Sprint(got.WaitsFor)}
			if is != w[i] {
				t.Errorf("%s without %v: %+v, should be %+v", name, dead, is, w[i])
			}
		}
	}
}

// TestACopyThatIsFarBehindCannotStandIn: a quorum queue whose third copy lacks much does not survive a node.
func TestACopyThatIsFarBehindCannotStandIn(t *testing.T) {
	ns := cluster(3, 1)
	behind := progress(voter(1), voter(2), lagging(3))
	for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy)} {
		got := NewOutlook(ns).Promise(kept(p, ns, 0), behind)
		if got.Now != Serving || got.Next == Serving || got.Survives != 0 || got.Short != 1 {
			t.Errorf("%s: %+v", p.Mode(), got)
		}
	}
}

// TestAnEmptyDiskIsNoCopy: the node is back, and what it had is not.
func TestAnEmptyDiskIsNoCopy(t *testing.T) {
	ns := cluster(3, 1)
	s := kept(core.Single(core.FlushEach), ns, 1)
	ns[1].Disk = 77
	s.Leader = 0
	if got := NewOutlook(ns).Promise(s, nil); got.Now != Stopped || !slices.Equal(got.WaitsFor, []core.NodeID{2}) {
		t.Errorf("%+v", got)
	}
}

// TestANodeWithoutAMajorityPromisesLittle: only what lives on it alone, and elects nobody, goes on.
func TestANodeWithoutAMajorityPromisesLittle(t *testing.T) {
	ns := cluster(3, 1)
	ns[1].Silent, ns[2].Silent, ns[0].Doubted = true, true, true // nobody is fenced
	o := NewOutlook(ns)
	if o.Majority() {
		t.Error("one of three is a majority")
	}
	for _, c := range []struct {
		p    core.Policy
		want Service
	}{{core.Single(core.FlushEach), Serving}, {core.Primary(2, core.FlushLazy), Serving}, {core.Pair(2, 1, core.FlushLazy), ReadOnly},
		{core.Majority(3), Stopped}, {core.Mirror(3, core.FlushEach), Stopped}, {core.InSync(3, 2, core.FlushLazy), Stopped}} {
		s := kept(c.p, cluster(3, 1), 0)
		got := o.Promise(s, nil)
		if got.Now != c.want {
			t.Errorf("%s: %+v", c.p.Mode(), got)
		}
		if c.want == Stopped && (got.Needs != 1 || !slices.Equal(got.WaitsFor, []core.NodeID{2, 3})) {
			t.Errorf("%s waits for %d of %v", c.p.Mode(), got.Needs, got.WaitsFor)
		}
	}
}

// TestSurvivesIsWhatAnyFurtherDeathsLeave compares the number with every set of deaths.
func TestSurvivesIsWhatAnyFurtherDeathsLeave(t *testing.T) {
	for _, p := range []core.Policy{core.Single(core.FlushEach), core.Mirror(3, core.FlushEach), core.Mirror(5, core.FlushEach), core.Majority(3), core.Majority(5),
		core.InSync(3, 2, core.FlushLazy), core.InSync(5, 2, core.FlushLazy), core.InSync(2, 1, core.FlushLazy)} {
		for n := 1; n <= 5; n++ {
			ns := cluster(n, 1)
			s := kept(p, ns, 0)
			said := NewOutlook(ns).Promise(s, nil).Survives
			least := n
			for set := 1; set < 1<<n; set++ {
				var dead []core.NodeID
				for i := range n {
					if set>>i&1 == 1 {
						dead = append(dead, core.NodeID(i+1))
					}
				}
				self := core.NodeID(1)
				for self < core.NodeID(n) && slices.Contains(dead, self) {
					self++
				}
				left := cluster(n, self, dead...)
				if NewOutlook(left).Promise(kept(p, left, 0), nil).Now != Serving {
					least = min(least, len(dead)-1)
				}
			}
			if said != least {
				t.Errorf("%s %d on %d nodes: survives %d, should be %d", p.Mode(), p.Copies, n, said, least)
			}
		}
	}
}

func BenchmarkPromisesOf10000Streams(b *testing.B) {
	ns := cluster(5, 1, 2)
	var all []*core.Stream
	for i := range 10000 {
		all = append(all, kept([]core.Policy{core.Majority(3), core.Single(core.FlushEach), core.InSync(3, 2, core.FlushLazy)}[i%3], ns, i))
	}
	b.ReportAllocs()
	for b.Loop() {
		o := NewOutlook(ns)
		for _, s := range all {
			o.Promise(s, nil)
		}
	}
}
