package vfs

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"
)

func TestPowerCutLeavesTheFlushedOrTheWrittenContents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var file memNode
		var flushed, current []byte
		resize := func(n int) { current = append(bytes.Clone(current), make([]byte, n)...)[:n] }
		position := rapid.IntRange(0, 3*sectorBytes)
		t.Repeat(map[string]func(*rapid.T){
			"write": func(t *rapid.T) {
				b := bytes.Repeat(rapid.SliceOfN(rapid.Byte(), 3, 3).Draw(t, "bytes"), rapid.IntRange(1, 300).Draw(t, "count"))
				pos := position.Draw(t, "position")
				file.write(b, int64(pos))
				resize(max(len(current), pos+len(b)))
				copy(current[pos:], b)
			},
			"truncate": func(t *rapid.T) {
				resize(position.Draw(t, "size"))
				file.truncate(int64(len(current)))
			},
			"flush": func(*rapid.T) { file.ops, flushed = nil, current },
			"": func(t *rapid.T) {
				for kept, want := range map[bool][]byte{false: flushed, true: current} {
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
