package node

import (
	"bytes"
	"runtime/debug"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

func TestFlushStreakAllowsInlineFlushesAfterObservedOnes(t *testing.T) {
	var s flushStreak
	for i := range 2 * inlineFlushCycle {
		if want := i%inlineFlushCycle >= observedFlushes; s.allowsInline() != want {
			t.Fatalf("flush %d: inline is %t, want %t", i, !want, want)
		}
		s.record(inlineFlushTimeMax, inlineFlushWorkMax, 0)
	}
	s = observedFlushes
	if s.record(inlineFlushTimeMax+1, 0, 0); s != 0 {
		t.Errorf("streak is %d after a slow flush, want 0", s)
	}
}

func TestFlushThatDelaysOtherWorkEndsTheStreak(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := mustStart(t, setup{id: 1})
		pass(0)
		streakAfter := func(meanwhile func(*road)) flushStreak {
			r := newRoad(m.Node, "", nil, m.disk.RecordFlush)
			r.write, r.streak = (&fakeDisk{gate: func(core.Flush, []core.Write) error { meanwhile(r); return nil }}).WriteEach, 1
			r.start([]core.Write{{}}, false)
			m.loops.close() // the shard did not request this write
			r.carry()
			return r.streak
		}
		if s := streakAfter(func(r *road) { r.start([]core.Write{{Patient: true}}, false) }); s != 2 {
			t.Errorf("streak is %d after a patient write has waited, want 2", s)
		}
		if s := streakAfter(func(r *road) { r.start([]core.Write{{}}, false) }); s != 0 {
			t.Errorf("streak is %d after an urgent write has waited, want 0", s)
		}
		if s := streakAfter(func(*road) { m.done.Add(inlineFlushWorkMax + 1) }); s != 0 {
			t.Errorf("streak is %d after other requests, want 0", s)
		}
	})
}

// setStreak sets the synced road's streak once its goroutine has no timer that could end it.
func (m *member) setStreak(t *testing.T, s flushStreak) {
	t.Helper()
	eventually(t, "the disk rests", func() bool { return m.disk.rests.Load() > 0 })
	r := m.disks.synced()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.streak = s
}

func TestOnlyReplaceableReaderOfUrgentWriteFlushesInline(t *testing.T) {
	const last = inlineFlushCycle - 1
	client := helper{client: true, writes: true, takeOver: func() {}}
	for _, c := range []struct {
		name                  string
		helper                helper
		streak                flushStreak
		patient, peer, inline bool
	}{
		{name: "client", helper: client, streak: last, inline: true},
		{name: "short streak", helper: client, streak: observedFlushes - 1},
		{name: "patient write", helper: client, streak: last, patient: true},
		{name: "connected peer", helper: client, streak: last, peer: true},
		{name: "irreplaceable client", helper: helper{client: true}, streak: last},
		{name: "no client", helper: helper{writes: true}, streak: last},
	} {
		simulateCase(t, c.name, func(t *testing.T) {
			var m *member
			if c.peer {
				m, _, _ = pairOf(t)
			} else {
				m = mustStart(t, setup{id: 1})
			}
			inline := make(chan bool, 1)
			m.disk.mu.Lock()
			m.disk.gate = func(core.Flush, []core.Write) error {
				inline <- !bytes.Contains(debug.Stack(), []byte("(*road).run"))
				return nil
			}
			m.disk.mu.Unlock()
			m.script.mu.Lock()
			m.script.turn = func(_ core.Now, in []shard.Event, out *turn) {
				if len(in) > 0 && in[0].Kind == shard.Asked {
					out.Writes = append(out.Writes, core.Write{ID: 1, Stream: 1, Road: core.FlushEach, Patient: c.patient})
				}
			}
			m.script.mu.Unlock()
			m.setStreak(t, c.streak)
			pass(0)
			m.loops.queue(shard.Event{Kind: shard.Asked, Ask: &request.Resume{}})
			m.help(c.helper)
			eventually(t, "the write completes", func() bool { return m.script.count("flushed 1") == 1 }, m)
			if got := <-inline; got != c.inline {
				t.Errorf("inline is %t, want %t", got, c.inline)
			}
			eventually(t, "the disk rests after the write", func() bool { return m.disk.rests.Load() > 1 }, m)
		})
	}
}

func TestDiskRestsOnlyAfterTheLastInlineFlush(t *testing.T) {
	m := mustStart(t, setup{id: 1})
	r := newRoad(m.Node, "", nil, m.disk.RecordFlush)
	r.streak, r.spacing.flushed = observedFlushes, m.now().Mono+core.Minute
	if wait := r.untilRest(); wait <= 0 || !r.streak.allowsInline() {
		t.Errorf("after a recent flush, the wait is %d and the streak is %d", wait, r.streak)
	}
	r.spacing.flushed = m.now().Mono - core.Time(restAfter)
	if wait := r.untilRest(); wait > 0 || r.streak != 0 {
		t.Errorf("after an old flush, the wait is %d and the streak is %d", wait, r.streak)
	}
}
