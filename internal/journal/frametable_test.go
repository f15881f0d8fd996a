package journal

import (
	"bytes"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/reader"
)

// mappedLoad loads from stream 1, and allows the result to be mapped.
func (f *fixture) mappedLoad(l core.Load) (batches [][]byte, lent *core.Lent) {
	f.Helper()
	l.Stream, l.Map, l.Lent = 1, true, &core.Lent{}
	es, err := f.j.Load(l)
	f.ok(err)
	for i := range es {
		batches = append(batches, es[i].Data)
	}
	return batches, l.Lent
}

// verifiedSegment has 8 frames of 16 KiB that a client has read.
func verifiedSegment(t *testing.T) *fixture {
	f := segmentOf(t, slices.Repeat([]int{16 << 10}, 8)...)
	f.clean(0)
	f.mappedLoad(core.Load{BytesMax: 1 << 20})
	return f
}

func TestLoadIsMappedOnlyIfThatIsSafeAndWorthwhile(t *testing.T) {
	const entry, all = 16<<10 - format.HeaderBytes + core.EntryOverhead, 1 << 20
	for name, c := range map[string]struct {
		prepare func(*fixture)
		l       core.Load
		want    string // entries, and whether they are mapped
	}{
		"least":               {nil, core.Load{BytesMax: 4 * entry}, "4 true"},
		"too little":          {nil, core.Load{BytesMax: 4*entry - 1}, "3 false"},
		"end":                 {nil, core.Load{From: 8, BytesMax: all}, "0 false"},
		"largest first":       {nil, core.Load{BytesMax: all, FirstMax: 16<<10 - format.HeaderBytes}, "8 true"},
		"at the start":        {func(f *fixture) { f.write(core.Write{Stream: 1, Trim: 2}) }, core.Load{From: 2, BytesMax: all}, "6 true"},
		"before the start":    {func(f *fixture) { f.write(core.Write{Stream: 1, Trim: 2}) }, core.Load{From: 1, BytesMax: all}, "6 false"},
		"small frames follow": {func(f *fixture) { f.write(f.appending(1, journaltest.Unsynced, slices.Repeat([]int{200}, 26)...)) }, core.Load{BytesMax: all}, "34 false"},
		"least average":       {func(f *fixture) { f.write(f.appending(1, journaltest.Unsynced, slices.Repeat([]int{2048}, 48)...)) }, core.Load{BytesMax: all}, "8 true"},
		"not cached":          {func(f *fixture) { f.fs.uncached = true }, core.Load{BytesMax: all}, "8 false"},
		"mapping fails":       {func(f *fixture) { f.fs.fail(syscall.ENOMEM, "map seg") }, core.Load{BytesMax: all}, "8 false"},
		"next segment": {func(f *fixture) {
			f.checkpoint(1, 1)
			f.append(1, journaltest.Unsynced, 64<<10)
			f.mappedLoad(core.Load{From: 8})
		}, core.Load{From: 8}, "1 true"},
		"damage was found": {func(f *fixture) {
			f.corrupt(firstSegment, format.FileHeaderBytes+7*16<<10)
			f.load(core.Load{BytesMax: all})
		}, core.Load{BytesMax: all}, "7 false"},
		"round ends during the read": {func(f *fixture) {
			f.clean(reader.VerifiedMs)
			f.fs.during("read seg", func() { f.clean(reader.VerifiedMs) })
			f.mappedLoad(core.Load{BytesMax: all})
		}, core.Load{BytesMax: all}, "8 false"},
	} {
		f := verifiedSegment(t)
		if c.prepare != nil {
			c.prepare(f)
		}
		batches, lent := f.mappedLoad(c.l)
		expect(t, name, fmt.Sprint(len(batches), lent.Mapped != nil), c.want)
		lent.Free()
		for _, w := range f.j.reader.Windows() {
			expect(t, name+": loads of a window", w.Loads, 0)
		}
		f.checkReleased()
		f.stop(closed)
		expect(t, name+": mappings and files after Close", fmt.Sprint(f.fs.mappings, f.fs.open), "0 map[]")
	}
	if _, err := newFixture(t).j.Load(core.Load{Stream: 1, Map: true, Lent: &core.Lent{}}); err == nil {
		t.Error("a missing stream can be loaded")
	}
}

func TestDetachCopiesExactlyTheMappedParts(t *testing.T) {
	f := verifiedSegment(t)
	all, _ := f.mappedLoad(core.Load{BytesMax: 1 << 20})
	batches, lent := f.mappedLoad(core.Load{From: 1, BytesMax: 70 << 10})
	for i, b := range [][]byte{all[0], batches[0][:0], all[5], batches[3][:len(batches[3])+1]} {
		expect(t, fmt.Sprint("header of foreign bytes ", i), lent.MappedHeader(b), "[]")
	}
	expect(t, "calls without mapped parts", f.fs.trace(func() { f.ok(lent.Mapped.Detach([][]byte{all[0]})) }), "[size seg]")
	parts := [][]byte{batches[2][:100], all[0], batches[1][10:]}
	reads := f.fs.trace(func() { f.ok(lent.Mapped.Detach(parts)) }, "read seg")
	expect(t, "reads", sizesOf(reads), []int{16<<10 + 90})
	if !bytes.Equal(parts[0], batches[2][:100]) || !bytes.Equal(parts[2], batches[1][10:]) || &parts[0][0] == &batches[2][0] {
		t.Error("the parts were not replaced by copies")
	}
	f.checkReleased()

	for _, call := range []string{"read seg", "size seg"} {
		f := verifiedSegment(t)
		batches, lent := f.mappedLoad(core.Load{BytesMax: 1 << 20})
		f.fs.fail(syscall.EIO, call)
		expectError(t, call, lent.Mapped.Detach(batches), "input/output error")
		f.fs.heal()
		expectError(t, "second Detach", lent.Mapped.Detach(nil), "input/output error")
	}
}
