package vfs

import (
	"os"
	"path/filepath"
	"syscall"
)

// Names in a data directory that determine or inherit its owner.
const (
	LockName   = "lock"
	LogDir     = "wal"
	PackDir    = "pack"
	SegmentDir = "seg"
)

// InheritOwner assigns a new file or subdirectory of a data directory to the owner of the directory's data, if
// this process runs as root. Otherwise one command run with sudo would lock the service's user out.
//
// It does nothing where the owner cannot be changed, for example on NFS with root_squash.
func InheritOwner(name string) {
	if os.Geteuid() != 0 {
		return
	}
	dir := filepath.Dir(name)
	// A Kubernetes volume belongs to root, and only the files in it to the node's user.
	for _, reference := range []string{filepath.Join(dir, LockName), dir} {
		info, err := os.Stat(reference)
		if err != nil {
			continue
		}
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 {
			_ = os.Lchown(name, int(owner.Uid), int(owner.Gid))
			return
		}
	}
}
