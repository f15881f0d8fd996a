package vfs

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"
)

func TestSpilledDataStaysMappedUntilItsLastSliceIsGarbage(t *testing.T) {
	dir := t.TempDir()
	want := [][]byte{bytes.Repeat([]byte("abc"), 100_000), {}, []byte("last")}
	data := slices.Clone(want)
	if err := Spill(dir, data); err == nil || &data[0][0] != &want[0][0] {
		t.Fatalf("without a directory: got the error %v, want one and unchanged data", err)
	}
	if err := os.Mkdir(filepath.Join(dir, SegmentDir), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Spill(dir, data); err != nil || !slices.EqualFunc(data, want, bytes.Equal) {
		t.Fatalf("got the error %v, or different data", err)
	}
	mapped := func() bool {
		runtime.GC()
		time.Sleep(time.Millisecond)
		maps, _ := os.ReadFile("/proc/self/maps")
		return bytes.Contains(maps, []byte(SegmentDir+"/spill-"))
	}
	data[0], data[1] = nil, nil
	for range 3 {
		if !mapped() || string(data[2]) != "last" {
			t.Fatal("the file was unmapped while a slice was in use")
		}
	}
	clear(data)
	for deadline := time.Now().Add(time.Minute); mapped(); {
		if time.Now().After(deadline) {
			t.Fatal("the file is still mapped")
		}
	}
}
