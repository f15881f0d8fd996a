package wal

import (
	"fmt"
	"testing"

	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestLargeBuffersAreKeptOnlyWhileTheyAreUsed(t *testing.T) {
	memory := make([]byte, keptBytesMax+1)
	for _, c := range []struct {
		capacity, used int
		first          bool
		small          uint8
		want           string // kept, and the new count of small writes
	}{
		{SplitBytes, 1, false, 0, "true 0"},
		{SplitBytes + 1, SplitBytes, false, 0, "false 0"},
		{SplitBytes + 1, SplitBytes/2 + 1, true, SmallUsesMax - 1, "true 0"},
		{SplitBytes + 1, SplitBytes / 2, true, SmallUsesMax - 2, "true 63"},
		{SplitBytes + 1, SplitBytes / 2, true, SmallUsesMax - 1, "false 64"},
		{keptBytesMax, keptBytesMax, true, 0, "true 0"},
		{keptBytesMax + 1, keptBytesMax, true, 0, "false 0"},
	} {
		w := Buffer{buf: memory[:c.used:c.capacity], smallUses: c.small}
		w.Shrink(c.first)
		journaltest.Expect(t, fmt.Sprintf("%+v", c), fmt.Sprint(w.buf != nil, w.smallUses), c.want)
	}
	for _, c := range [][3]int{{10, format.LargeDataBytes, 10}, {10, format.LargeDataBytes + 1, format.LargeDataBytes + 6}, {format.LargeDataBytes + 6, format.LargeDataBytes + 1, format.LargeDataBytes + 6},
		{format.LargeDataBytes + 5, format.LargeDataBytes + 1, format.LargeDataBytes + 6}} {
		w := Buffer{buf: memory[:5:c[0]]}
		w.Reserve(c[1])
		journaltest.Expect(t, fmt.Sprint("room for ", c), fmt.Sprint(cap(w.buf), &w.buf[0] == &memory[0]), fmt.Sprint(c[2], c[0] == c[2]))
	}
	for size, room := range map[int]int{0: 0, format.LargeDataBytes - 1: 0, format.LargeDataBytes: 0, format.LargeDataBytes + 1: format.LargeSlackBytes} {
		b := format.AppendFrame(make([]byte, 0, format.HeaderBytes+size), format.Header{}, memory[:size])
		journaltest.Expect(t, fmt.Sprint("room after a frame with ", size, " bytes of data"), cap(b)-len(b), room)
	}
	journaltest.Expect(t, "capacity for a large frame", cap(format.AppendFrame(nil, format.Header{}, memory[:format.LargeDataBytes+1])), format.HeaderBytes+format.LargeDataBytes+1+format.LargeSlackBytes)
}
