package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

const (
	testReserve = 4 << 20
	offsetsName = "offsets" // the stream with the state of consumers
)

// reserveStory is a cluster whose disk reserve is large enough for many writes.
type reserveStory struct {
	*testing.T
	w *World
}

func startReserveStory(t *testing.T) reserveStory {
	t.Parallel()
	w := NewWorld(1, 3)
	w.tiny, w.reserve = false, testReserve
	w.opt.ConsumerState = func(name string) bool { return name == offsetsName }
	startAll(t, w)
	return reserveStory{t, w}
}

func (s reserveStory) define(name string, p core.Policy, queue *core.QueueSettings) *core.Stream {
	st := define(s.T, s.w, s.w.Nodes[0], core.Definition{Name: name, Policy: p, At: []core.NodeID{1, 2, 3}[:p.Copies], Queue: queue})
	ledEverywhere(s.w, name)
	s.w.Run(core.Second)
	return st
}

// send starts to append a record through node 1.
func (s reserveStory) send(st *core.Stream, size int) *outcome {
	o := &outcome{}
	s.w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: o, Records: []core.Record{{Stamp: -1, Value: make([]byte, size)}}}}})
	return o
}

// write appends a record, and stops the test if it times out.
func (s reserveStory) write(st *core.Stream, size int) error {
	s.Helper()
	o := s.send(st, size)
	if !s.w.Until(20*core.Second, func() bool { return len(o.errs) > 0 }) {
		s.Fatalf("a write to %s has no outcome", st.Name)
	}
	return o.errs[0]
}

func (s reserveStory) mustWrite(st *core.Stream, size int) {
	s.Helper()
	if err := s.write(st, size); err != nil {
		s.Fatal(err)
	}
}

// fill leaves less than the reserve on the disks of some nodes.
func (s reserveStory) fill(nodes ...core.NodeID) {
	for _, n := range nodes {
		s.w.Nodes[n-1].FillDisk(testReserve * 7 / 8)
	}
}

// fullNodes are the sets of nodes whose disks are filled. Node 1 is the leader.
var fullNodes = [][]core.NodeID{{1}, {3}, {1, 2}, {2, 3}, {1, 2, 3}}

var reservePolicies = []core.Policy{core.Single(core.FlushLazy), core.Majority(3), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushLazy)}

func eachFullDisk(t *testing.T, test func(s reserveStory, p core.Policy, full []core.NodeID)) {
	t.Parallel()
	for _, p := range reservePolicies {
		for _, full := range fullNodes {
			t.Run(fmt.Sprint(p.Mode(), full), func(t *testing.T) { test(startReserveStory(t), p, full) })
		}
	}
}

// The disks fill while a message is in flight, so they refuse it at first.
func TestQueueCanBeEmptiedWhileDisksAreFull(t *testing.T) {
	eachFullDisk(t, func(s reserveStory, p core.Policy, full []core.NodeID) {
		st := s.define("queue", p, &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1})
		const stored = 5
		for range stored {
			s.mustWrite(st, 100)
		}
		s.fill(full...)
		for range 30 {
			s.send(st, 100)
			s.w.Run(100 * core.Millisecond)
		}
		c := watch(s.w, s.w.Nodes[1], st, 1, 100)
		if s.w.Run(core.Second); len(c.lends) < stored {
			s.Fatalf("got %d of %d messages", len(c.lends), stored)
		}
		c.settle(core.Verdict{From: 0, To: c.lends[len(c.lends)-1].Offset, Outcome: core.Accept})
		s.w.Run(core.Second)
		c.leave()
		if again := watch(s.w, s.w.Nodes[2], st, 2, 100); len(again.active) == 0 || len(again.lends) > 0 {
			s.Errorf("the next consumer got %d acknowledged messages and the status %v", len(again.lends), again.active)
		}
	})
}

func TestOffsetsAreStoredWhileDisksAreFull(t *testing.T) {
	eachFullDisk(t, func(s reserveStory, p core.Policy, full []core.NodeID) {
		log := s.define("log", p, nil)
		s.mustWrite(log, 100)
		s.fill(full...)
		s.send(log, 100)
		s.w.Run(core.Millisecond)
		stored := errWaits
		update := core.TrackRequest{Stream: log.ID, Update: core.Tracking{Offsets: []core.Tracked{{Name: "reader", Value: 1}}}}
		s.w.Nodes[1].Ask(&request.Track{Args: &update, Done: func(_ core.Tracking, err error) { stored = err }})
		if s.w.Until(20*core.Second, func() bool { return stored != errWaits }); stored != nil {
			s.Errorf("storing an offset in the stream: %v", stored)
		}
		s.mustWrite(s.define(offsetsName, p, nil), 100)
	})
}

func TestProducersCannotUseUpTheReserve(t *testing.T) {
	eachFullDisk(t, func(s reserveStory, p core.Policy, full []core.NodeID) {
		log, offsets := s.define("log", p, nil), s.define(offsetsName, p, nil)
		s.fill(full...)
		s.w.Run(core.Second)
		for range 40 {
			if err := s.write(log, 64<<10); err != nil && core.KindOf(err) != core.Full {
				s.Fatal(err)
			}
			s.w.Run(50 * core.Millisecond)
		}
		for _, id := range full {
			if stored := s.w.Nodes[id-1].j.Bytes(log.ID); stored >= 64<<10 {
				s.Errorf("node %d stores %d bytes of messages in its reserve", id, stored)
			}
		}
		s.mustWrite(offsets, 100)
	})
}

func TestConsumerStateMayUseMoreOfTheReserveThanMessagesInFlight(t *testing.T) {
	s := startReserveStory(t)
	offsets := s.define(offsetsName, core.Majority(3), nil)
	for _, n := range s.w.Nodes {
		n.FillDisk(testReserve / 2)
	}
	s.w.Run(core.Second)
	s.mustWrite(offsets, 100)
}

func TestConsumerStateReturnsToTheInSyncSetOnFullDisks(t *testing.T) {
	s := startReserveStory(t)
	offsets := s.define(offsetsName, core.InSync(3, 2, core.FlushLazy), nil)
	s.fill(1, 2, 3)
	s.w.Nodes[2].Pause()
	s.w.Run(3 * core.Second)
	s.mustWrite(offsets, 100)
	s.w.Nodes[2].Resume()
	if !s.w.Until(10*core.Second, func() bool { return s.w.Nodes[0].Streams[offsetsName].InSyncCount() == 3 }) {
		t.Errorf("the members are %v", s.w.Nodes[0].Streams[offsetsName].Members)
	}
}
