package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
)

// levelProducer appends single records at a node, and remembers the end of those that were acknowledged with core.AckCommit.
type levelProducer struct {
	t        *testing.T
	stream   core.StreamID
	answered int
	durable  core.Offset
}

func (p *levelProducer) Appended(token uint64, a core.Appended, err error) {
	if err != nil {
		return
	}
	p.answered++
	if core.Ack(token) == core.AckCommit {
		p.durable = max(p.durable, a.Base+1)
	}
}

func (p *levelProducer) send(n *Node, level core.Ack) {
	n.Ask(&shard.Ask{Appends: []core.Append{{Stream: p.stream, Origin: core.OriginClient, Ack: level, To: p, Token: uint64(level),
		Batch: batch(p.t, "x")}}})
}

func TestCommittedRecordsSurviveAPowerFailureBesideUnflushedOnes(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= uint64(max(scaled(90), 15)); seed++ {
		w := start(t, seed, 3)
		policy := []core.Policy{core.InSync(1, 1, core.FlushEach), core.InSync(3, 1, core.FlushEach), core.InSync(3, 2, core.FlushEach)}[seed%3]
		r, leader := &runner{w: w}, w.Nodes[0]
		st := define(t, w, leader, core.Definition{Name: "s", Policy: policy, At: []core.NodeID{1}})
		r.awaitInSync("s")
		p := &levelProducer{t: t, stream: st.ID}
		for range 2 + w.rng.IntN(4) {
			w.Run([]core.Time{core.Millisecond, 11 * core.Second}[w.rng.IntN(2)]) // the longer pause lets the leader leave the synced path
			level := []core.Ack{core.AckCommit, core.AckLeader}[w.rng.IntN(2)]
			for range 1 + w.rng.IntN(20) {
				p.send(leader, core.AckLeader)
				p.send(leader, level)
				w.Run(w.between(0, 2*core.Millisecond))
			}
		}
		for _, n := range w.Nodes {
			n.losePower()
		}
		for _, n := range w.Nodes {
			r.start(n)
		}
		r.awaitInSync("s")
		w.Run(core.Second)
		if _, end := leader.storedRange(st); end < p.durable || len(r.broken) > 0 {
			t.Errorf("seed %d: the log ends at %d, but %d records were committed; findings: %v", seed, end, p.durable, r.broken)
		}
	}
}

func TestLeaderAcknowledgmentWaitsForNoFlush(t *testing.T) {
	t.Parallel()
	const records, flush = 20, 80 * core.Millisecond
	for _, mixed := range []bool{false, true} {
		t.Run(fmt.Sprint("mixed=", mixed), func(t *testing.T) {
			w := start(t, 1, 3)
			r, leader := &runner{w: w}, w.Nodes[0]
			st := define(t, w, leader, core.Definition{Name: "s", Policy: core.InSync(3, 2, core.FlushEach), At: []core.NodeID{1}})
			r.awaitInSync("s")
			p := &levelProducer{t: t, stream: st.ID}
			p.send(leader, core.AckLeader)
			w.Run(100 * core.Millisecond)
			w.SlowDisks(flush)
			if mixed {
				p.send(leader, core.AckCommit)
			}
			began := w.Now()
			for i := range records {
				p.send(leader, core.AckLeader)
				w.Until(core.Second, func() bool { return p.answered > i+1 })
			}
			if took := w.Now() - began; took >= flush {
				t.Errorf("%d records, one at a time, took %d ms", records, took/core.Millisecond)
			}
		})
	}
}
