package node

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
)

// zeros is the data of all writes that sizedWrite returns.
var zeros = make([]byte, mebibyte)

func sizedWrite(id uint64, stream core.StreamID, road core.Flush, size int) core.Write {
	w := core.Write{ID: id, Stream: stream, Road: road}
	for ; size > 0; size -= mebibyte {
		w.Entries = append(w.Entries, core.Entry{Data: zeros[:min(size, mebibyte)]})
	}
	return w
}

// runRoad starts the goroutine of an idle node's road.
func (m *member) runRoad(t *testing.T, r *road) {
	m.diskWait.Add(1)
	go r.run()
	t.Cleanup(func() { r.close(); m.diskWait.Wait() })
}

func TestEachKindOfWriteHasItsWriter(t *testing.T) {
	j, _, err := journal.Open(vfs.NewMemFS(), "d", journal.Options{NewDiskID: func() core.DiskID { return 7 }})
	must(t, err)
	d := newDisks(idle(t, setup{shards: offering(1)}).Node, j)
	for _, c := range []struct {
		w     core.Write
		shard int
		want  string
	}{
		{core.Write{}, 0, "unsynced writer#1"}, {core.Write{}, 1, "unsynced writer#1"}, {core.Write{}, 2, "unsynced writer#2"},
		{core.Write{Road: core.FlushEach}, 2, "synced writer#0"}, {core.Write{Aside: true}, 2, "catch-up writer#0"},
		{core.Write{Entries: []core.Entry{{Data: make([]byte, 4*mebibyte)}}}, 2, "large writer#0"},
	} {
		check(t, "writer", d.roads[d.indexOf(&c.w, c.shard)].region, c.want)
	}
}

func TestUnsyncedWritersOfAllLoopsCanOverlap(t *testing.T) {
	fs := vfs.NewFaultFS(vfs.NewMemFS())
	m := idle(t, setup{fs: fs, shards: offering(2), change: func(c *Config) { c.openDisk = nil }})
	write := func(loop int, index core.Index) {
		_, err := m.disks.unsynced[loop].write([]core.Write{{Stream: core.StreamID(loop + 1),
			Entries: []core.Entry{{Index: index, Kind: core.EntryQueue, Data: zeros[:10]}}}})
		must(t, err)
	}
	for loop := range 4 {
		write(loop, 1)
	}
	next := 0
	fs.Inject(vfs.Fault{Op: vfs.OpWrite, Name: "/seg/", Times: 3, Delay: func() { next++; write(next, 2) }})
	write(0, 2)
	for s := range core.StreamID(4) {
		es, err := m.Node.disk.Load(core.Load{Stream: s + 1, ByIndex: true, Index: 1, BytesMax: 1000})
		check(t, "entries", list(len(es), err), "2 <nil>")
	}
	before := m.runs.Load().Now()
	report, err := m.reopen()
	must(t, err)
	check(t, "run after reopening", list(m.runs.Load().Now(), before == report.Runs.Now()), list(report.Runs.Now(), false))
}

func TestEarlierWorkDoesNotEndAStreakOfFlushes(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		m.done.Store(100)
		for i, r := range []*road{m.disks.unsynced[0], m.disks.synced()} {
			r.start([]core.Write{{}}, false)
			r.carry()
			check(t, "streak", r.streak, i)
		}
	})
}

func TestOnlySmallAppendsAreLeftToAHelper(t *testing.T) {
	half := sizedWrite(1, 1, core.FlushLazy, helpBytesMax/2)
	for name, c := range map[string]struct {
		ws           []core.Write
		helper, want bool
	}{
		"no helper":    {[]core.Write{{}}, false, true},
		"at the limit": {[]core.Write{half, half}, true, false},
		"above it":     {[]core.Write{half, half, sizedWrite(1, 1, core.FlushLazy, 1)}, true, true},
		"removal":      {[]core.Write{{Remove: true}}, true, true},
		"install":      {[]core.Write{{Install: &core.Checkpoint{}}}, true, true},
		"vote":         {[]core.Write{{State: &core.HardState{}}}, true, true},
	} {
		m := idle(t, setup{})
		r := m.disks.unsynced[0]
		m.disks.wakeWriters()
		r.start(c.ws, c.helper)
		check(t, name+": writer is woken", signaled(r.wake), c.want)
		m.disks.wakeWriters()
		check(t, name+": writers after the helper has left", list(signaled(r.wake), signaled(m.disks.synced().wake)), "true false")
	}
}

func TestOfferedFlushIsPerformedOrPassedOn(t *testing.T) {
	m := idle(t, setup{})
	r, client := m.disks.synced(), helper{client: true}
	offer := func() {
		r.streak = observedFlushes
		r.start([]core.Write{{}}, true)
		check(t, "woken by the offer", signaled(r.wake), false)
	}
	offer()
	check(t, "client", list(m.disks.tryLockWriter(client) == r, m.disks.tryLockWriter(client) == r, signaled(r.wake)), "true false false")
	offer()
	check(t, "busy writer", list(m.disks.tryLockWriter(client) == r, signaled(r.wake)), "false true")
	r.Unlock()
	offer()
	m.disks.wakeWriters()
	check(t, "no helper", signaled(r.wake), true)
	r.endInlineFlush()
	check(t, "streak continues", signaled(r.wake), false)
}

func TestWriterTakesALimitedPortionAfterTheVersionMark(t *testing.T) {
	m := idle(t, setup{})
	r := m.disks.synced()
	var ws []core.Write
	for i, size := range []int{carryBytesMax + 1, carryBytesMax - 1, 1, 1, 1} {
		ws = append(ws, sizedWrite(uint64(i+1), 1, core.FlushEach, size))
	}
	r.start(ws, false)
	expect := func(events string, queued, urgent int, behind bool) {
		t.Helper()
		_, isBehind := m.Memory()
		check(t, "behind", isBehind, behind)
		check(t, "write", list(r.carry(), m.queued(), m.memory.queued.Load(), r.ready.Load(), r.spacing.urgent),
			list(events != "", events, queued, queued > 0, urgent))
	}
	m.raiseMark(3)
	m.raiseMark(2)
	expect("flushed 1", carryBytesMax+2, 4, true)
	expect("flushed 2, flushed 3", 2, 2, false)
	m.disk.fail("mark", errInjected)
	expect("failed 4: injected failure, failed 5: injected failure", 0, 0, false)
	expect("", 0, 0, false)
	check(t, "calls", list(m.disk.written(), m.disk.recorded()), "[1[1] 1[2 3]] mark 3, mark 3, mark 3")
}

func TestPatientWritesShareAFlushAndTheDiskThenRests(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const gap = time.Duration(flushGap)
		m := idle(t, setup{})
		r, id := m.disks.synced(), uint64(0)
		m.runRoad(t, r)
		step := func(what string, patient bool, wait time.Duration, flushed uint64) {
			t.Helper()
			id++
			r.start([]core.Write{{ID: id, Stream: 1, Road: core.FlushEach, Patient: patient}}, false)
			pass(wait)
			check(t, what, len(m.script.events()), flushed)
		}
		step("first write", true, gap/4, 1)
		step("during the gap", true, gap/4, 1)
		step("late in the gap", true, gap/2-1, 1)
		pass(1)
		check(t, "end of the gap", m.disk.written(), "[1[1] 1[2 3]]")
		step("next gap", true, gap/4, 3)
		step("urgent write", false, 0, 5)
		for _, skipped := range []int{1, 3} { // a gap in which nothing arrives doubles the flushes without one
			step("idle gap", true, gap-1, id)
			pass(1)
			for range skipped - 1 {
				step("no gap", true, 0, id+1)
			}
		}
		pass(restAfter - 1)
		check(t, "rests", m.disk.rests.Load(), 0)
		pass(1)
		check(t, "rests", m.disk.rests.Load(), 1)
		pass(time.Hour)
		step("after a rest", true, 0, id+1)
		step("before Close", true, 0, id)
		r.close()
		pass(0)
		check(t, "after Close", list(len(m.script.events()), m.disk.rests.Load()), list(id, 1))
	})
}

func TestGapEndsAtItsLimits(t *testing.T) {
	s := spacing{flushed: 10, bytes: gapBytesMax - 1}
	check(t, "time", list(s.gap(9+flushGap, 1), s.gap(10+flushGap, 1), s.gap(10, 0)), list(10+flushGap, core.Time(0), core.Time(0)))
	s.bytes++
	check(t, "bytes", s.gap(10, 1), core.Time(0))
	s = spacing{vain: vainMax - 1, came: 10}
	s.waited(11 + flushGap/2)
	check(t, "idle gap", s.skip, vainMax)
	s.waited(10 + flushGap/2)
	check(t, "useful gap", s.vain, 0)
}

func TestWriterStaysInTheGapAfterAnInlineFlush(t *testing.T) {
	for streak, want := range map[flushStreak]bool{0: false, observedFlushes: true} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{})
			r, patient := m.disks.synced(), []core.Write{{Patient: true}}
			r.spacing.flushed, r.spacing.vain, r.streak = m.mono(), 1, streak
			r.start(patient, false)
			done := background(func() { r.space(time.NewTimer(time.Hour)) })
			pass(time.Duration(flushGap) / 2)
			r.carry()
			r.signal()
			pass(0)
			check(t, "still waiting", !signaled(done), want)
			r.start(patient, false)
			check(t, "woken by a patient write", len(r.wake) == 1, !want)
			<-done
			check(t, "only a whole gap counts", r.spacing.vain, map[bool]int{false: 1, true: 3}[want])
		})
	}
}

func TestBusyWriterLeavesItsResultsToTheLoop(t *testing.T) {
	for patient, want := range map[bool]string{false: "0 true", true: "1 false"} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{})
			r := m.disks.synced()
			m.disk.gate = func(_ core.Flush, ws []core.Write) error {
				if ws[0].ID == 1 {
					r.start([]core.Write{{ID: 2, Patient: patient}}, false)
				} else {
					check(t, "results processed, loop woken", list(len(m.script.events()), signaled(m.loops.control.inbox.wake)), want)
				}
				return nil
			}
			r.start([]core.Write{{ID: 1}}, false)
			m.runRoad(t, r)
			pass(time.Second)
			check(t, "events", m.script.log(), "flushed 1\nflushed 2")
		})
	}
}

func TestWaitingWritesAreCountedOnceAndLeaveNothingBehind(t *testing.T) {
	m := idle(t, setup{})
	l, r := m.loops.control, &runner{}
	l.submit(r, []core.Write{sizedWrite(1, 1, core.FlushLazy, 1), sizedWrite(2, 1, core.FlushLazy, 2),
		sizedWrite(3, 1, core.FlushEach, 4), sizedWrite(4, 1, core.FlushLazy, 8)})
	l.wrote(r, []core.StreamID{1})
	check(t, "one write is in flight", list(m.memory.queued.Load(), m.disks.synced().ready.Load()), "15 false")
	l.wrote(r, []core.StreamID{1})
	check(t, "first writer is done", list(m.memory.queued.Load(), len(m.disks.synced().queue), len(m.disks.unsynced[0].queue)), "15 1 2")
	l.wrote(r, []core.StreamID{1, 1})
	check(t, "all are done", list(m.memory.queued.Load(), len(m.disks.unsynced[0].queue), l.order.flight, l.order.held), "15 3 map[] map[]")

	var o writeOrder
	o.admit(&core.Write{}, 0)
	for s := range core.StreamID(core.KeptMost + 1) {
		o.admit(&core.Write{Stream: s + 1}, 0)
		o.complete(s + 1)
	}
	check(t, "write after many other streams", o.admit(&core.Write{}, 1), false)
	check(t, "map is renewed when it is empty", list(len(o.complete(0)), o.ended), "1 0")
}

func TestLoadsRunInParallelUntilClose(t *testing.T) {
	for bulk, loaders := range map[int]int32{1: loadersMin, 2: 8} {
		simulate(t, func(t *testing.T) {
			m := idle(t, setup{shards: offering(bulk)})
			hang := newStall(t)
			m.loads.load = hungLoads{m.disk, hang}.Load
			for range m.loads.loaders {
				m.diskWait.Add(1)
				go m.loads.run()
			}
			pass(0)
			m.loads.submit(make([]core.Load, 20))
			pass(0)
			m.loads.close()
			hang.resume()
			m.diskWait.Wait()
			m.loads.help(core.Load{})
			check(t, "loads and results", list(hang.waiting.Load(), len(m.script.events())), list(loaders, loaders))
		})
	}
}

func TestCongestionNeedsAStallAndABacklog(t *testing.T) {
	n := newNode(Config{})
	for _, c := range []struct {
		pending core.Time
		queued  int64
		want    string // congested, changed, and whether clients are slowed down
	}{
		{congestedAfter + 1, behindBytes, "false false false"}, {congestedAfter, behindBytes + 1, "false false true"},
		{congestedAfter + 1, behindBytes + 1, "true true false"}, {core.Minute, 2 * behindBytes, "true false false"}, {0, 0, "false true false"},
	} {
		n.memory.queued.Store(c.queued)
		congested, changed := n.memory.checkCongestion(core.Minute, &core.DiskStats{Pending: c.pending})
		_, behind := n.Memory()
		check(t, list(c), list(congested, changed, behind), c.want)
	}
}

func TestBusyDiskIsNotCongestedUntilItStopsWriting(t *testing.T) {
	var m memory
	m.queued.Store(2 * behindBytes)
	stats := core.DiskStats{Pending: 2 * congestedAfter}
	for second := range core.Time(10) {
		if second < 5 {
			stats.Completed.Written += 20 * mebibyte
		}
		congested, _ := m.checkCongestion(core.Minute+second*core.Second, &stats)
		check(t, list("congested after", second), congested, second > 5)
	}
}

func TestStuckReadersAreReplacedOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var d diskWaiters
		replaced := make(chan int, 9)
		enter := func(at int) int { return d.enter(core.Time(at), func() { replaced <- at }) }
		first, second, third := enter(1), enter(2), enter(3)
		check(t, "early return", d.leave(first), false)
		d.replace(2)
		d.replace(2)
		pass(0)
		check(t, "replaced", list(len(replaced), d.anyStuck(), enter(4)), list(1, true, first))
		check(t, "on time", d.leave(third), false)
		d.replace(4)
		check(t, "returns", list(d.leave(first), d.anyStuck(), d.leave(second), d.anyStuck()), "true true true false")
	})
}

func TestFreeSpaceIsCachedForOneDirectoryAndBriefly(t *testing.T) {
	simulate(t, func(t *testing.T) {
		f := &filling{free: 100 * freeMuch}
		r := &roomy{FS: f}
		for _, c := range []struct {
			after time.Duration
			dir   string
			asked int
		}{{0, "a", 1}, {freeFor, "a", 1}, {1, "a", 2}, {0, "b", 3}} {
			time.Sleep(c.after)
			free, _ := r.FreeBytes(c.dir)
			check(t, list(c), list(free, f.asked), list(f.free, c.asked))
		}
	})
	for _, fs := range []vfs.FS{nil, vfs.NewMemFS()} {
		_, cached := newNode(Config{FS: fs}).cfg.FS.(*roomy)
		check(t, "cached", cached, fs == nil)
	}
}

func TestVersionMarkWaitsOnlyBrieflyForTheDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m, began := idle(t, setup{}), time.Now()
		must(t, m.markVersion(3), m.markVersion(3), m.markVersion(2))
		check(t, "marks", list(m.disk.recorded(), time.Since(began)), "mark 3 0s")
		m.disk.fail("mark", errInjected)
		check(t, "unsupported version", list(m.markVersion(core.ClusterVersion+1), m.mark.Load()), list(errInjected, 3))
		m.awaitDisk(newStall(t).wait)
		check(t, "stalled disk", time.Since(began), diskPatience)
	})
}

func TestSlowFlushDoesNotDelayTheNextCheckOfTheFlushInterval(t *testing.T) {
	simulate(t, func(t *testing.T) {
		fs, n, write := alone(t, core.FlushLazy)
		must(t, write())
		n.SetLocalRules(n.Streams().Lookup("t/q").ID, core.LocalRules{FlushMs: 1})
		began := make(chan time.Time, 100)
		fs.Inject(vfs.Fault{Op: vfs.OpSync, Name: "/seg/", Delay: func() {
			began <- time.Now()
			time.Sleep(120 * time.Millisecond)
		}})
		stop := time.Now().Add(1200 * time.Millisecond)
		for time.Now().Before(stop) {
			must(t, write())
			time.Sleep(10 * time.Millisecond)
		}
		if fs.Heal(); len(began) < 9 {
			t.Errorf("%d flushes began in 1.2 s, want each to follow the previous one at once", len(began))
		}
		pass(time.Second)
	})
}

func TestDamageAndRetentionOnTheDiskReachTheShard(t *testing.T) {
	simulate(t, func(t *testing.T) {
		fs := vfs.NewFaultFS(vfs.NewMemFS())
		m := idle(t, setup{fs: fs, change: func(c *Config) { c.openDisk, c.Journal.SegmentBytes = nil, 1 }})
		d := m.Node.disk
		for i := range core.Index(3) {
			_, err := d.WriteLazy([]core.Write{{Stream: 7, Keep: &core.Keep{BytesMax: 150},
				Entries: []core.Entry{{Index: i + 1, Kind: core.EntryQueue, Base: core.Offset(i), Count: 1, Data: zeros[:100]}}}})
			must(t, err)
		}
		_, err := d.WriteEach([]core.Write{{Stream: 7, Road: core.FlushEach, Checkpoint: &core.Checkpoint{Index: 3, Next: 3}}})
		must(t, err, d.Clean(m.now().Wall, 0))
		fs.Inject(vfs.Fault{Op: vfs.OpRead, Name: "/seg/", Flip: 100})
		d.Load(core.Load{Stream: 7, ByIndex: true, Index: 3, BytesMax: 1000})
		var got []string
		for _, e := range m.takeEvents() {
			got = append(got, list(e.Kind, e.ID, e.Start > 0, core.KindOf(e.Err)))
		}
		check(t, "events", got, []string{list(shard.Began, 7, true, core.OK), list(shard.Harmed, 7, false, core.Unavailable)})
	})
}
