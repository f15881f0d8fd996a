package node

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"trine/internal/core/clustertime"
	"trine/internal/journal/vfs"
)

func TestReleasedClockFileIsReadable(t *testing.T) {
	want := clustertime.Saved{Time: 1798696467547, Boot: "291c9a0e-bec8-47a0-9a99-648f78ad70d9", BootTime: 1798691189344}
	dir := t.TempDir() // Reading the file requires write access, and changes its mode.
	if err := os.CopyFS(dir, os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	got, err := readClock(vfs.OSFS(), filepath.Join(dir, "clock-0.10.0"))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and error %v, want %+v", got, err, want)
	}
}
