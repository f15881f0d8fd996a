package sim

import (
	"encoding/binary"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// questioned is what the front ends of all nodes were asked about one stream.
type questioned struct {
	w       *World
	t       *testing.T
	asked   uint64
	heard   map[uint64]bool        // a front end was asked
	last    map[string]uint64      // by asker and leader
	newest  core.Epoch             // in which an answer arrived
	since   map[uint64]core.Epoch  // newest when a question was asked
	kinds   map[core.Kind]int      // of the outcomes
	leaders map[core.NodeID]uint64 // who answered
}

// listen has a node's front end answer.
func (q *questioned) listen(n *Node) {
	n.answers = func(a shard.Question) ([]byte, error) {
		id, from := binary.BigEndian.Uint64(a.Body), binary.BigEndian.Uint64(a.Body[8:])
		epoch, way := n.leads(a.Stream.ID), fmt.Sprint(from, n.ID, n.run)
		switch {
		case q.heard[id]:
			q.t.Errorf("question %d was asked twice", id)
		case q.last[way] > id:
			q.t.Errorf("question %d of node %d comes after %d", id, from, q.last[way])
		case epoch == 0:
			q.t.Errorf("question %d was asked of node %d, which does not lead", id, n.ID)
		case epoch < q.since[id]:
			q.t.Errorf("question %d was asked after epoch %d had answered, and reached the leader of epoch %d", id, q.since[id], epoch)
		}
		q.heard[id], q.last[way] = true, id
		if id%5 == 0 {
			return nil, core.Fail("answer", core.Conflict, "question %d", id)
		}
		return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(epoch)), uint64(n.ID)), nil
	}
}

// ask has a node ask, and compares the outcome with what was heard.
func (q *questioned) ask(n *Node, s core.StreamID) {
	q.asked++
	id := q.asked
	q.since[id] = q.newest
	body := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, id), uint64(n.ID))
	n.Ask(&request.Question{Args: &core.Question{Stream: s, Body: body, WaitMax: 2 * core.Second}, Done: func(b []byte, err error) {
		k := core.KindOf(err)
		q.kinds[k]++
		switch {
		case k == core.OK:
			q.newest = max(q.newest, core.Epoch(binary.BigEndian.Uint64(b)))
			q.leaders[core.NodeID(binary.BigEndian.Uint64(b[8:]))]++
		case k == core.Conflict:
			if id%5 != 0 {
				q.t.Errorf("question %d: %v", id, err)
			}
		case k != core.Unknown && q.heard[id]:
			q.t.Errorf("question %d was asked, and the asker is told: %v", id, err)
		}
	}})
}

func leaderOf(t *testing.T, w *World, s core.StreamID) (leader *Node) {
	if !w.Until(10*core.Second, func() bool {
		for _, n := range w.Nodes {
			if n.leads(s) != 0 {
				leader = n
			}
		}
		return leader != nil
	}) {
		t.Fatal("nobody leads")
	}
	return leader
}

// leads returns the epoch in which a node leads a stream; 0: it does not.
func (n *Node) leads(s core.StreamID) core.Epoch {
	if n.up {
		for _, d := range n.sh.Digests() {
			if d.Stream == s && d.Leads {
				return d.Epoch
			}
		}
	}
	return 0
}

// TestQuestionsReachOnlyWhoLeads: whatever happens to the leaders, a question is heard by one of them at
// most, in order, not by a leader whom others replaced before it was asked, and the outcome tells the truth.
func TestQuestionsReachOnlyWhoLeads(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushEach)} {
			w := start(t, seed+1, 3)
			st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{2, 3, 1}})
			ledEverywhere(w, "s")
			q := &questioned{w: w, t: t, heard: map[uint64]bool{}, last: map[string]uint64{},
				since: map[uint64]core.Epoch{}, kinds: map[core.Kind]int{}, leaders: map[core.NodeID]uint64{}}
			for _, n := range w.Nodes {
				q.listen(n)
			}
			for round := range 6 {
				leader := leaderOf(t, w, st.ID)
				for i := range 300 {
					for _, n := range w.Nodes {
						q.ask(n, st.ID)
					}
					w.Run(10 * core.Millisecond)
					switch {
					case i == 20 && round%3 == 0:
						leader.Kill("test")
					case i == 20 && round%3 == 1:
						silence(w, leader.ID, true)
					case i == 20:
						leader.Pause()
					}
				}
				silence(w, leader.ID, false)
				leader.Resume()
				if !leader.up {
					if err := leader.Start(); err != nil {
						t.Fatal(err)
					}
					q.listen(leader)
				}
				w.Run(5 * core.Second)
			}
			t.Logf("%s: %v, answered by %v", p.Mode(), q.kinds, q.leaders)
			if len(q.leaders) < 2 || q.kinds[core.OK] < 1000 || q.kinds[core.Unknown] == 0 {
				t.Errorf("%s: outcomes %v, leaders %v", p.Mode(), q.kinds, q.leaders)
			}
		}
	}
}

func TestAReplacedLeaderIsNeverCertain(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushEach)} {
		w := start(t, 1, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{2, 3, 1}})
		ledEverywhere(w, "s")
		w.Run(20 * core.Second) // the stream is quiesced
		old := leaderOf(t, w, st.ID)
		certain := func() bool {
			var outcomes []error
			old.Ask(&request.Find{Args: &core.Find{Stream: st.ID, Kind: core.FindEnd, Here: true},
				Done: func(_ core.Found, err error) { outcomes = append(outcomes, err) }})
			if !w.Until(2*core.Second, func() bool { return len(outcomes) > 0 }) {
				t.Fatalf("%s: no answer", p.Mode())
			}
			return outcomes[0] == nil
		}
		if !certain() {
			t.Errorf("%s: the leader is not certain", p.Mode())
		}
		silence(w, old.ID, true)
		if !w.Until(5*core.Second, func() bool { return w.Nodes[0].leads(st.ID)+w.Nodes[2].leads(st.ID) != 0 }) {
			t.Fatalf("%s: nobody takes over", p.Mode())
		}
		if certain() {
			t.Errorf("%s: the replaced leader is certain", p.Mode())
		}
	}
}
