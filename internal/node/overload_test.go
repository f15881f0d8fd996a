package node

import (
	"bytes"
	"io"
	"runtime/trace"
	"slices"
	"testing"
	"time"

	tracefile "golang.org/x/exp/trace"

	"trine/internal/core"
	"trine/internal/core/shard"
)

func TestHeartbeatOvertakesABacklog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, _ := m.addLink(t, 1, 1)
		k.lanes[1].owed.Add(100)
		m.loops.deliver(k.lanes[1], make([]shard.Event, 5*turnEventsMax), 100)
		steps, heartbeatStep := 0, 0
		m.script.turn = func(_ core.Now, in []shard.Event, _ *turn) {
			steps++
			if steps == 1 {
				m.loops.queue(shard.Event{Kind: shard.Message, Msg: &core.Beat{}})
			}
			if in[0].Kind == shard.Message {
				heartbeatStep = steps
			}
			time.Sleep(time.Duration(refillInterval))
		}
		m.help(helper{})
		check(t, "steps of a helper", steps, 0)
		check(t, "loop woken", signaled(m.loops.control.inbox.wake), true)
		m.loops.control.runQueued(&runner{})
		check(t, "steps", steps, 5)
		check(t, "step of the heartbeat", heartbeatStep, 2)
		check(t, "unpaid bytes", k.lanes[1].owed.Load(), 0)
		check(t, "delay", m.loops.takeDelay(), 3*refillInterval)
	})
}

func TestEachStepOfABacklogHasItsOwnTraceRegion(t *testing.T) {
	m := idle(t, setup{})
	m.loops.control.region = t.Name()
	m.script.turn = func(core.Now, []shard.Event, *turn) { trace.Log(t.Context(), "", "step") }
	for range 3 * turnEventsMax {
		m.loops.queue(shard.Event{})
	}
	var out bytes.Buffer
	must(t, trace.Start(&out))
	m.loops.control.runQueued(&runner{})
	trace.Stop()

	r, err := tracefile.NewReader(&out)
	must(t, err)
	var stepsByRegion []int
	steps := 0
	for e, err := r.ReadEvent(); err != io.EOF; e, err = r.ReadEvent() {
		must(t, err)
		switch {
		case e.Kind() == tracefile.EventLog:
			steps++
		case e.Kind() == tracefile.EventRegionEnd && e.Region().Type == t.Name() && steps > 0:
			stepsByRegion, steps = append(stepsByRegion, steps), 0
		}
	}
	check(t, "steps in each region", stepsByRegion, []int{1, 1, 1})
}

func TestReaderOfHeartbeatsStopsHelpingAfterASlowStep(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		k, _ := m.addLink(t, 1, 1)
		m.script.turn = func(_ core.Now, _ []shard.Event, out *turn) {
			out.Posts = append(out.Posts, shard.Event{})
			time.Sleep(time.Duration(2 * refillInterval))
		}
		m.loops.queue(shard.Event{})
		m.help(newLaneReader(k.lanes[0]).helper)
		check(t, "steps", m.done.Load(), 1)
		check(t, "loop woken", signaled(m.loops.control.inbox.wake), true)
	})
}

func TestControlLoopInterruptsTheBacklogOfADataLoop(t *testing.T) {
	const count = 3 * turnEventsMax
	var hang *stall
	var order []core.Offset
	byDataLoop, done := 0, make(chan struct{})
	m := startLoops(t, setup{}, &shardSet{react: func(by int, e shard.Event, _ *turn) {
		if e.Start == 0 {
			hang.wait()
		}
		order, byDataLoop = append(order, e.Start), byDataLoop+by
		if len(order) == count+1 {
			close(done)
		}
	}})
	hang = newStall(t)
	m.loops.data[0].acquire()
	for number := range count {
		m.loops.put(eventFor(1, number))
	}
	m.loops.data[0].release()
	eventually(t, "the data loop blocks", func() bool { return hang.waiting.Load() == 1 })
	m.loops.put(shard.Event{Kind: shard.Harmed, Start: count})
	eventually(t, "the control loop waits", func() bool {
		free := m.loops.gate.TryRLock()
		if free {
			m.loops.gate.RUnlock()
		}
		return !free
	})
	hang.resume()
	eventually(t, "all events", func() bool { return signaled(done) })
	check(t, "events before the barrier's first step", byDataLoop, turnEventsMax)
	check(t, "in order", slices.IsSorted(order), true)
}

func TestMetadataIsWrittenAheadOfALongQueue(t *testing.T) {
	m := idle(t, setup{})
	large := []core.Entry{{Data: make([]byte, carryBytesMax)}}
	writer := m.disks.synced()
	writer.start([]core.Write{{ID: 1, Stream: 7, Entries: large}, {ID: 2, Stream: 7, Entries: large},
		{ID: 3, Stream: core.CatalogStream}, {ID: 4, Stream: 7}, {ID: 5, Stream: core.CatalogStream}}, false)
	writer.carry()
	writer.carry()
	var all, urgent []uint64
	for _, e := range m.takeEvents() {
		all = append(all, e.ID)
		if e.Metadata {
			urgent = append(urgent, e.ID)
		}
	}
	check(t, "order", all, []uint64{3, 5, 1, 2, 4})
	check(t, "urgent", urgent, []uint64{3, 5})
}
