package journal

import (
	"testing"

	"trine/internal/core"
)

func TestOnlyStreamsWithAnOpenSegmentMayBeTruncated(t *testing.T) {
	flush := func(f *fixture) {
		f.write(core.Write{Stream: 1, FlushSoon: true})
		f.clean(0)
	}
	for _, c := range []struct {
		name  string
		steps func(*fixture)
		how   shutdown
		want  bool
	}{
		{"clean shutdown", func(*fixture) {}, closed, false},
		{"kill", func(*fixture) {}, killed, true},
		{"requested flush", flush, powerCut, false},
		{"write after a requested flush", func(f *fixture) { flush(f); f.append(1, core.FlushLazy, 200) }, killed, true},
		{"change to the synced path", func(f *fixture) { f.append(1, core.FlushEach, 200) }, killed, false},
		{"flush by an unregistered process", func(f *fixture) { f.restart(killed); flush(f) }, closed, true},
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
