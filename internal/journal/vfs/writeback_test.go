package vfs

import (
	"bytes"
	"slices"
	"syscall"
	"testing"
	"time"
)

func TestOnlyFastGrowingSegmentsAreWrittenBackEarly(t *testing.T) {
	const unit, fast, slow = writebackBytes, writebackWithin, writebackWithin + 1
	var w writeback
	now, size := time.Unix(1e9, 0), int64(0)
	for _, step := range []struct {
		name      string
		after     time.Duration
		end       int64
		offset, n int64
	}{
		{"rate not known yet", 0, unit + 1, 0, 0},
		{"no boundary reached", 0, 2*unit - 1, 0, 0},
		{"fast", fast, 2 * unit, 0, 2 * unit},
		{"starts at a boundary", 0, 2*unit + 1, 0, 0},
		{"slow", slow, 3*unit + 1, 0, 0},
		{"fast again", fast, 4*unit + 1, 2 * unit, 2 * unit},
		{"several boundaries", fast, 7*unit + 1, 4 * unit, 3 * unit},
	} {
		now = now.Add(step.after)
		offset, n := w.due(size, step.end, func() time.Time { return now })
		if size = step.end; offset != step.offset || n != step.n {
			t.Errorf("%s: %d bytes at %d, want %d at %d", step.name, n, offset, step.n, step.offset)
		}
	}
}

func TestLargeWriteWaitsForEachPieceBeforeItStartsTheNext(t *testing.T) {
	const piece, start = pacedBytes, 100
	data := bytes.Repeat([]byte("odd"), piece)
	var file []byte
	var steps [][3]int64 // the range, and the file's size at that time
	var failure error
	write := func(b []byte, pos int64) (int, error) {
		file = append(file[:pos], b...)
		return len(b), nil
	}
	advance := func(offset, n int64) error {
		steps = append(steps, [3]int64{offset, n, int64(len(file))})
		return failure
	}
	file = make([]byte, start)
	if n, err := writePaced(data, start, write, advance); n != len(data) || err != nil || !bytes.Equal(file[start:], data) {
		t.Errorf("wrote %d of %d bytes, or other ones: %v", n, len(data), err)
	}
	if want := [][3]int64{{0, piece, piece}, {0, 2 * piece, 2 * piece}, {piece, 2 * piece, 3 * piece}}; !slices.Equal(steps, want) {
		t.Errorf("got the writeback steps %v, want %v", steps, want)
	}
	failure = syscall.EIO
	if n, err := writePaced(data, start, write, advance); n != piece-start || err != failure {
		t.Errorf("after a failed writeback: got %d bytes and the error %v", n, err)
	}
}
