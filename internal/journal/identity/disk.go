package identity

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/vfs"
)

// formatReplacementID is the first format in which a directory can have a replacement ID.
const formatReplacementID = 2

// loadOrCreate reads the file "disk", or creates it in an empty directory.
func (s *Store) loadOrCreate() error {
	b, err := s.readRecord(diskName, diskMagic)
	if errors.Is(err, fs.ErrNotExist) {
		for _, d := range []string{vfs.LogDir, vfs.PackDir, vfs.SegmentDir} {
			if ns, _ := s.dir.List(path.Join(s.dir.Path, d)); len(ns) > 0 {
				return fmt.Errorf("open journal %q: found data in %q, but the identity file %q is missing",
					s.dir.Path, d, diskName)
			}
		}
		s.dir.ID = s.cfg.NewDiskID()
		core.Assert(s.dir.ID != 0, "generated disk ID is zero")
		s.version.Store(formatFirst)
		if err := s.dir.SyncParent(); err != nil {
			return fmt.Errorf("create journal %q: %w", s.dir.Path, err)
		}
		return s.writeDisk(formatFirst)
	}
	if err != nil {
		return fmt.Errorf("open journal %q: %w", s.dir.Path, err)
	}
	be := binary.BigEndian
	if v := be.Uint32(b[4:]); v < formatFirst || v > core.ClusterVersion {
		return fmt.Errorf("open journal %q: unsupported format version %d (this release supports %d to %d); "+
			"use the release that wrote it, or a later one", s.dir.Path, v, formatFirst, core.ClusterVersion)
	}
	s.version.Store(int32(be.Uint32(b[4:])))
	s.dir.ID = core.DiskID(be.Uint64(b[8:]))
	s.report.Cluster = be.Uint64(b[16:])
	s.report.Node = core.NodeID(be.Uint32(b[24:]))
	s.replacementID = core.DiskID(be.Uint64(b[28:]))
	return nil
}

// Owner returns the node to which a directory is bound, or 0 if it has no readable identity. It changes nothing, so the
// node may be running.
func Owner(dir string) core.NodeID {
	s := &Store{dir: datadir.New(vfs.OSFS(), dir, 0, nil)}
	b, err := s.readRecord(diskName, diskMagic)
	if err != nil {
		return 0
	}
	return core.NodeID(binary.BigEndian.Uint32(b[24:]))
}

func (s *Store) writeDisk(version int) error {
	b := make([]byte, RecordBytes)
	be := binary.BigEndian
	be.PutUint32(b, diskMagic)
	be.PutUint32(b[4:], uint32(version))
	be.PutUint64(b[8:], uint64(s.dir.ID))
	be.PutUint64(b[16:], s.report.Cluster)
	be.PutUint32(b[24:], uint32(s.report.Node))
	be.PutUint64(b[28:], uint64(s.replacementID))
	if err := vfs.WriteFile(s.dir, s.dir.Path, path.Join(s.dir.Path, diskName), SealRecord(b)); err != nil {
		return fmt.Errorf("write identity of journal %q: %w", s.dir.Path, err)
	}
	return nil
}

// RaiseVersion stores a higher format version, which older releases refuse to open. It ignores the current and earlier
// versions.
func (s *Store) RaiseVersion(version int) error {
	if version <= int(s.version.Load()) {
		return nil
	}
	if version > core.ClusterVersion {
		return &core.Error{Op: "update data directory version", Name: s.dir.Path, Kind: core.Invalid, Detail: fmt.Sprintf(
			"the cluster is at version %d, but this release supports up to %d; upgrade this node", version, core.ClusterVersion)}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if version <= int(s.version.Load()) {
		return nil
	}
	err := s.writeDisk(version)
	if err == nil {
		s.version.Store(int32(version))
	}
	return err
}

// Bind assigns the directory to a node of a cluster. It is idempotent, and fails if the directory belongs to another node.
func (s *Store) Bind(cluster uint64, node core.NodeID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report.Cluster == cluster && s.report.Node == node {
		return nil
	}
	if s.report.Cluster != 0 {
		return &core.Error{Op: "assign data directory to cluster", Name: s.dir.Path, Kind: core.Exist, Detail: fmt.Sprintf(
			"the directory already belongs to node %d of cluster %x", s.report.Node, s.report.Cluster)}
	}
	s.report.Cluster, s.report.Node = cluster, node
	err := s.writeDisk(int(s.version.Load()))
	if err != nil {
		s.report.Cluster, s.report.Node = 0, 0
	}
	return err
}

// Rebind changes the cluster ID, after the surviving nodes have formed a new cluster.
func (s *Store) Rebind(from, to uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.report.Cluster == to {
		return nil
	}
	if s.report.Cluster != from {
		return &core.Error{Op: "assign data directory to cluster", Name: s.dir.Path, Kind: core.Conflict, Detail: fmt.Sprintf(
			"the directory belongs to cluster %x, not to %x", s.report.Cluster, from)}
	}
	s.report.Cluster = to
	err := s.writeDisk(int(s.version.Load()))
	if err != nil {
		s.report.Cluster = from
	}
	return err
}

// ReplaceDiskID changes the ID of the directory, and keeps its data. A directory that was restored from an older copy needs
// one, because it lacks writes that were acknowledged under the old ID.
func (s *Store) ReplaceDiskID(as core.DiskID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report.Runs = core.DiskRuns{} // the new ID has no history
	if err := s.writeRun(false); err != nil {
		return err
	}
	old := s.replacementID
	s.replacementID = as
	version := max(s.version.Load(), formatReplacementID)
	err := s.writeDisk(int(version))
	if err != nil {
		s.replacementID = old
		return err
	}
	s.version.Store(version)
	return nil
}
