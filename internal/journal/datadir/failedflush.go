package datadir

import (
	"path"
	"slices"
	"strings"
)

// FlushFailedName is an empty file that tells the next start of a failed flush. Each affected file also gets a marker of
// its own.
const FlushFailedName = "flush-failed"

// markerOf returns the name of a file's marker. It must not have the extension of a log, a segment or a temporary file.
func markerOf(file string) string {
	return FlushFailedName + "." + strings.ReplaceAll(path.Base(file), ".", "-")
}

// markFailedFlush creates the markers for a file if the disk allows it. They need no flush, because they matter only as
// long as the page cache lasts.
func (d *Dir) markFailedFlush(file string) {
	for _, marker := range []string{FlushFailedName, markerOf(file)} {
		_, tried := d.markers.LoadOrStore(marker, true)
		if tried {
			continue
		}
		f, err := d.FS.Create(path.Join(d.Path, marker))
		if err == nil {
			f.Close()
		}
	}
}

// FailedFlushes has the names of the markers that earlier processes have left, in ascending order.
type FailedFlushes []string

// ReadFailedFlushes returns the markers in the directory.
func (d *Dir) ReadFailedFlushes() (FailedFlushes, error) {
	names, err := d.List(d.Path)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, FlushFailedName) })
	slices.Sort(names)
	return names, err
}

// Includes reports whether the flush of a file may have failed. If no marker names a file, that applies to all files.
func (f FailedFlushes) Includes(file string) bool {
	return slices.Contains(f, markerOf(file)) || len(f) == 1 && f[0] == FlushFailedName
}

// ClearFailedFlushes removes the markers. Call it once all repairs are durable.
func (d *Dir) ClearFailedFlushes(f FailedFlushes) error {
	for _, marker := range f {
		if err := d.Remove(path.Join(d.Path, marker)); err != nil {
			return err
		}
	}
	return nil
}
