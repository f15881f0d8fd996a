package generated

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Staged is a complete temporary file in the directory of the file that it will replace.
type Staged struct {
	Path   string
	target string
}

// Stage writes the next version of target, and creates its directory if necessary. The caller must call Discard.
func Stage(target, text string, mode fs.FileMode) (*Staged, error) {
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(filepath.Dir(target), "."+filepath.Base(target)+".*.tmp")
	if err != nil {
		return nil, err
	}
	s := &Staged{Path: f.Name(), target: target}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		s.Discard()
		return nil, err
	}
	return s, nil
}

// Commit replaces the target. After a crash, the target has either its old or its new contents.
func (s *Staged) Commit() error {
	if err := os.Rename(s.Path, s.target); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(s.target))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Discard removes the temporary file, unless it was committed.
func (s *Staged) Discard() { _ = os.Remove(s.Path) }

// Write replaces a file atomically.
func Write(name, text string, mode fs.FileMode) error {
	s, err := Stage(name, text, mode)
	if err != nil {
		return err
	}
	defer s.Discard()
	return s.Commit()
}
