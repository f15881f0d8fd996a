package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/flusher"
)

func TestOnlyRecentlyWrittenStreamsMayBeTruncated(t *testing.T) {
	flush := func(f *fixture) {
		f.write(core.Write{Stream: 1, FlushSoon: true})
		f.clean(0)
	}
	idle := func(f *fixture) { f.idle(flusher.IdleRoundsMin) }
	write := func(f *fixture) { f.append(1, core.FlushLazy, 200) }
	for _, c := range []struct {
		name  string
		steps func(*fixture)
		how   shutdown
		want  bool
	}{
		{"clean shutdown", func(*fixture) {}, closed, false},
		{"kill", func(*fixture) {}, killed, true},
		{"requested flush", flush, powerCut, false},
		{"write after a requested flush", func(f *fixture) { flush(f); write(f) }, killed, true},
		{"change to the synced path", func(f *fixture) { f.append(1, core.FlushEach, 200) }, killed, false},
		{"flush by an unregistered process", func(f *fixture) { f.restart(killed); flush(f) }, closed, true},
		{"short pause", func(f *fixture) { f.idle(flusher.IdleRoundsMin - 1) }, powerCut, true},
		{"idle", idle, powerCut, false},
		{"idle mark in a pack", func(f *fixture) { idle(f); f.recycleLog() }, powerCut, false},
		{"idle, and two crashes", func(f *fixture) { idle(f); f.restart(powerCut) }, powerCut, false},
		{"idle closed segment, and two crashes", func(f *fixture) { flush(f); idle(f); f.restart(killed) }, killed, false},
		{"write after an idle mark", func(f *fixture) { idle(f); write(f) }, powerCut, true},
		{"write after a mark in a pack", func(f *fixture) { idle(f); f.recycleLog(); f.restart(closed); write(f) }, powerCut, true},
		{"removed mark in a pack", func(f *fixture) { idle(f); write(f); f.recycleLog() }, powerCut, true},
		{"idle again", func(f *fixture) { idle(f); write(f); idle(f) }, powerCut, false},
		{"idle in an unregistered process", func(f *fixture) { f.restart(killed); idle(f) }, killed, true},
		{"idle after the registration", func(f *fixture) { f.restart(killed); f.ok(f.j.MarkRegistered()); idle(f) }, powerCut, false},
	} {
		f := newFixture(t)
		f.append(1, core.FlushLazy, 200)
		f.append(2, core.FlushEach, 200)
		c.steps(f)
		f.restart(c.how)
		expect(t, c.name+": unsynced stream", recoveredStream(f.report, 1).Unflushed, c.want)
		expect(t, c.name+": synced stream", recoveredStream(f.report, 2).Unflushed, false)
		expect(t, c.name+": first entry", f.indexes(1)[0], 1)
	}
}
