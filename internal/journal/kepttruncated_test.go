package journal

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/collect"
	"trine/internal/journal/journaltest"
)

func TestLostLastFileOfATruncatedSpanIsReported(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(3, 1)
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 9}) // as after a leader change
	f.keepFiles(1, 1)
	f.checkpoint(1, 11)
	expect(t, "layout", f.layout(1), "kept 1-8, kept 9-11")
	f.stop(closed)
	f.ok(f.mem.Remove(f.keptFiles()[2]))
	f.start()
	f.clean(1000)

	es, err := f.j.Load(core.Load{Stream: 1, From: 6, BytesMax: 1 << 20})
	if err == nil {
		t.Errorf("the entries 7 and 8 are lost, but a load from entry 7 returns %v without an error", indexesOf(es))
	}
	if f.j.Damage(1) == "" {
		t.Error("the stream is not reported as corrupt")
	}
}

func TestReadSkipsNothingWhileATruncatedSpanIsRelocated(t *testing.T) {
	f := newKeepingFixture(t)
	f.keepFiles(3, streamRange(1, 6)...)
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Cut: 9}) // as after a leader change
	f.append(1, journaltest.Synced, 700)
	f.clean(1000)
	for _, id := range streamRange(2, 6) {
		f.remove(id)
	}
	f.clean(1000)
	expect(t, "layout before", f.layout(1), "kept 1-8, log 9-9")

	f.fs.during("prefetch kept", func() { f.clean(collect.QuietMs) })
	es, err := f.j.Load(core.Load{Stream: 1, BytesMax: 1 << 20})
	f.ok(err)
	for i, e := range es {
		if e.Index != core.Index(i+1) {
			t.Fatalf("the load returns the entries %v; the layout is now %q", indexesOf(es), f.layout(1))
		}
	}
}
