package node

import (
	"sync"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// TestNothingStaysBehind: who brings work may leave it to whoever is at it, so that each of them
// has to look again. Every ask here makes a write, whose outcome is one more event.
func TestNothingStaysBehind(t *testing.T) {
	const clients, asks = 16, 2000
	m := mustStart(t, setup{id: 1})
	var written, ended atomic.Int64
	m.script.mu.Lock()
	m.script.turn = func(_ core.Now, in []shard.Event, out *turn) {
		for _, e := range in {
			switch {
			case e.Kind == shard.Asked && is[*request.Put](e.Ask):
				id := uint64(written.Add(1))
				road := core.Flush(id % 2)
				out.Writes = append(out.Writes, core.Write{ID: id, Stream: core.StreamID(id), Road: road})
			case e.Kind == shard.Flushed:
				out.Answers = append(out.Answers, shard.Answer{Do: func() { ended.Add(1) }})
			}
		}
	}
	m.script.mu.Unlock()
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for range asks {
				m.Work().Begin()
				m.Cluster().Put([]core.Change{}, nil)
				m.Work().End(func() {})
			}
		})
	}
	all.Wait()
	eventually(t, "every outcome", func() bool { return ended.Load() == clients*asks })
}

// TestALoneAskNeedsNoOtherGoroutine: its outcome is there when its bringer's work is done, and
// what is left for later was done when he had let go of the loop.
func TestALoneAskNeedsNoOtherGoroutine(t *testing.T) {
	m := mustStart(t, setup{id: 1})
	told, free := false, false
	later := func() {
		if free = m.loops.control.tryAcquire(); free {
			m.loops.control.release()
		}
	}
	m.script.mu.Lock()
	m.script.turn = func(_ core.Now, in []shard.Event, out *turn) {
		for _, e := range in {
			switch e.Kind {
			case shard.Asked:
				out.Writes = append(out.Writes, core.Write{ID: 1, Stream: 1, Road: core.FlushLazy})
			case shard.Flushed:
				out.Answers = append(out.Answers, shard.Answer{Do: func() { told = m.Work().Later(later) }})
			}
		}
	}
	m.script.mu.Unlock()
	m.awaitIdleLoops(t)
	m.Work().Begin()
	m.Cluster().Put(nil, nil)
	m.Work().End(func() {})
	if !told || !free {
		t.Errorf("it waits for somebody else (told: %t), or for the loop (free: %t)", told, free)
	}
	if m.Work().Later(later) {
		t.Error("something is left to nobody")
	}
}

// TestWhoAsksReadsTheDiskHimself: the outcome of one read is there when its bringer's work is done.
func TestWhoAsksReadsTheDiskHimself(t *testing.T) {
	m := mustStart(t, setup{id: 1})
	told := false
	m.script.mu.Lock()
	m.script.turn = func(_ core.Now, in []shard.Event, out *turn) {
		for _, e := range in {
			switch e.Kind {
			case shard.Asked:
				out.Loads = append(out.Loads, core.Load{ID: 1, Stream: 7, ByIndex: true, Index: 1, BytesMax: 1})
			case shard.Loaded, shard.Failed:
				out.Answers = append(out.Answers, shard.Answer{Do: func() { told = true }})
			}
		}
	}
	m.script.mu.Unlock()
	m.awaitIdleLoops(t)
	m.Work().Begin()
	m.Cluster().Put(nil, nil)
	m.Work().End(func() {})
	if !told {
		t.Error("it waits for somebody else")
	}
}

func TestAHelperMakesTheCallsThatItsCallsAddOnce(t *testing.T) {
	var a afterwards
	var coming atomic.Int32
	made := 0
	var again func()
	again = func() {
		made++
		a.add(again)
	}
	a.begin()
	a.add(again)
	if a.run(&coming); made != 2 || len(a.calls) > 0 || a.helpers != 0 || coming.Load() != 0 {
		t.Errorf("%d calls were made, %d are left, for %d helpers", made, len(a.calls), a.helpers)
	}
}

func is[T any](v any) bool {
	_, ok := v.(T)
	return ok
}
