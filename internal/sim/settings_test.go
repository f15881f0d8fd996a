package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

// The streams whose settings change.
const (
	tunedLog      = "tuned-log"
	tunedQueue    = "tuned-queue"
	tunedRetained = "tuned-retention"
)

// settingsFaults are the faults that occur while the settings change.
var settingsFaults = []string{"kill", "kill of all", "power cut", "pause", "cut off", "reset", "full disk", "slow flush"}

func TestSeedsPutChangedSettingsIntoEffect(t *testing.T) {
	t.Parallel()
	fired, played := eachSeedWith(t, 16, settingsFaults, runSettings)
	if changes := fired["settings changed"]; changes < 3*played {
		t.Errorf("%d seeds changed settings only %d times", played, changes)
	}
}

// runSettings changes settings while nodes fail. It then checks by their behavior that all replicas use the last ones.
func runSettings(seed uint64, v Variant) *Report {
	return run(seed, v.Trace, "", func(r *runner) {
		w := r.w
		r.only = settingsFaults
		if !r.begin() {
			return
		}
		for _, name := range []string{tunedLog, tunedQueue, tunedRetained} {
			s := r.subject(name, core.InSync(3, 2, core.FlushLazy), name == tunedQueue)
			w.unsure[name] = true
			if !r.define(s) {
				return
			}
		}
		tuned := r.subjects
		r.subjects = nil // they get no clients
		w.After(w.between(0, core.Second), r.fault)
		for range 60 {
			if n, s := w.Nodes[w.rng.IntN(3)], tuned[w.rng.IntN(3)]; n.runs() && n.Member {
				r.changeSettings(n, s)
			}
			w.Run(w.between(0, 200*core.Millisecond))
		}
		r.heal()
		w.Run(5 * core.Second)
		for _, check := range []func(){r.checkFlush, r.checkLengthLimit, r.checkRetention, r.checkMinInSync} {
			if r.awaitInSync(tunedLog, tunedQueue, tunedRetained) {
				check()
			}
		}
	})
}

func (r *runner) changeSettings(n *Node, s *subject) {
	rng := r.w.rng
	a := &core.Alteration{Policy: new(core.InSync(3, 1+rng.IntN(3), core.Flush(min(1, rng.IntN(3)))))}
	switch s.name {
	case tunedQueue:
		a.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, LengthMax: 1 + rng.Int64N(8), DropHead: true}
	case tunedRetained:
		a.Keep = &core.Keep{MsMax: 1000 * rng.Int64N(2)}
	}
	n.Ask(&request.Append{Appends: []core.Append{{Stream: s.id, To: &outcome{}, Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
	n.Ask(&request.Alter{Name: s.name, Args: a, Done: func(_ *core.Stream, err error) {
		if err == nil {
			r.w.fired("settings changed")
		}
	}})
}

// awaitInSync waits until every node sees a leader and only in-sync replicas for the named streams.
func (r *runner) awaitInSync(names ...string) bool {
	ok := r.w.Until(longestProbation, func() bool {
		for _, n := range r.w.Nodes {
			for _, name := range names {
				if s := n.Streams[name]; !n.Member || s == nil || s.Leader == 0 || s.InSyncCount() < len(s.Members) {
					return false
				}
			}
		}
		return true
	})
	if !ok {
		r.fail(Stuck, "the replicas of %v are not in sync", names)
	}
	r.w.Run(core.Second)
	return ok
}

// appendTo appends records through node 1, and returns the stream.
func (r *runner) appendTo(name string, records int) *core.Stream {
	s := r.w.Nodes[0].Streams[name]
	for range records {
		if err := serves(r.w, r.w.Nodes[0], s, 5*core.Second); err != nil {
			r.fail(Stuck, "append to %s: %v", name, err)
		}
	}
	return s
}

// losePower ends a node's process, and drops all its unflushed writes.
func (n *Node) losePower() { n.end("power cut", func() *vfs.MemFS { return n.fs.Crash(1, 0) }) }

// storedRange returns the first offset on a node's disk, and the offset after the last. Both are 0 without entries.
func (n *Node) storedRange(s *core.Stream) (first, end core.Offset) {
	for next := core.Index(0); ; {
		entries, err := n.j.Load(core.Load{Stream: s.ID, ByIndex: true, Index: next, BytesMax: 1 << 20})
		core.Assert(err == nil, "failed to read %s on node %d: %v", s.Name, n.ID, err)
		if len(entries) == 0 {
			return first, end
		}
		if next == 0 {
			first = entries[0].Base
		}
		last := &entries[len(entries)-1]
		next, end = last.Index+1, last.Next()
	}
}

// checkFlush cuts the power of some nodes. The others keep running for the later checks.
func (r *runner) checkFlush() {
	s := r.appendTo(tunedLog, 3*r.w.rng.IntN(2))
	if s.Policy.Flush == core.FlushLazy {
		return
	}
	for _, i := range r.w.rng.Perm(3)[:1+r.w.rng.IntN(3)] {
		n := r.w.Nodes[i]
		_, before := n.storedRange(s)
		n.losePower()
		r.start(n)
		if _, after := n.storedRange(s); after != before {
			r.fail(Differs, "node %d has %d of %d records after a power failure, although the policy requires flushes", n.ID, after, before)
		}
	}
}

// checkLengthLimit lets each replica lead, and overfills the queue.
func (r *runner) checkLengthLimit() {
	for _, n := range r.w.Nodes {
		r.w.Until(longestProbation, func() bool { return !n.info(n.ID).Health.Demoted })
		n.Ask(&request.Move{Name: tunedQueue, To: []core.NodeID{n.ID, n.ID%3 + 1, (n.ID+1)%3 + 1}, Done: func(error) {}})
		if !r.w.Until(core.Minute, func() bool { return n.Streams[tunedQueue].Leader == n.ID }) {
			r.fail(Stuck, "node %d does not become the leader of %s", n.ID, tunedQueue)
		}
		r.awaitInSync(tunedQueue)
		s, ready := r.appendTo(tunedQueue, 10), int64(-1)
		n.Ask(&request.Inspect{Args: &core.InspectAsk{Stream: s.ID}, Done: func(info core.QueueInfo, _ error) { ready = info.Ready }})
		r.w.Run(core.Second)
		if limit := s.Queue.LengthMax; limit > 0 && ready != limit {
			r.fail(Differs, "node %d keeps %d messages with a limit of %d", n.ID, ready, limit)
		}
	}
}

func (r *runner) checkRetention() {
	s := r.appendTo(tunedRetained, 1)
	_, end := r.w.Nodes[0].storedRange(s)
	for range 16 {
		r.w.Run(5 * core.Second)
		r.appendTo(tunedRetained, 1)
		for _, n := range r.w.Nodes {
			if err := n.j.Clean(n.now().Wall, 0); err != nil {
				r.fail(Stuck, "clean the disk of node %d: %v", n.ID, err)
			}
		}
	}
	for _, n := range r.w.Nodes {
		first, last := n.storedRange(s)
		if deleted := first >= end || last == 0; deleted != (s.Keep.MsMax > 0) {
			r.fail(Differs, "node %d: record %d is deleted: %t, with a retention of %d ms", n.ID, end-1, deleted, s.Keep.MsMax)
		}
	}
}

// checkMinInSync stops each node in turn.
func (r *runner) checkMinInSync() {
	for _, n := range r.w.Nodes {
		n.Kill("test")
		r.w.Run(5 * core.Second)
		other := r.w.Nodes[n.ID%3]
		s := other.Streams[tunedLog]
		err := serves(r.w, other, s, 3*core.Second)
		if accepted := err == nil; accepted != (s.Policy.MinInSync <= 2) {
			r.fail(Differs, "append without node %d, with a minimum of %d in-sync replicas: %v", n.ID, s.Policy.MinInSync, err)
		}
		r.start(n)
		r.awaitInSync(tunedLog)
	}
}

// changePolicy changes a stream's policy through a node, and waits for the result.
func changePolicy(n *Node, name string, p core.Policy) error {
	var result error = core.Fail("alter", core.Unknown, "no response")
	done := false
	n.Ask(&request.Alter{Name: name, Args: &core.Alteration{Policy: &p}, Done: func(_ *core.Stream, err error) { result, done = err, true }})
	n.w.Until(10*core.Second, func() bool { return done })
	return result
}

func TestEnablingFlushesProtectsEarlierRecords(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		replicas      int
		before, after func(*Node)
	}{
		"power fails after the change":  {1, func(*Node) {}, (*Node).losePower},
		"power fails before the change": {2, (*Node).losePower, func(*Node) {}},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, 1, 3)
			r, master := &runner{w: w}, w.Nodes[1]
			define(t, w, master, core.Definition{Name: "s", Policy: core.Pair(tt.replicas, 1, core.FlushLazy), At: []core.NodeID{2}})
			r.awaitInSync("s")
			s := r.appendTo("s", 10)
			tt.before(master)
			if err := changePolicy(w.Nodes[0], "s", core.Pair(tt.replicas, 1, core.FlushEach)); err != nil {
				t.Fatal(err)
			}
			w.Run(50 * core.Millisecond)
			tt.after(master)
			r.start(master)
			r.awaitInSync("s")
			if _, end := master.storedRange(s); end != 10 || len(r.broken) > 0 {
				t.Errorf("the master has %d of 10 records; findings: %v", end, r.broken)
			}
		})
	}
}
