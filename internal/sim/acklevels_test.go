package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// levelProducer appends single records at a node, and remembers the end of those that were acknowledged.
type levelProducer struct {
	t        *testing.T
	stream   core.StreamID
	answered int
	durable  core.Offset // with core.AckCommit
	written  core.Offset // with core.AckLeader
}

func (p *levelProducer) Appended(token uint64, a core.Appended, err error) {
	if err != nil {
		return
	}
	p.answered++
	if core.Ack(token) == core.AckCommit {
		p.durable = max(p.durable, a.Base+1)
	} else {
		p.written = max(p.written, a.Base+1)
	}
}

func (p *levelProducer) send(n *Node, level core.Ack) {
	n.Ask(&request.Append{Appends: []core.Append{{Stream: p.stream, Origin: core.OriginClient, Ack: level, To: p, Token: uint64(level),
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

func TestRecordsAcknowledgedByTheLeaderSurviveAKill(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*runner, *levelProducer){
		"alone":          func(*runner, *levelProducer) {},
		"after acks=all": func(r *runner, p *levelProducer) { p.send(r.w.Nodes[0], core.AckCommit) },
		"new leader": func(r *runner, p *levelProducer) {
			r.w.Nodes[2].StallDisk() // keeps the next record uncommitted
			p.send(r.w.Nodes[0], core.AckCommit)
			r.w.Run(10 * core.Millisecond)
			r.w.Nodes[0].Kill("test")
			r.start(r.w.Nodes[0])
		},
	} {
		for _, replicas := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s, replicas=%d", name, replicas), func(t *testing.T) {
				w := start(t, 1, 3)
				r := &runner{w: w}
				st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.InSync(replicas, 1, core.FlushEach), At: []core.NodeID{1}})
				r.awaitInSync("s")
				p := &levelProducer{t: t, stream: st.ID}
				p.send(w.Nodes[0], core.AckCommit) // creates the log on each disk
				w.Run(11 * core.Second)
				prepare(r, p)
				w.SlowDisks(20 * core.Millisecond)
				for deadline := w.Now() + 30*core.Second; p.written == 0; {
					if w.Now() > deadline {
						t.Fatal("no record was acknowledged")
					}
					p.send(w.Nodes[0], core.AckLeader)
					w.Until(core.Millisecond, func() bool { return p.written > 0 })
				}
				for _, n := range w.Nodes {
					n.Kill("test")
				}
				var stored core.Offset
				for _, n := range w.Nodes[:replicas] {
					r.start(n)
					_, end := n.storedRange(st)
					stored = max(stored, end)
				}
				if stored < p.written {
					t.Errorf("the longest log ends at %d, but %d records were acknowledged", stored, p.written)
				}
			})
		}
	}
}

// These are the policies of RocketMQ's modes single and async, with SYNC_FLUSH and ASYNC_FLUSH.
func TestRecordsCommittedByTheLeaderAloneSurviveAKill(t *testing.T) {
	t.Parallel()
	for _, policy := range []core.Policy{core.Single(core.FlushEach), core.Single(core.FlushLazy),
		core.Primary(2, core.FlushEach), core.Primary(2, core.FlushLazy)} {
		w := start(t, 1, 3)
		r, leader := &runner{w: w}, w.Nodes[0]
		st := define(t, w, leader, core.Definition{Name: "s", Policy: policy, At: []core.NodeID{1}})
		r.awaitInSync("s")
		w.SlowDisks(20 * core.Millisecond)
		p := &levelProducer{t: t, stream: st.ID}
		p.send(leader, core.AckCommit)
		if !w.Until(core.Second, func() bool { return p.durable > 0 }) {
			t.Fatalf("%+v: the record was not acknowledged", policy)
		}
		leader.Kill("test")
		r.start(leader)
		if _, end := leader.storedRange(st); end < p.durable {
			t.Errorf("%+v: the log ends at %d, but %d records were acknowledged", policy, end, p.durable)
		}
	}
}

func TestLeaderAcknowledgmentWaitsForNoFlush(t *testing.T) {
	t.Parallel()
	const records, flush = 20, 80 * core.Millisecond
	for name, first := range map[string]core.Ack{"alone": core.AckLeader, "long after acks=all": core.AckCommit} {
		t.Run(name, func(t *testing.T) {
			w := start(t, 1, 3)
			r, leader := &runner{w: w}, w.Nodes[0]
			st := define(t, w, leader, core.Definition{Name: "s", Policy: core.InSync(3, 2, core.FlushEach), At: []core.NodeID{1}})
			r.awaitInSync("s")
			p := &levelProducer{t: t, stream: st.ID}
			p.send(leader, first)
			w.Run(11 * core.Second)
			p.send(leader, core.AckLeader) // a change of the write path takes a flush
			w.Run(100 * core.Millisecond)
			w.SlowDisks(flush)
			began := w.Now()
			for range records {
				answered := p.answered
				p.send(leader, core.AckLeader)
				w.Until(core.Second, func() bool { return p.answered > answered })
			}
			if took := w.Now() - began; took >= flush {
				t.Errorf("%d records, one at a time, took %d ms", records, took/core.Millisecond)
			}
		})
	}
}

func TestLeaderAcknowledgmentWaitsForNoFollowerBesideCommittedRecords(t *testing.T) {
	t.Parallel()
	const flush = 80 * core.Millisecond
	w := start(t, 1, 3)
	r, leader := &runner{w: w}, w.Nodes[0]
	st := define(t, w, leader, core.Definition{Name: "s", Policy: core.InSync(3, 2, core.FlushEach), At: []core.NodeID{1}})
	r.awaitInSync("s")
	w.Nodes[1].SlowDisk(flush)
	w.Nodes[2].SlowDisk(flush)
	p := &levelProducer{t: t, stream: st.ID}
	p.send(leader, core.AckCommit)
	p.send(leader, core.AckLeader)
	w.Run(flush / 2)
	if p.written != 2 || p.durable != 0 {
		t.Errorf("acknowledged up to offset %d with acks=1 and %d with acks=all, want 2 and 0", p.written, p.durable)
	}
}
