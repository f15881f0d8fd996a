package node

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"trine/internal/journal/vfs"
)

func TestNodeStartsInADirectoryWhoseParentIsUnreadable(t *testing.T) {
	memory := vfs.NewMemFS()
	memory.MkdirAll("parent/data")
	n, err := Start(t.Context(), Config{Node: 1, Dir: "parent/data", FS: unreadableParent{memory}, Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}

type unreadableParent struct{ vfs.FS }

func (u unreadableParent) SyncDir(dir string) error {
	if dir == "parent" {
		return &fs.PathError{Op: "open", Path: dir, Err: syscall.EACCES}
	}
	return u.FS.SyncDir(dir)
}

// TestNewFilesBelongToTheOwnerOfTheDataDirectory uses another user's directory when it runs as root.
func TestNewFilesBelongToTheOwnerOfTheDataDirectory(t *testing.T) {
	dir, owner := t.TempDir(), os.Geteuid()
	if owner == 0 && os.Chown(dir, 7400, 7400) == nil {
		owner = 7400
	}
	t.Logf("process user %d, directory owner %d", os.Geteuid(), owner)
	for range 2 {
		n, err := Start(t.Context(), Config{Node: 1, Dir: dir, Listen: "127.0.0.1:0"})
		if err != nil {
			t.Fatal(err)
		}
		n.Close()
	}
	err := filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil && int(info.Sys().(*syscall.Stat_t).Uid) != owner {
			t.Errorf("%s does not belong to user %d", name, owner)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
