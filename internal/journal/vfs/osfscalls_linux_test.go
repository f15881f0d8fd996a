package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestOSFSReportsFailedSystemCalls(t *testing.T) {
	dir, disk := t.TempDir(), OSFS()
	missing, name, pipe := filepath.Join(dir, "missing", "file"), filepath.Join(dir, "file"), filepath.Join(dir, "pipe")
	closed, err := disk.Create(name)
	mustSucceed(t, err, closed.Close(), syscall.Mkfifo(pipe, 0o600))
	unflushable, err := disk.Open(pipe) // also keeps the pipe from blocking in SyncDir
	mustSucceed(t, err)
	defer unflushable.Close()
	for what, c := range map[string]struct{ got, want error }{
		"MkdirAll":      {disk.MkdirAll(filepath.Join(name, LogDir)), syscall.ENOTDIR},
		"Create":        {errorOf(disk.Create(missing)), fs.ErrNotExist},
		"Open":          {errorOf(disk.Open(missing)), fs.ErrNotExist},
		"List":          {errorOf(disk.List(missing)), fs.ErrNotExist},
		"Lock":          {errorOf(disk.Lock(missing)), fs.ErrNotExist},
		"FreeBytes":     {errorOf(disk.FreeBytes(missing)), fs.ErrNotExist},
		"SyncDir, open": {disk.SyncDir(missing), fs.ErrNotExist},
		"SyncDir":       {disk.SyncDir(pipe), syscall.EINVAL},
		"Sync":          {unflushable.Sync(), syscall.EINVAL},
		"Map":           {errorOf(unflushable.Map(0, 1)), syscall.ENODEV},
		"Map, closed":   {errorOf(closed.Map(0, 1)), syscall.EBADF},
		"Size":          {errorOf(closed.Size()), fs.ErrClosed},
		"Check":         {closed.Check(), fs.ErrClosed},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", what, c.got, c.want)
		}
	}
}

func TestOSFileNoticesThatItsNameWasReused(t *testing.T) {
	dir, disk := t.TempDir(), OSFS()
	name, other := filepath.Join(dir, "b"), filepath.Join(dir, "a")
	f, err := disk.Create(name)
	mustSucceed(t, err, os.WriteFile(other, nil, 0o600))
	defer f.Close()
	mustSucceed(t, errorOf(f.WriteAt([]byte("abc"), 2)), f.Check())
	size, err1 := f.Size()
	names, err2 := disk.List(dir)
	free, err3 := disk.FreeBytes(dir)
	boot, err4 := disk.BootID()
	if mustSucceed(t, err1, err2, err3, err4); size != 5 || !slices.Equal(names, []string{"a", "b"}) || free <= 0 || boot == "" {
		t.Errorf("size %d, names %v, %d free bytes, boot ID %q", size, names, free, boot)
	}
	if mustSucceed(t, disk.Rename(other, name)); f.Check() != errElsewhere {
		t.Errorf("replaced file: %v", f.Check())
	}
	if mustSucceed(t, disk.Remove(name)); !errors.Is(f.Check(), fs.ErrNotExist) {
		t.Errorf("removed file: %v", f.Check())
	}
}

func TestRefusedLockLeavesNoOpenFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), LockName)
	lock, err := OSFS().Lock(name)
	mustSucceed(t, err)
	defer lock.Close()
	if _, err := OSFS().Lock(name); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("second lock: %v", err)
	}
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	descriptors = slices.DeleteFunc(descriptors, func(fd string) bool {
		target, _ := os.Readlink(fd)
		return !strings.Contains(target, t.Name())
	})
	if len(descriptors) != 1 {
		t.Errorf("the file is open as %v", descriptors)
	}
}

// Only root can give files away, so for other users this test checks that the files stay theirs.
func TestRootAssignsNewFilesToTheOwnerOfTheData(t *testing.T) {
	for _, reference := range []string{".", LockName} {
		dir, disk, me := t.TempDir(), OSFS(), os.Geteuid()
		path, owner := func(name string) string { return filepath.Join(dir, name) }, me
		mustSucceed(t, os.Mkdir(path(PackDir), 0o700))
		if reference == LockName {
			mustSucceed(t, os.WriteFile(path(LockName), nil, 0o600))
		}
		if me == 0 && os.Chown(path(reference), 7400, 7400) == nil {
			owner = 7400
		}
		mustSucceed(t, disk.MkdirAll(path(LogDir)), disk.MkdirAll(path(PackDir)), disk.MkdirAll(path("other")))
		lock, err1 := disk.Lock(path(LockName))
		file, err2 := disk.Create(path("wal/file"))
		mustSucceed(t, err1, err2)
		mustSucceed(t, lock.Close(), file.Close())
		for name, want := range map[string]int{LogDir: owner, LockName: owner, "wal/file": owner, PackDir: me, "other": me} {
			var st syscall.Stat_t
			if mustSucceed(t, syscall.Stat(path(name), &st)); int(st.Uid) != want {
				t.Errorf("%q belongs to user %d, want %d", name, st.Uid, want)
			}
		}
	}
}

// An invalid range simulates a failed write: the wait fails, although the file supports the call.
func TestWriteBackReportsAnErrorUnlessItIsUnsupported(t *testing.T) {
	dir := t.TempDir()
	mustSucceed(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600), syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	for _, name := range []string{"file", "pipe"} {
		opened, err := OSFS().Open(filepath.Join(dir, name))
		mustSucceed(t, err)
		defer opened.Close()
		f := opened.(osFile)
		mustSucceed(t, f.WriteBack(0, 1))
		err = f.WriteBack(-1, 1)
		supported := unix.SyncFileRange(int(f.Fd()), 0, 0, 0) == nil
		if (err != nil) != supported || errors.Is(err, syscall.EINVAL) != supported {
			t.Errorf("%s (supported: %t): got %v", name, supported, err)
		}
	}
}

func TestMappingUsesThePositionsOfTheFile(t *testing.T) {
	page := int64(os.Getpagesize())
	f, err := OSFS().Create(filepath.Join(t.TempDir(), "file"))
	mustSucceed(t, err)
	defer f.Close()
	mustSucceed(t, errorOf(f.WriteAt([]byte(strings.Repeat("x", 2*int(page)-3)+"end"), page)))
	m, err := f.Map(page, 4*page)
	mustSucceed(t, err)
	defer m.Close() // keeps the addresses reserved
	b := m.Slice(3*page-3, 3*page)
	if pos, ok := m.Position(b); string(b) != "end" || cap(b) != 3 || pos != 3*page-3 || !ok {
		t.Errorf("got %q with the capacity %d at %d (%t)", b, cap(b), pos, ok)
	}
	shorter := osMapping{memory: m.Slice(page, 3*page-3), pos: page}
	if _, ok := shorter.Position(b); ok {
		t.Error("the byte after a mapping counts as a part of it")
	}
	for _, c := range []struct {
		from, to int64
		want     bool
	}{{page, 3 * page, true}, {2*page + 1, 2*page + 2, true}, {3*page - 1, 3*page + 1, false}, {3 * page, 4 * page, false}} {
		if m.Cached(c.from, c.to) != c.want {
			t.Errorf("bytes %d to %d: want cached = %t", c.from, c.to, c.want)
		}
	}
	if flags, err := unix.FcntlInt(f.(osFile).Fd(), unix.F_GETFL, 0); flags&unix.O_NOATIME == 0 {
		t.Errorf("the file has the flags %#x: %v", flags, err)
	}
	m.Close()
	if _, err := f.WriteAt(b, 0); !errors.Is(err, syscall.EFAULT) {
		t.Errorf("a system call reads a closed mapping: %v", err)
	}
}
