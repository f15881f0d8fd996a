package cli

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"trine/internal/backup"
)

func TestBackupWithoutAClusterIDReplacesNoOther(t *testing.T) {
	content, err := os.ReadFile("../../tests/released/testdata/37acdd4d-3-stopped.trinebackup")
	if err != nil {
		t.Fatal(err)
	}
	dir, day := t.TempDir(), time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	older, newer := filepath.Join(dir, backup.FileName(day)), filepath.Join(dir, backup.FileName(day.AddDate(0, 0, 1)))
	for _, path := range []string{older, newer} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := removeOldBackups(newer, 1, io.Discard); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(older); err != nil {
		t.Errorf("the older backup, which may be another cluster's, was removed: %v", err)
	}
}
