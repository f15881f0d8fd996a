package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// OSFS gives the machine's own files.
func OSFS() FS { return osFS{} }

type osFS struct{}

// ownerOnly is the mode of all files: among messages there is what users log in with.
const ownerOnly = 0o600

type osFile struct{ *os.File }

func (osFS) MkdirAll(dir string) error {
	_, missing := os.Stat(dir)
	err := os.MkdirAll(dir, 0o750)
	if err == nil && missing != nil && slices.Contains([]string{LogDir, PackDir, SegmentDir}, filepath.Base(dir)) {
		InheritOwner(dir)
	}
	return err
}

func (osFS) Create(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, ownerOnly)
	if err != nil {
		return nil, err
	}
	InheritOwner(name)
	return osFile{f}, nil
}

func (osFS) Open(name string) (File, error) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if i, err := f.Stat(); err == nil && i.Mode().Perm()&^ownerOnly != 0 {
		_ = f.Chmod(ownerOnly) // of an earlier release; who is not its owner reads it all the same
	}
	return osFile{f}, nil
}

func (osFS) Rename(from, to string) error { return os.Rename(from, to) }

func (osFS) Remove(name string) error { return os.Remove(name) }

func (osFS) List(dir string) ([]string, error) {
	es, err := os.ReadDir(dir) // in order of their names
	if err != nil {
		return nil, err
	}
	names := make([]string, len(es))
	for i, e := range es {
		names[i] = e.Name()
	}
	return names, nil
}

func (osFS) SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if e := d.Close(); err == nil {
		err = e
	}
	return err
}

// Lock uses flock: it ends with the process, however that ends.
func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, ownerOnly)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		InheritOwner(name)
		return f, nil
	}
	f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("lock %q: directory is in use by another process; stop it or use a different directory",
			filepath.Dir(name))
	}
	return nil, fmt.Errorf("lock %q: %w", name, err)
}

func (osFS) FreeBytes(dir string) (int64, error) {
	space, err := DiskSpace(dir)
	if err != nil {
		return 0, fmt.Errorf("get free space of %q: %w", dir, err)
	}
	return space.Free, nil
}

// Space describes a file system.
type Space struct {
	Total int64  // bytes
	Free  int64  // bytes that unprivileged users can use
	Type  uint32 // f_type in statfs(2)
}

// DiskSpace returns the size of the file system that contains dir.
func DiskSpace(dir string) (Space, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return Space{}, err
	}
	return spaceOf(&st), nil
}

func spaceOf(st *syscall.Statfs_t) Space {
	return Space{Total: int64(st.Blocks) * blockSize(st), Free: int64(st.Bavail) * blockSize(st), Type: uint32(st.Type)}
}

func (osFS) BootID() (string, error) { return bootID() }

// Sync is File's.
func (f osFile) Sync() error {
	for {
		err := flushData(f.Fd())
		if err == nil {
			return nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
		}
	}
}

// Check compares the file with what its name leads to now.
func (f osFile) Check() error {
	named, err := os.Stat(f.Name())
	if err != nil {
		return err
	}
	mine, err := f.Stat()
	if err == nil && !os.SameFile(named, mine) {
		err = errElsewhere
	}
	return err
}

func (f osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}
