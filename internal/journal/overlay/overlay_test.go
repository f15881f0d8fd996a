package overlay_test

import (
	"testing"

	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
	"trine/internal/journal/overlay"
	"trine/internal/journal/vfs"
)

func TestChangesAreVisibleOnlyThroughTheOverlay(t *testing.T) {
	r := rig.New(t)
	view := overlay.New(r.Disk)
	r.Must(vfs.WriteFile(r.Disk, "d", "d/file", []byte("old")))
	r.Must(vfs.WriteFile(view, "d", "d/file", []byte("new")))
	for want, fs := range map[string]vfs.FS{"old": r.Disk, "new": view} {
		got, err := vfs.ReadFile(fs, "d/file", 100)
		r.Must(err)
		journaltest.Expect(t, "contents", string(got), want)
	}
}
