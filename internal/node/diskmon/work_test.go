package diskmon

import (
	"os"
	"path/filepath"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

const mib = 1 << 20

// meteredDisk is a monitor with kernel counters that the test sets.
type meteredDisk struct {
	*Monitor
	t                        *testing.T
	deviceWrote, processRead int64
	polls                    int
}

func newMeteredDisk(t *testing.T) *meteredDisk {
	disk := vfs.NewMemFS()
	disk.MkdirAll("data/seg")
	d := &meteredDisk{Monitor: New(disk, "data", func() core.Time { return core.Second }), t: t}
	d.work.setCounters(func() (int64, bool) { d.polls++; return d.deviceWrote, true },
		func() (int64, bool) { d.polls++; return d.processRead, true })
	return d
}

// dirtySegment creates a segment with unflushed bytes.
func (d *meteredDisk) dirtySegment(size int) vfs.File {
	f, err := d.FS().Create(segment)
	if err == nil {
		_, err = f.WriteAt(make([]byte, size), 0)
	}
	if err != nil {
		d.t.Fatal(err)
	}
	return f
}

func (d *meteredDisk) expect(when string, want core.DiskWork) {
	d.t.Helper()
	if got := d.Measure().Completed; got != want {
		d.t.Errorf("%s: completed %+v, want %+v", when, got, want)
	}
}

func TestWrittenBytesCountOnceWhenTheyReachTheDisk(t *testing.T) {
	d := newMeteredDisk(t)
	f := d.dirtySegment(4 * mib)
	d.expect("in the page cache", core.DiskWork{})

	other, err := d.FS().Open(segment)
	if err != nil {
		t.Fatal(err)
	}
	other.WriteBack(0, mib)
	other.Close()
	other.Close()
	d.expect("after a writeback through another descriptor", core.DiskWork{Written: mib})
	f.Sync()
	d.expect("after the flush", core.DiskWork{Written: 4 * mib, Operations: 1})
	f.WriteBack(0, mib)
	d.FS().SyncDir("data/seg")
	d.expect("after a writeback of clean pages and a flush of the directory", core.DiskWork{Written: 4 * mib, Operations: 2})
	if f.Close(); len(d.work.files) > 0 {
		t.Errorf("%d closed files are still tracked", len(d.work.files))
	}
}

func TestDeviceProgressCountsOnlyForTheNodesOwnWrites(t *testing.T) {
	d := newMeteredDisk(t)
	d.Measure()
	d.deviceWrote += 100 * mib
	f := d.dirtySegment(16 * mib)
	d.expect("after earlier writes of other processes", core.DiskWork{})
	d.deviceWrote += 3 * mib
	d.expect("during a large flush", core.DiskWork{Written: 3 * mib})
	d.deviceWrote += 13 * mib
	f.Sync()
	f.WriteAt(make([]byte, 8*mib), 16*mib)
	d.expect("after the flush", core.DiskWork{Written: 16 * mib, Operations: 1})
	d.deviceWrote += 100 * mib
	d.expect("while other processes write", core.DiskWork{Written: 24 * mib, Operations: 1})

	f.WriteAt(make([]byte, 8*mib), 24*mib)
	d.Measure()
	f.Close()
	d.deviceWrote += 100 * mib
	d.expect("after a file was closed without a flush", core.DiskWork{Written: 24 * mib, Operations: 1})
}

func TestOnlyReadsFromTheDiskCount(t *testing.T) {
	d := newMeteredDisk(t)
	f := d.dirtySegment(mib)
	read := func(times int) {
		for range times {
			f.ReadAt(make([]byte, 100), 0)
		}
	}
	read(10)
	d.expect("from the page cache", core.DiskWork{})
	read(10)
	d.processRead += 2 * readBytesMin
	d.expect("mostly from the page cache", core.DiskWork{Read: 2 * readBytesMin, Operations: 2})
	read(1)
	d.processRead += mib
	d.expect("with readahead", core.DiskWork{Read: 2*readBytesMin + mib, Operations: 3})
}

func TestIdleDiskCausesNoSystemCalls(t *testing.T) {
	d := newMeteredDisk(t)
	d.dirtySegment(100).Sync()
	for range readPauseMax {
		d.Measure()
	}
	before := d.polls
	if d.Measure(); d.polls != before {
		t.Errorf("the kernel's counters were read %d times", d.polls-before)
	}
}

func TestKernelCountersAreParsed(t *testing.T) {
	for _, c := range []struct {
		open    func(string) *kernelCounter
		content string
		want    int64 // 0 if it is unavailable
	}{
		{deviceWrites, "     11   12   13   14   15   16   17   18    0   20   21\n", 17 * 512},
		{processReads, "rchar: 1\nwchar: 2\nsyscr: 3\nsyscw: 4\nread_bytes: 5\nwrite_bytes: 6\ncancelled_write_bytes: 7\n", 5},
		{deviceWrites, "1 2 3 4\n", 0},
		{deviceWrites, "a b c d e f g h\n", 0},
		{func(name string) *kernelCounter { return processReads(name + ".missing") }, "", 0},
	} {
		name := filepath.Join(t.TempDir(), "counters")
		if err := os.WriteFile(name, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		counter := c.open(name)
		if got, ok := counter.read(); got != c.want || ok != (c.want != 0) {
			t.Errorf("%q: got %d, %v; want %d", c.content, got, ok, c.want)
		}
		counter.close()
	}
}
