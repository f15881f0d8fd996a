package vfs

import (
	"strings"
	"testing"
)

func TestTearSelectsTheUnitTheSizeAndTheStaleBytes(t *testing.T) {
	repeat := strings.Repeat
	var file memNode
	file.write([]byte("A"), 0)
	file.flush()
	file.write([]byte(repeat("B", 3*blockBytes-1)), 1)
	twoBlocks := "A" + repeat("\x00", blockBytes-1) + repeat("B", blockBytes)
	for name, c := range map[string]struct {
		tear Tear
		want string // if only the second unit is stored
	}{
		"sector": {Tear{UnitBytes: sectorBytes}, "A" + repeat("\x00", sectorBytes-1) + repeat("B", sectorBytes)},
		"block":  {Tear{UnitBytes: blockBytes}, twoBlocks},
		"zeros":  {Tear{UnitBytes: blockBytes, KeepSize: true}, twoBlocks + repeat("\x00", blockBytes)},
		"stale":  {Tear{UnitBytes: blockBytes, KeepSize: true, Stale: []byte("S")}, twoBlocks + repeat("S", blockBytes)},
	} {
		units := 0
		got := c.tear.apply(&file, func() bool {
			units++
			return units == 2
		})
		if string(got.data) != c.want {
			t.Errorf("%s: got %q, want %q", name, got.data, c.want)
		}
	}
}
