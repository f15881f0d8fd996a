package sim

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/journal/vfs"
)

func startThreeNodes(t *testing.T) *World {
	w := NewWorld(1, 3)
	for _, n := range w.Nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if !w.Until(10*core.Second, func() bool { return w.Nodes[0].Member && w.Nodes[1].Member && w.Nodes[2].Member }) {
		t.Fatal("the nodes formed no cluster")
	}
	return w
}

// appendAll submits appends in one step, and returns their errors in the same order.
func appendAll(t *testing.T, w *World, n *Node, appends ...core.Append) []error {
	t.Helper()
	outcomes, errs := make([]outcome, len(appends)), make([]error, len(appends))
	for i := range appends {
		appends[i].To = &outcomes[i]
	}
	n.Ask(&request.Append{Appends: appends})
	for i := range outcomes {
		if !w.Until(20*core.Second, func() bool { return len(outcomes[i].errs) > 0 }) {
			t.Fatalf("append %d was not answered", i)
		}
		errs[i] = outcomes[i].errs[0]
	}
	return errs
}

func recordOfSize(stream core.StreamID, size int) core.Append {
	return core.Append{Stream: stream, Records: []core.Record{{Stamp: -1, Value: make([]byte, size)}}}
}

func TestOversizeWritesAreRefusedWithoutAffectingOthers(t *testing.T) {
	w := startThreeNodes(t)
	id := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}}).ID
	ledEverywhere(w, "s")
	huge := make([]byte, core.EntryBytesMax+1)
	for _, n := range w.Nodes[:2] {
		errs := appendAll(t, w, n, recordOfSize(id, 1), core.Append{Stream: id, Batch: huge},
			core.Append{Stream: id, Records: []core.Record{{Headers: []core.Header{{Key: "x-death", Value: huge}}}}}, recordOfSize(id, 1))
		if errs[0] != nil || errs[3] != nil || core.KindOf(errs[1]) != core.TooLarge || core.KindOf(errs[2]) != core.TooLarge ||
			!strings.Contains(errs[1].Error(), "exceed the limit") {
			t.Errorf("node %d: %v", n.ID, errs)
		}
	}
	var results []error
	for _, value := range [][]byte{huge, {1}} {
		w.Nodes[1].Ask(&request.Put{Changes: []core.Change{{Key: "document", Value: value}},
			Done: func(_ core.Revision, err error) { results = append(results, err) }})
	}
	if !w.Until(5*core.Second, func() bool { return len(results) == 2 }) || core.KindOf(results[0]) != core.TooLarge || results[1] != nil {
		t.Errorf("metadata updates: %v", results)
	}
}

func TestLargeDeliveriesAndReadsFitIntoMessagesBetweenNodes(t *testing.T) {
	w := startThreeNodes(t)
	const count, size = 3, 22 << 20
	queue := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Single(core.FlushLazy), At: []core.NodeID{1},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	ledEverywhere(w, "q")
	var appends []core.Append
	for range count {
		appends = append(appends, recordOfSize(queue.ID, size))
	}
	appendAll(t, w, w.Nodes[0], appends...)
	c := &consumer{w: w, got: map[string]int{}}
	w.Nodes[1].Ask(&request.Attach{Args: &core.Attach{Stream: queue.ID, Consumer: 1, Messages: count, Bytes: 1 << 30},
		Holder: c, Done: func(error) {}})
	if !w.Until(10*core.Second, func() bool { return len(c.hold) == count }) {
		t.Errorf("the consumer received %d of %d messages", len(c.hold), count)
	}
	var answers []core.ReadAnswer
	w.Nodes[1].Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: queue.ID, BytesMax: 1 << 30}}},
		Done: func(a []core.ReadAnswer) { answers = a }})
	if !w.Until(10*core.Second, func() bool { return answers != nil }) || answers[0].Err != nil || len(answers[0].Batches) == 0 {
		t.Errorf("the read returned %d answers, or no batch", len(answers))
	}
	if w.largest >= 2*size {
		t.Errorf("a message between nodes had %d bytes, want one record at most", w.largest)
	}
}

func TestReadOfABacklogDoesNotWaitForItsMinimum(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		p.partBytesMax = 2500
		for range 4 {
			p.write(1)
			p.write(6)
		}
		for range 2 { // from memory, then from disk
			p.expect(p.read(core.Read{BytesMin: 5000, Wait: core.Minute})(moment), "02000020")
			answer := p.read(core.Read{BytesMin: 5001, Wait: core.Second})
			p.expect(answer(core.Second-moment), "") // the other partitions could still contribute
			p.expect(answer(2*moment), "02000020")
			p.w.Run(longRest)
		}
		p.streams = p.streams[1:2]
		p.expect(p.read(core.Read{BytesMin: 1 << 20, Wait: core.Minute})(moment), "2") // the answer cannot grow
	})
}

func TestReadFromDiskExceedsItsLimitByOneLargeBatchAtMost(t *testing.T) {
	eachShardCount(t, func(p *partitions) {
		p.partBytesMax = 1000
		for _, s := range p.streams[:4] {
			appendAll(p.t, p.w, p.n, recordOfSize(s.ID, 3<<19), recordOfSize(s.ID, 3<<19), recordOfSize(s.ID, 3<<19))
		}
		p.w.Run(longRest)
		for bytesMax, want := range map[int]int{1 << 20: 1, 2 << 20: 2, 8 << 20: 4} {
			if got := p.read(core.Read{BytesMax: bytesMax})(core.Second); strings.Count(got, "1") != want {
				p.t.Errorf("a read of %d bytes returned %q, want %d batches", bytesMax, got, want)
			}
		}
	})
}

func TestCorruptReplicaIsRepairedFromAnEntryThatIsSlowToSend(t *testing.T) {
	const size = 6 << 20
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.InSync(2, 1, core.FlushLazy), At: []core.NodeID{1, 2}})
	ledEverywhere(w, "s")
	appendAll(t, w, w.Nodes[0], recordOfSize(st.ID, size))
	w.Run(longRest)
	w.SetBandwidth(1, 2, size/15)

	follower := w.Nodes[1]
	for _, name := range follower.fs.Names() {
		if data, _ := vfs.ReadFile(follower.fs, name, 2*size); len(data) >= size {
			if err := vfs.NewFaultFS(follower.fs).FlipAtRest(name, size/2, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	readable := func() bool {
		var answers []core.ReadAnswer
		follower.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1}}, Copy: true, Here: true},
			Done: func(a []core.ReadAnswer) { answers = a }})
		return w.Until(10*core.Second, func() bool { return answers != nil }) && len(answers[0].Batches) == 1
	}
	if readable() {
		t.Fatal("the replica is not corrupt")
	}
	if w.Run(3 * core.Minute); !readable() {
		t.Errorf("the replica is not repaired after %d bytes were sent", w.filled)
	}
}
