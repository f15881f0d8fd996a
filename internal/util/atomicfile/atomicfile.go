package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Write replaces the contents of a file. It also removes the temporary files that a crash has left of earlier attempts,
// so a concurrent call for the same file may fail.
func Write(name string, data []byte, mode fs.FileMode) error {
	entries, _ := os.ReadDir(filepath.Dir(name)) // Stage reports an unusable directory
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "."+filepath.Base(name)+".") && strings.HasSuffix(e.Name(), ".tmp") {
			_ = os.Remove(filepath.Join(filepath.Dir(name), e.Name())) // it only wastes space
		}
	}
	f, err := Stage(name, data, mode)
	if err != nil {
		return err
	}
	return Commit(f, name)
}

// Stage writes a temporary file in the directory of name. The caller must pass it to Commit or Discard.
func Stage(name string, data []byte, mode fs.FileMode) (*os.File, error) {
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".*.tmp")
	if err != nil {
		return nil, err
	}
	if _, err = f.Write(data); err == nil && mode != 0o600 { // some file systems cannot change the mode
		err = f.Chmod(mode)
	}
	if err != nil {
		Discard(f)
		return nil, err
	}
	return f, nil
}

// Commit flushes and closes f, renames it to name, and flushes the directory. It removes f if that is not renamed.
func Commit(f *os.File, name string) error {
	err := errors.Join(f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		Discard(f)
		return err
	}
	return SyncDir(filepath.Dir(name))
}

// Discard closes and removes a temporary file.
func Discard(f *os.File) {
	_ = f.Close() // it may be closed already
	_ = os.Remove(f.Name())
}

// SyncDir flushes a directory, unless its file system does not support that.
func SyncDir(name string) error {
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Sync(); !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}
