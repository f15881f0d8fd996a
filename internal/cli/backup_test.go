package cli

import (
	"errors"
	"testing"
	"time"
)

func TestSimultaneousBackupsGetDifferentNames(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	first, err1 := openBackup(dir, now)
	second, err2 := openBackup(dir, now)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(first.keep(), second.keep()); err != nil || first.path == second.path {
		t.Errorf("got %s, %s and the error %v", first.path, second.path, err)
	}
}
