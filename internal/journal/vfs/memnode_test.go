package vfs

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

func TestPowerCutLeavesTheFlushedOrTheWrittenContents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var file memNode
		var flushed, current, pending []byte // pending: the disk after the writeback of all dirty bytes
		var truncations []int                // since the last flush
		sized := func(b []byte, n int) []byte { return append(bytes.Clone(b), make([]byte, n)...)[:n] }
		resize := func(n int) { current = sized(current, n) }
		position := rapid.IntRange(0, 3*sectorBytes)
		t.Repeat(map[string]func(*rapid.T){
			"write": func(t *rapid.T) {
				b := bytes.Repeat(rapid.SliceOfN(rapid.Byte(), 3, 3).Draw(t, "bytes"), rapid.IntRange(1, 300).Draw(t, "count"))
				pos := position.Draw(t, "position")
				file.write(b, int64(pos))
				resize(max(len(current), pos+len(b)))
				copy(current[pos:], b)
				pending = sized(pending, max(len(pending), pos+len(b)))
				copy(pending[pos:], b)
			},
			"truncate": func(t *rapid.T) {
				resize(position.Draw(t, "size"))
				file.truncate(int64(len(current)))
				pending, truncations = sized(pending, len(current)), append(truncations, len(current))
			},
			"flush": func(*rapid.T) {
				file.flush()
				pending = sized(pending, len(current))
				flushed, truncations = pending, nil
			},
			"failed flush": func(*rapid.T) {
				file.failFlush(never)
				for _, size := range truncations {
					flushed = sized(flushed, size)
				}
				pending, truncations = flushed, nil
			},
			"evict": func(*rapid.T) {
				file.evict()
				current = sized(pending, len(current))
			},
			"": func(t *rapid.T) {
				for kept, want := range map[bool][]byte{false: flushed, true: pending} {
					if got := file.crashed(func() bool { return kept }).data; !bytes.Equal(got, want) {
						t.Fatalf("unflushed changes kept: %t; got %x, want %x", kept, got, want)
					}
				}
				if !bytes.Equal(file.data, current) {
					t.Fatalf("got %x, want %x", file.data, current)
				}
			},
		})
	})
}

func TestPowerCutKeepsOrLosesEachSectorOfAWrite(t *testing.T) {
	sectors := func(values ...byte) (b []byte) {
		for _, v := range values {
			b = append(b, bytes.Repeat([]byte{v}, sectorBytes)...)
		}
		return b
	}
	var file memNode
	file.write(sectors('A', 'A', 'A'), 0)
	file.write(sectors('B', 'B', 'B'), 0)
	kept := []bool{true, false, true, false, false, true}
	got := file.crashed(func() (keep bool) {
		keep, kept = kept[0], kept[1:]
		return keep
	}).data
	if !bytes.Equal(got, sectors('A', 0, 'B')) || len(kept) > 0 {
		t.Errorf("got %q with %d decisions left, want a sector of A, one of zeros and one of B", got, len(kept))
	}
}
